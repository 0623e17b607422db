"""What a traced method returns, as values of its circuit."""

from __future__ import annotations

from grail.contract.abi.results import leaves, type_text
from grail.contract.abi.scalars import U64
from grail.contract.bytes32.long_texts import class_for
from grail.contract.bytes32.traced import Split
from grail.contract.values import Condition, Id, Number, Signed, any_number
from grail.zk.circuit import Field


def elements(result: object) -> list[Field]:
    """Return the field elements of the values in a result. None has no value."""
    values = () if result is None else map(_value, leaves(result))
    return [each for v in values for each in (v.pieces if isinstance(v, Split) else [v.element])]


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
        return class_for(value).assigned(value)
    assert isinstance(value, Number | Condition | Id)  # `checked_result` refuses other types
    return value
