"""Encodes a signed message as one string without spaces, for users to pass to actions.

The text has the script of each owner, not only its hash, so that any wallet can pay that owner.
"""

from __future__ import annotations

import re
from base64 import urlsafe_b64decode, urlsafe_b64encode
from collections.abc import Mapping, Sequence
from types import MappingProxyType
from typing import NamedTuple

from grail.contract.datatypes.abi.message_shape import MessageShape
from grail.contract.datatypes.abi.parsing import parse_message_shape
from grail.contract.datatypes.abi.record import Record
from grail.contract.datatypes.abi.scalars import BOOL, OWNER, PUBLIC_KEY
from grail.contract.datatypes.abi.types import Scalar
from grail.contract.datatypes.signed.keys import hash_public_key
from grail.crypto import babyjub
from grail.errors import GrailError, InvalidInput
from grail.protocol.charms.app import script_fe
from grail.runtime.web_wording import add_web_wording
from grail.user_input.pasted_text import joined

PREFIX = "signed:"

MAX_MESSAGE_LENGTH = 10_000
"""Maximum number of characters of a message. One with two numbers has about 300."""

_PAYLOAD_PATTERN = re.compile(r"[\w.-]+", re.ASCII)

SIGN_HINT = add_web_wording(
    "pass the result of wallet.sign(app, message), or of `grail app sign`",
    web="paste the signed message, which its signer gets from Python or `grail app sign`",
)


class ParsedMessage(NamedTuple):
    """A parsed message: the numbers for `shape.inputs`, and its owners' `scripts`."""

    shape: MessageShape
    inputs: tuple[int, ...]
    scripts: tuple[bytes, ...]
    key: int


class SignedMessage(str):  # noqa: SLOT000 -- it keeps names
    """The result of `wallet.sign`: a string, whose `repr` shows the fields."""

    _names: Mapping[str, str] = MappingProxyType({})
    """What the signer has called the owners and tokens, by field. The text has only their ids."""

    def __repr__(self) -> str:
        shape, inputs, _, key = parse_message(self)
        # A presence flag stays a bool, because it decides whether its value is None.
        cells = [
            bool(number) if type_ is BOOL else self._names.get(name) or _format_field(type_, number)
            for (name, type_), number in zip(shape.types.items(), inputs, strict=False)
        ]
        fields = shape.nest_values(cells, lambda _, cell: str(cell))
        arguments = ", ".join(f"{name}={_join_texts(value)}" for name, value in fields.items())
        return f"<{shape.name}({arguments}), signed by {_format_field(PUBLIC_KEY, key)}>"


def _join_texts(value: object) -> str:
    """Format a field whose single values are already formatted."""
    if isinstance(value, Record):
        parts = [f"{name}={_join_texts(part)}" for name, part in vars(value).items()]
    elif isinstance(value, tuple):
        parts = [_join_texts(item) for item in value]
    else:
        return str(value)
    return f"({', '.join(parts)})"


def _format_field(type_: Scalar, number: int) -> str:
    value = type_.format_briefly(number, lambda *_: "")
    return f"{value:_}" if type(value) is int else str(value)


def sign_message(
    key: babyjub.SigningKey,
    shape: MessageShape,
    scope: tuple[int, int],
    values: Sequence[int | bytes],
    names: Mapping[str, str] | None = None,
) -> SignedMessage:
    """Sign a message for an app and a network. A value is a stored number, or an owner's script."""
    cells = [n if isinstance(n, bytes) else n.to_bytes(-(-n.bit_length() // 8)) for n in values]
    signature = key.sign(shape.digest(scope, _decode_fields(shape, cells)))
    trailer = b"".join([*(n.to_bytes(32) for n in scope), key.public.pack(), signature.pack()])
    parts = (urlsafe_b64encode(part) for part in (shape.type_name.encode(), *cells, trailer))
    message = SignedMessage(PREFIX + b".".join(parts).decode().replace("=", ""))
    vars(message)["_names"] = dict(names or {})
    return message


def parse_message(text: str) -> ParsedMessage:
    """Read a message, also with line breaks in it. Raises `InvalidInput` if it was changed.

    This does not check who has signed, and for which app: the app's circuit does.
    """
    compact = joined(text) if len(text) <= MAX_MESSAGE_LENGTH else ""
    if not compact.startswith(PREFIX):
        raise InvalidInput(
            f"got {text[:30]!r}, expected a signed message, which begins with {PREFIX!r}",
            hint=SIGN_HINT,
        )
    try:
        return _decode_and_verify(compact.removeprefix(PREFIX))
    except (ValueError, GrailError):
        raise InvalidInput(
            "the signed message was cut off or changed", hint="copy the whole signed message again"
        ) from None


def _decode_and_verify(payload: str) -> ParsedMessage:
    if not _PAYLOAD_PATTERN.fullmatch(payload):
        raise ValueError
    type_name, *cells, trailer = (urlsafe_b64decode(part + "==") for part in payload.split("."))
    if (shape := parse_message_shape(type_name.decode())) is None:
        raise ValueError
    numbers = _decode_fields(shape, cells)
    scope = (int.from_bytes(trailer[:32]), int.from_bytes(trailer[32:64]))
    public = babyjub.Point.unpack(trailer[64:96])
    signature = babyjub.Signature.unpack(trailer[96:])
    babyjub.verify(public, shape.digest(scope, numbers), signature)
    inputs = (*numbers, public.x, public.y, signature.r8.x, signature.r8.y, signature.s)
    owners = (cell for t, cell in zip(shape.types.values(), cells, strict=True) if t is OWNER)
    return ParsedMessage(shape, inputs, tuple(filter(None, owners)), hash_public_key(public))


def _decode_fields(shape: MessageShape, cells: Sequence[bytes]) -> list[int]:
    """Return the stored numbers of the fields. Raises `ValueError` for one that does not fit."""
    numbers = []
    for type_, cell in zip(shape.types.values(), cells, strict=True):
        numbers.append(script_fe(cell) if type_ is OWNER and cell else int.from_bytes(cell))
        if numbers[-1] >> type_.bits:
            raise ValueError
    return numbers
