"""What a traced method returns, as values of its circuit."""

from __future__ import annotations

from grail.contract.datatypes.abi.results import format_result_type, iter_leaves
from grail.contract.datatypes.abi.scalars import U64
from grail.contract.datatypes.bytes32.long_texts import choose_text_class
from grail.contract.datatypes.bytes32.traced import Split
from grail.contract.datatypes.values import Condition, Id, Number, Signed, any_number
from grail.zk.circuit import Field


def flatten_result(result: object) -> list[Field]:
    """Return the field elements of the values in a result. None has no value."""
    if result is None:
        return []
    elements: list[Field] = []
    for leaf in iter_leaves(result):
        value = _to_traced_value(leaf)
        elements += value.pieces if isinstance(value, Split) else [value.element]
    return elements


def type_of(result: object) -> str:
    """Return the text of a result's type. It is empty for None."""
    return "" if result is None else format_result_type(result, _get_type_name)


def _get_type_name(raw_value: object) -> str:
    value = _to_traced_value(raw_value)
    is_unsigned = isinstance(value, Number) and not isinstance(value, Signed)
    return U64.name if is_unsigned else type(value).__name__


def _to_traced_value(value: object) -> Number | Condition | Id:
    if isinstance(value, bool):
        return Condition.assigned(value)
    if isinstance(value, int):
        return any_number(value)
    if isinstance(value, str):
        return choose_text_class(value).assigned(value)
    assert isinstance(value, Number | Condition | Id)  # `validate_result` refuses other types
    return value
