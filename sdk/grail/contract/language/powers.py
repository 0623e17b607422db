"""`**`, `<<` and `>>`, written with `*`, `//` and `%`. An exponent must be a constant.

So they have one meaning in circuits and in plain Python, and need no constraints of their own.
"""

from __future__ import annotations

import linecache
from collections.abc import Callable
from typing import Any, NoReturn, TypeGuard

from grail.contract.language.running import record_error
from grail.errors import InvalidInput
from grail.zk import location

MOST = 250
"""The largest exponent or shift. A larger power of two is no signed number of an app."""

SHIFT_BITS = 7
"""A shift that is unknown when the app is compiled is below 2 to this power."""

Operator = Callable[[Any, Any], Any]

Below = Callable[[Any, int, str], Any]
"""Returns a number as unsigned. Refuses the call with a message unless it is below a limit."""


def power(base: Any, exponent: object, modulus: object = None) -> Any:
    """`base ** exponent`, by squaring. The call is refused if the result has over 252 bits."""
    if modulus is not None:
        _refuse("pow() with a modulus does not work in an app", "write base ** exponent % modulus")
    digits = f"{_constant(exponent, '**'):b}"
    result = base + 0 if exponent else base * 0 + 1
    for digit in digits[1:]:
        result = result * result * base if digit == "1" else result * result
    return result


def shifts(below: Below) -> tuple[Operator, Operator, Operator, Operator]:
    """Return `<<` and `>>`, each followed by its reflected form."""

    def left(number: Any, bits: object) -> Any:
        return number * _power_of_two(bits, "<<", below)

    def right(number: Any, bits: object) -> Any:
        """Unlike the result of `//`, `tx.pay_in` never rounds this up."""
        return number // _power_of_two(bits, ">>", below) + 0

    return left, lambda bits, n: left(n, bits), right, lambda bits, n: right(n, bits)


def as_exponent(*_: object) -> NoReturn:
    """Refuse an app's number as an exponent, as in `3 ** n`."""
    _refuse(
        "an exponent must be known when the app is compiled",
        "write 1 << n for 2 ** n; choose among constants: where(n == 1, 3, 9); or use fixed_pow",
    )


def _is_fixed(value: object) -> TypeGuard[int]:
    return isinstance(value, int) and not type(value).__module__.startswith("grail.contract.")


def _power_of_two(bits: object, operator: str, below: Below) -> Any:
    """Return 2^bits. For a number of the app, it is a product with a factor for each bit."""
    if _is_fixed(bits) or isinstance(bits, float):
        return 1 << _constant(bits, operator)
    rest = below(bits, 1 << SHIFT_BITS, f"the shift of `{operator}` is too large")
    rest, result = rest % (1 << SHIFT_BITS), 1
    for at in range(SHIFT_BITS):
        rest, bit = divmod(rest, 2)
        result *= bit * ((1 << (1 << at)) - 1) + 1
    return result


def _constant(value: object, operator: str) -> int:
    if isinstance(value, float):
        _refuse(
            f"`{operator}` takes a whole number, got {value}",
            "for the whole part of a square root, write grail.isqrt(n)",
        )
    if not _is_fixed(value):
        as_exponent()
    if not 0 <= value <= MOST:
        _refuse(f"`{operator}` got {value}, expected 0 to {MOST}", "to divide, write `//`")
    return int(value)


def _refuse(what: str, instead: str) -> NoReturn:
    error = InvalidInput(f"{location.place(*location.app_line())}: {what}", hint=instead)
    raise record_error(error)


def for_a_root() -> str:
    """Return a suggestion if the app's line takes a square root with `math`, or else ""."""
    line = linecache.getline(*location.app_line())
    return "write grail.isqrt(n) for the whole part of a square root" if "sqrt(" in line else ""
