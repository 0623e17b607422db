"""`exp`, `ln` and powers of fixed-point numbers: integers in which 10^18 stands for 1.

The functions give the same results in a circuit, in a simulation, and outside an app.
"""

from __future__ import annotations

from collections.abc import Callable
from numbers import Integral
from typing import cast

from grail.contract.datatypes.values import I64, U128, Number, Signed, as_signed
from grail.contract.execution.plain import numbers
from grail.contract.execution.plain.refusal import Refusal
from grail.contract.language.running import branch_decider, current_plain_call, raise_misuse
from grail.zk import location
from grail.zk.circuit import Field
from grail.zk.gadgets import exponential
from grail.zk.gadgets.exponential import MAX_VALUE, ONE, OutOfRange, Value
from grail.zk.gadgets.integers import UInt
from grail.zk.gadgets.signed import SInt


def fixed_exp(x: I64, *, round_up: bool = False) -> U128:
    """Return e to the power of x, rounded down or up. In x and the result, 10^18 stands for 1.

    The error is less than 1 + result / 10^22. Refuses x above 47 * 10^18 or below -10^38.
    """
    return _apply_fixed_point(exponential.exp, [x], round_up, is_signed=False)


def fixed_ln(x: U128, *, round_up: bool = False) -> I64:
    """Return the natural logarithm, rounded down or up. In x and the result, 10^18 stands for 1.

    The result is a signed number, and its error is less than 1.000001. Refuses x below 1 or above
    2^128 - 1.
    """
    return _apply_fixed_point(exponential.ln, [x], round_up, is_signed=True)


def fixed_pow(base: U128, exponent: I64, *, round_up: bool = False) -> U128:
    """Return a power, rounded down or up. In both arguments and the result, 10^18 stands for 1.

    The error is less than 1 + result / 10^22. Refuses a negative base, a base or a result above
    2^128 - 1, an exponent above 10^27 in size, and a negative power of 0.
    """
    return _apply_fixed_point(exponential.power, [base, exponent], round_up, is_signed=False)


def _apply_fixed_point(
    function: Callable[..., Value], arguments: list[object], round_up: object, *, is_signed: bool
) -> int:
    """Apply a function, and return the kind of number that the running code computes with."""
    if type(round_up) is not bool:
        raise_misuse(
            "round_up must be True or False", "for a condition, choose a result with where()"
        )
    for argument in arguments:
        if isinstance(argument, float):
            raise_misuse(
                f"{argument} is a float", "pass an integer with 18 decimals: 0.5 is 5 * 10**17"
            )
    is_plain = current_plain_call.get() is not None
    operands = [
        int(numbers.to_signed(argument)) if is_plain else _convert_operand(argument)
        for argument in arguments
    ]
    try:
        result = function(*operands, round_up=round_up)
    except OutOfRange as error:
        if is_plain:
            raise Refusal(error.message, error.values) from None
        raise location.make_unsatisfied_error(
            error.message, *location.find_app_line(), error.values
        ) from None
    if is_plain:
        return (numbers.Signed if is_signed else numbers.Unsigned)(cast(int, result))
    if isinstance(result, int) and branch_decider.get(None) is None:
        return result
    return cast(int, _wrap_traced_result(result, is_signed=is_signed))


def _convert_operand(value: object) -> Value:
    if isinstance(value, Integral) and not isinstance(value, bool):  # also NumPy's integers
        value = int(value)
    field = as_signed(value).field
    return location.center_field_element(field.value) if field.is_constant else field


def _wrap_traced_result(result: Value, *, is_signed: bool) -> Number:
    if isinstance(result, Field):
        if is_signed:  # a logarithm, of a number between 10^-18 and 2^128 / 10^18
            return Signed(SInt(result, -42 * ONE, 48 * ONE))
        return Number(UInt(result, MAX_VALUE))
    return Signed(result) if is_signed else Number(UInt.constant(result))
