"""Signed messages as parameters, such as `voucher: Signed[Voucher]` for a `NamedTuple`."""

from __future__ import annotations

import operator
import typing
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import reduce
from typing import Any, Generic, Protocol, TypeVar

from grail.contract.abi.message_shape import MAX_FIELDS, SIGNATURE_INPUTS, MessageShape
from grail.contract.bytes32.traced import Bytes32
from grail.contract.declarations.stored_names import get_stored_type_name
from grail.contract.declarations.type_hints import resolve_type_hints
from grail.contract.language.running import require_fork
from grail.contract.signed.keys import PublicKey, constrain_signatures
from grail.contract.values import misused
from grail.errors import InvalidInput
from grail.protocol.charms.fact_list import Name
from grail.zk import location
from grail.zk.circuit import Field
from grail.zk.gadgets.poseidon import poseidon

M = TypeVar("M")

WRONG_KEY = "a message that another key has signed"

WRONG_SCOPE = "a message that was signed for another app or network"


class Signed(Generic[M]):
    """An action's parameter: a `NamedTuple` that somebody has signed with `wallet.sign`.

    It has the tuple's fields and methods. A signature stays valid for ever, so the app itself must
    refuse a message that it has accepted before.
    """

    __slots__ = ("_message", "_used_at")

    def __init__(self, message: M) -> None:
        self._message: Any = message
        self._used_at: tuple[str, int] | None = None

    def require_signed(self, key: Any) -> None:
        """Reject the message unless this `PublicKey` has signed it, for this app and network."""
        raise NotImplementedError

    def _use_message(self) -> Any:
        self._used_at = self._used_at or location.app_line()
        return self._message

    def __getattr__(self, name: str) -> Any:
        if name.startswith("__") or name in Signed.__slots__:  # `copy` asks an empty object
            raise AttributeError(name)
        value = getattr(self._message, name)
        self._use_message()
        return value

    def __iter__(self) -> Iterator[Any]:
        return iter(self._use_message())

    def __getitem__(self, index: int) -> Any:
        return self._use_message()[index]

    def __len__(self) -> int:
        return len(self._message)

    def __eq__(self, other: object) -> Any:
        """Compare the fields, as tuples do, but without a branch. The signers may differ."""
        if not isinstance(other, Signed | tuple) or len(other) != len(self):
            misused("a message is compared with something else", "compare one of its fields")
        return reduce(operator.and_, map(operator.eq, self, other))

    def __ne__(self, other: object) -> Any:
        return ~(self == other)

    __hash__ = None  # type: ignore[assignment]

    def __repr__(self) -> str:
        return f"signed {self._message!r}"


class TracingCall(Protocol):
    """What a message needs of a `TracedCall`."""

    def fact(self, number: Name, /) -> Field:
        """Return a fact of the transaction."""

    def leaves_out(self, check: Callable[..., object], *inputs: Field) -> bool:
        """Return whether this run skips slow checks."""


@dataclass(frozen=True)
class MessageType:
    """The type of a parameter `Signed[record]`. `parts` has the class of each field."""

    record: Any
    parts: tuple[Any, ...]
    shape: MessageShape

    @property
    def __name__(self) -> str:
        """The type's name in a description."""
        return self.shape.type_name

    def given(self, call: TracingCall, private: Callable[[str], Field]) -> Signed[Any]:
        """Read the message from the caller's private inputs."""
        inputs: list[Field] = []

        def read_input(name: str) -> Field:
            inputs.append(private(name))
            return inputs[-1]

        message = self.record._make(
            Bytes32.argument(name, read_input) if type_ is Bytes32 else type_.read(read_input(name))
            for name, type_ in zip(self.shape.names, self.parts, strict=True)
        )
        return _Traced(message, self.shape, call, [*inputs, *map(private, SIGNATURE_INPUTS)])


class _Traced(Signed[Any]):
    __slots__ = ("_call", "_inputs", "_is_checked", "_shape")

    def __init__(
        self, message: object, shape: MessageShape, call: TracingCall, inputs: Sequence[Field]
    ) -> None:
        super().__init__(message)
        self._shape = shape
        self._call = call
        self._inputs = inputs
        self._is_checked = False

    def require_signed(self, key: Any) -> None:
        require_fork("a signature's check")  # else a check on one side would count for both
        self._is_checked = True
        call = self._call
        key_and_scope = PublicKey.assigned(key).field, call.fact(Name.SELF), call.fact(Name.NET)
        if not call.leaves_out(self._verify_signature, *key_and_scope, *self._inputs):
            self._verify_signature(*key_and_scope)

    def _verify_signature(self, key: Field, *scope: Field) -> None:
        *fields, x, y, rx, ry, s = self._inputs
        poseidon([x, y]).assert_equal(key, WRONG_KEY)
        digest = poseidon(self._shape.list_hash_inputs(scope, fields))
        constrain_signatures(WRONG_SCOPE, (digest, (x, y, rx, ry, s)))

    def check_used(self) -> None:
        """Raise `InvalidInput` if the method read the message without verifying its signature."""
        if self._used_at and not self._is_checked:
            raise InvalidInput(
                f"{location.place(*self._used_at)}: the method uses a {self._shape.name} that "
                "nobody has signed",
                hint="call its require_signed(key) on each branch that uses it",
            )


def build_message_type(label: str, hint: object, classes: Mapping[object, Any]) -> MessageType:
    """Return the type of the parameter `label`, which is `Signed`. Raises `InvalidInput`."""
    [record] = typing.get_args(hint) or (None,)
    names = getattr(record, "_fields", ()) if isinstance(record, type) else ()
    hints = resolve_type_hints(record) if names else {}
    width = len(names) + sum(hints.get(name) is Bytes32 for name in names)
    if not 0 < width <= MAX_FIELDS or not hints.keys() >= {*names}:
        raise InvalidInput(
            f"{label}: expected Signed[..] of a NamedTuple with 1 to {MAX_FIELDS} typed fields, "
            "of which a Bytes32 counts twice",
            hint="write `class Voucher(NamedTuple): total: U64`, and then Signed[Voucher]",
        )
    for name in names:
        if hasattr(_Traced, name):
            raise InvalidInput(
                f"{label}: every signed message already has an attribute {name!r}",
                hint="choose another name for the field",
            )
        if hints[name] not in classes.keys():  # noqa: SIM118 -- which have no long text
            raise InvalidInput(
                f"{label}: a message cannot hold {name}, a {getattr(hints[name], '__name__', '?')}",
                hint="use U64, U128, I64, bool, str, Owner, Token, Hash, Bytes32 or PublicKey; "
                "name a coin by its serial number",
            )
    parts = tuple(classes[hints[name]] for name in names)
    fields = tuple(
        (name, get_stored_type_name(part)) for name, part in zip(names, parts, strict=True)
    )
    return MessageType(record, parts, MessageShape(record.__name__, fields))
