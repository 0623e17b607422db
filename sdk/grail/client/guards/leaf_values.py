"""Flattens arguments, fields and map entries to their leaves, for the wallet's guards.

So a guard gives the same verdict whether or not an author has grouped values into records.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any

from grail.contract.compiled.description import CoinClass
from grail.contract.datatypes.abi.composites import ListOf
from grail.contract.datatypes.abi.names import Names
from grail.contract.datatypes.abi.types import AbiType, Leaf, Scalar
from grail.contract.datatypes.bytes32.halves import join_field_pieces
from grail.contract.datatypes.maps.journal import Column


def iter_row_leaves(columns: Sequence[Column], row: Sequence[int]) -> Iterator[Leaf]:
    """Yield the leaves of a map's key, value or whole entry."""
    for column, number in zip(columns, row, strict=False):  # a removed entry has no value
        yield from column.abi.iter_leaves(number, column.name)


def iter_field_leaves(coin_class: CoinClass, fields: Sequence[int]) -> Iterator[Leaf]:
    """Yield the leaves of a coin, given the whole stored number of each field."""
    # A pickled simulation may hold coins whose class now has other fields.
    for (name, _), type_, number in zip(coin_class.fields, coin_class.types, fields, strict=False):
        yield from type_.iter_leaves(number, name)


def read_state_fields(coin_class: CoinClass, state: Sequence[Any]) -> tuple[int, ...]:
    """Return the whole stored number of each field in a coin's state on chain."""
    pieces = (int.from_bytes(piece) if isinstance(piece, bytes) else piece for piece in state[1:])
    return join_field_pieces(coin_class.means, pieces)


def collect_numbers(leaves: Iterable[Leaf], type_: Scalar | None = None) -> list[int]:
    """Return the stored numbers of the leaves that have a value; only those of `type_` if given."""
    return [
        leaf.number
        for leaf in leaves
        if leaf.number is not None and not leaf.is_presence_flag and type_ in (None, leaf.type)
    ]


def decode_leaf(leaf: Leaf, names: Names) -> Any:
    """Return a leaf as users see it."""
    return None if leaf.number is None else leaf.type.to_python(leaf.number, names)


def decode_field_leaves(
    coin_class: CoinClass, fields: Sequence[int], names: Names
) -> dict[str, Any]:
    """Return a coin's leaves by path, such as `terms.due`. A list has one list for each path."""

    def decode(type_: Scalar, number: int) -> dict[str, Any]:
        # With the flags last, a message about the first difference names the value itself.
        leaves = sorted(type_.iter_leaves(number, "{}"), key=lambda leaf: leaf.is_presence_flag)
        return {leaf.path: decode_leaf(leaf, names) for leaf in leaves}

    values: dict[str, Any] = {}
    for name, decoded in coin_class.format_fields(fields, decode).items():
        if isinstance(decoded, list):
            values |= {path.format(name): [item[path] for item in decoded] for path in decoded[0]}
        else:
            values |= {path.format(name): value for path, value in decoded.items()}
    return values


def iter_input_leaves(types: Mapping[str, AbiType], inputs: Mapping[str, int]) -> Iterator[Leaf]:
    """Yield the leaves of a call's arguments, given their types and the private inputs."""
    for name, type_ in _find_input_types(types, inputs).items():
        yield from type_.iter_leaves(inputs[name], name)


def flatten_inputs(types: Mapping[str, AbiType], inputs: Mapping[str, int]) -> dict[str, int]:
    """Return a call's private inputs, with each record replaced by its leaves that have a value."""
    input_types = _find_input_types(types, inputs)
    flat = {}
    for name, number in inputs.items():
        if name not in input_types:  # such as a part of a signed price
            flat[name] = number
            continue
        for leaf in input_types[name].iter_leaves(number, name):
            if leaf.number is not None and not leaf.is_presence_flag:
                flat[leaf.path] = leaf.number
    return flat


def replace_input_leaves(
    types: Mapping[str, AbiType], inputs: Mapping[str, int], flat: Mapping[str, int]
) -> dict[str, int]:
    """Return `inputs` with the numbers of `flat`, which is an edited result of `flatten_inputs`."""
    numbers = {leaf.path: leaf.number for leaf in iter_input_leaves(types, inputs)}
    numbers.update(flat)
    replaced = {name: flat.get(name, number) for name, number in inputs.items()}
    for name, type_ in _find_input_types(types, inputs).items():
        replaced[name] = type_.build(lambda path, _: numbers[path], name)
    return replaced


def _find_input_types(types: Mapping[str, AbiType], inputs: Mapping[str, int]) -> dict[str, Scalar]:
    """Return the type of each private input that is a stored value."""
    input_types: dict[str, Scalar] = {}
    for name, type_ in types.items():
        if isinstance(type_, Scalar):
            input_types[name] = type_
        elif isinstance(type_, ListOf):
            for item_names in type_.list_input_names(name, type_.most):
                input_types.update(zip(item_names, type_.types, strict=True))
    return {name: type_ for name, type_ in input_types.items() if name in inputs}
