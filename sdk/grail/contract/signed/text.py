"""A signed message as one word of text, which people pass on and actions take.

The text has the script of each owner, not only its hash, so that any wallet can pay that owner.
"""

from __future__ import annotations

import re
from base64 import urlsafe_b64decode, urlsafe_b64encode
from collections.abc import Mapping, Sequence
from types import MappingProxyType
from typing import NamedTuple

from grail.contract.abi.message_shape import MessageShape
from grail.contract.abi.parsing import described_message
from grail.contract.abi.scalars import OWNER, PUBLIC_KEY
from grail.contract.abi.types import Scalar
from grail.contract.signed.keys import key_number
from grail.crypto import babyjub
from grail.display.user_input import joined
from grail.errors import GrailError, InvalidInput
from grail.protocol.charms.app import script_fe

PREFIX = "signed:"

MAX_TEXT = 10_000
"""Maximum number of characters of a message. One with two numbers has about 300."""

_PARTS = re.compile(r"[\w.-]+", re.ASCII)


class Content(NamedTuple):
    """What a text says. `inputs` has the numbers for `shape.inputs`, `scripts` the owners'."""

    shape: MessageShape
    inputs: tuple[int, ...]
    scripts: tuple[bytes, ...]
    key: int


class SignedMessage(str):  # noqa: SLOT000 -- it keeps names
    """The result of `wallet.sign`: a text, whose `repr` shows the fields."""

    _names: Mapping[str, str] = MappingProxyType({})
    """What the signer has called the owners and tokens, by field. The text has only their ids."""

    def __repr__(self) -> str:
        shape, inputs, _, key = parse(self)
        fields = zip(shape.types.items(), inputs, strict=False)
        listed = ", ".join(f"{f}={self._names.get(f) or _shown(t, n)}" for (f, t), n in fields)
        return f"<{shape.name}({listed}), signed by {_shown(PUBLIC_KEY, key)}>"


def _shown(type_: Scalar, number: int) -> str:
    value = type_.brief(number, lambda *_: "")
    return f"{value:_}" if type(value) is int else str(value)


def sign(
    key: babyjub.SigningKey,
    shape: MessageShape,
    scope: tuple[int, int],
    values: Sequence[int | bytes],
    names: Mapping[str, str] | None = None,
) -> SignedMessage:
    """Sign a message for an app and a network. A value is a stored number, or an owner's script."""
    cells = [n if isinstance(n, bytes) else n.to_bytes(-(-n.bit_length() // 8)) for n in values]
    signature = key.sign(shape.digest(scope, _numbers(shape, cells)))
    end = b"".join([*(n.to_bytes(32) for n in scope), key.public.pack(), signature.pack()])
    parts = (urlsafe_b64encode(each) for each in (shape.described.encode(), *cells, end))
    message = SignedMessage(PREFIX + b".".join(parts).decode().replace("=", ""))
    vars(message)["_names"] = dict(names or {})
    return message


def parse(text: str) -> Content:
    """Read a message, also with line breaks in it. Raises `InvalidInput` if it was changed.

    This does not check who has signed, and for which app: the app's circuit does.
    """
    word = joined(text) if len(text) <= MAX_TEXT else ""
    if not word.startswith(PREFIX):
        raise InvalidInput(
            f"got {text[:30]!r}, expected a signed message, which begins with {PREFIX!r}",
            hint="give the result of wallet.sign(app, message), or of `grail app sign`",
        )
    try:
        return _verified(word.removeprefix(PREFIX))
    except (ValueError, GrailError):
        raise InvalidInput(
            "the signed message was cut off or changed", hint="copy the whole text again"
        ) from None


def _verified(word: str) -> Content:
    if not _PARTS.fullmatch(word):
        raise ValueError
    described, *cells, end = (urlsafe_b64decode(each + "==") for each in word.split("."))
    if (shape := described_message(described.decode())) is None:
        raise ValueError
    numbers, scope = _numbers(shape, cells), (int.from_bytes(end[:32]), int.from_bytes(end[32:64]))
    public, signature = babyjub.Point.unpack(end[64:96]), babyjub.Signature.unpack(end[96:])
    babyjub.verify(public, shape.digest(scope, numbers), signature)
    inputs = (*numbers, public.x, public.y, signature.r8.x, signature.r8.y, signature.s)
    owners = (cell for t, cell in zip(shape.types.values(), cells, strict=True) if t is OWNER)
    return Content(shape, inputs, tuple(filter(None, owners)), key_number(public))


def _numbers(shape: MessageShape, cells: Sequence[bytes]) -> list[int]:
    """Return the stored numbers of the fields. Raises `ValueError` for one that does not fit."""
    found = []
    for type_, cell in zip(shape.types.values(), cells, strict=True):
        found.append(script_fe(cell) if type_ is OWNER and cell else int.from_bytes(cell))
        if found[-1] >> type_.bits:
            raise ValueError
    return found
