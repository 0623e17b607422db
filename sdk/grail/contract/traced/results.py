"""What a traced method returns, as values of its circuit."""

from __future__ import annotations

from grail.contract.abi.results import leaves, type_text
from grail.contract.abi.scalars import U64
from grail.contract.values import Condition, Id, Number, Signed, Text, any_number
from grail.zk.circuit import Field


def elements(result: object) -> list[Field]:
    """Return the field element of each value in a result. None has no value."""
    return [] if result is None else [_value(each).element for each in leaves(result)]


def type_of(result: object) -> str:
    """Return the text of a result's type. It is empty for None."""
    return "" if result is None else type_text(result, _type_name)


def _type_name(given: object) -> str:
    value = _value(given)
    is_unsigned = isinstance(value, Number) and not isinstance(value, Signed)
    return U64.name if is_unsigned else type(value).__name__


def _value(value: object) -> Number | Condition | Id:
    if isinstance(value, bool):
        return Condition.assigned(value)
    if isinstance(value, int):
        return any_number(value)
    if isinstance(value, str):
        return Text(value)
    assert isinstance(value, Number | Condition | Id)  # `checked_result` refuses other types
    return value
