"""`int(n)`, `math.isqrt(n)`, `n.bit_length()` and `n.bit_count()` of an unknown number.

A simulation runs Python's own functions, which return a plain `int`. So these results have the kind
`INT` too: they may go below zero, and `tx.pay_in` does not round their quotients up.
"""

from __future__ import annotations

import math
from collections.abc import Callable
from functools import partial
from typing import Any

from grail.contract.datatypes.values import Number, Signed
from grail.contract.execution.merging import by_value
from grail.contract.execution.merging.numbers import (
    ONE,
    ZERO,
    ConditionalNumber,
    Mixed,
    PlainNumberKind,
    combine_kinds,
)
from grail.contract.execution.merging.plan import get_merge_origins
from grail.contract.language import int_hints
from grail.contract.language.running import NEGATIVE_ROOT, raise_misuse
from grail.zk.gadgets.bits import Bool, decompose
from grail.zk.gadgets.integers import UInt, square_root
from grail.zk.gadgets.signed import LIMIT

_COMPUTED = "a computed int"
"""The merge origin of these results. No fork makes one a constant, so a use as one is an error."""

_TOO_LARGE = "this number may have too many bits to become a Python int"
_TOO_LARGE_HINT = "convert it first with U128(..), or do not convert it to an int"


def _read_number(value: object) -> Number:
    """Return an argument as a number of one kind. As in a simulation, a quotient stays unused."""
    number = by_value.convert_to_index(value)
    if isinstance(number, int):
        return Signed(number)
    single_kind: Number | None = number
    if isinstance(number, Mixed):
        single_kind = number._to_comparable()  # noqa: SLF001 -- public names are the author's
    if single_kind is None:
        raise_misuse(_TOO_LARGE, _TOO_LARGE_HINT)
    return single_kind


def _as_python_int(number: Number, argument: object) -> Any:
    if not isinstance(number, Signed) and number.uint.bound >= LIMIT:
        raise_misuse(_TOO_LARGE, _TOO_LARGE_HINT)
    origins = get_merge_origins(argument) | {_COMPUTED}
    return combine_kinds({PlainNumberKind.INT: ConditionalNumber(ONE, Signed(number))}, origins)


def _convert_to_int(*args: Any, **kwargs: Any) -> Any:
    if len(args) == 1 and isinstance(args[0], Number) and not kwargs:
        return _as_python_int(_read_number(args[0]), args[0])
    return by_value.BUILTIN_REPLACEMENTS[id(int)](*args, **kwargs)


def _compute_square_root(value: Any, /) -> Any:
    value = by_value.operand(value)
    if not isinstance(value, Number):
        return math.isqrt(value)
    number = _read_number(value)
    unsigned = number.sint.to_unsigned(NEGATIVE_ROOT) if isinstance(number, Signed) else number.uint
    return _as_python_int(Number(square_root(unsigned)), value)


def _list_magnitude_bits(value: Number) -> list[Bool]:
    """Return the bits of `abs(value)`, from the lowest on."""
    number = _read_number(value)
    magnitude = abs(number).uint if isinstance(number, Signed) else number.uint
    return list(decompose(magnitude.field, magnitude.bits))


def _count_one_bits(value: Number, /) -> Any:
    bits = _list_magnitude_bits(value)
    count = sum((bit.field for bit in bits), ZERO)
    return _as_python_int(Number(UInt(count, len(bits))), value)


def _compute_bit_length(value: Number, /) -> Any:
    bits = _list_magnitude_bits(value)
    length = ZERO
    is_leading_zero = Bool.constant(True)
    for bit in reversed(bits):
        is_leading_zero &= ~bit
        length += 1 - is_leading_zero.field
    return _as_python_int(Number(UInt(length, len(bits))), value)


def _call_on_constants(function: Any, hint: str, /, *args: object, **kwargs: object) -> Any:
    """Call a function, or raise a compile error with this hint if it gets an unknown number."""
    for argument in (*args, *kwargs.values()):
        if isinstance(argument, Number):
            message = f"{function.__name__}() needs numbers that are known when the app is compiled"
            raise_misuse(message, hint)
    return function(*args, **kwargs)


def _convert_from_bytes(data: Any, /, *args: Any, **kwargs: Any) -> int:
    items = tuple(data) if isinstance(data, list) else data
    if by_value.is_symbolic(items):
        raise_misuse(
            "int.from_bytes() needs bytes that are known when the app is compiled",
            int_hints.ATTRIBUTE_HINTS["from_bytes"],
        )
    return int.from_bytes(data, *args, **kwargs)


def find_function(callee: object) -> Callable[..., Any] | None:
    """Return what replaces a function of Python that takes integers, or None."""
    if callee is int:
        return _convert_to_int
    if callee is math.isqrt:
        return _compute_square_root
    if hint := int_hints.HINTS_BY_FUNCTION_ID.get(id(callee)):
        return partial(_call_on_constants, callee, hint)
    return None


def find_method(owner: object, name: str) -> Callable[..., Any] | None:
    """Return what replaces `owner.name`, if that is a method of `int`, or None."""
    if owner is int and name == "from_bytes":
        return _convert_from_bytes
    if isinstance(owner, Number) and name in int_hints.BIT_METHODS:
        return partial(_count_one_bits if name == "bit_count" else _compute_bit_length, owner)
    return None
