"""The type of a signed message as an app's description has it: a name, and named fields."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property
from typing import Any

from grail.contract.datatypes.abi.flat_fields import nest_types, nest_value
from grail.contract.datatypes.abi.scalars import get_scalar
from grail.contract.datatypes.abi.types import ID_BITS, Scalar
from grail.crypto.poseidon import MAX_INPUTS, poseidon
from grail.protocol.charms.app import fe

MAX_FIELDS = MAX_INPUTS - 3
"""Maximum number of fields in a message. A `Bytes32` counts twice."""

SIGNATURE_INPUTS = ("key x", "key y", "signature x", "signature y", "signature s")
"""The names of the private inputs beside the fields. No field can have such a name."""


@dataclass(frozen=True)
class MessageShape:
    """`fields` has the name of each field, and the name of its type in a description.

    Each field is a single value: see `flat_fields` for records, tuples and `X | None`.
    """

    name: str
    fields: tuple[tuple[str, str], ...]

    @property
    def type_name(self) -> str:
        """The type's name in a description: `Signed[Voucher channel:Number total:Number]`."""
        fields = "".join(f" {name}:{type_name}" for name, type_name in self.fields)
        return f"Signed[{self.name}{fields}]"

    @cached_property
    def names(self) -> tuple[str, ...]:
        """The names of the fields."""
        return tuple(name for name, _ in self.fields)

    @property
    def types(self) -> dict[str, Scalar]:
        """The type of each field."""
        return {name: get_scalar(type_) for name, type_ in self.fields}

    @property
    def nested_types(self) -> Mapping[str, Scalar]:
        """The type of each field that the message's class declares."""
        return nest_types(self.types)

    def nest_values(
        self, values: Iterable[Any], decode: Callable[[Scalar, Any], Any]
    ) -> dict[str, Any]:
        """Decode a value for each of `names`, and group them as the message's class does."""
        rest = iter(values)
        return {name: nest_value(type_, rest, decode) for name, type_ in self.nested_types.items()}

    @cached_property
    def inputs(self) -> tuple[str, ...]:
        """The names of all private inputs: the fields, then the key and the signature."""
        return (*self.names, *SIGNATURE_INPUTS)

    def list_hash_inputs[T](self, scope: Sequence[T], elements: Sequence[T]) -> list[T | int]:
        """Return the inputs of the hash that is signed. `scope` has the app and the network."""
        return [fe(b"message" + self.type_name.encode()), *scope, *elements]

    def digest(self, scope: Sequence[int], fields: Sequence[int]) -> int:
        """Return the hash that is signed, given the stored number of each field."""
        elements: list[int] = []
        for type_, number in zip(self.types.values(), fields, strict=True):
            if type_.bits > ID_BITS:  # a Bytes32 does not fit one field element
                elements.extend(divmod(number, 1 << 128))
            else:
                elements.append(number)
        return poseidon(self.list_hash_inputs(scope, elements))

    def __str__(self) -> str:
        return f"{self.name}({', '.join(self.nested_types)})"
