"""`**`, `<<` and `>>` with a constant on the right, written with `*` and `//`.

So they have one meaning in circuits and in plain Python, and need no constraints of their own.
"""

from __future__ import annotations

from typing import Any, NoReturn

from grail.errors import InvalidInput
from grail.zk import location

MOST = 250
"""The largest exponent or shift. A larger power of two is no signed number of an app."""


def power(base: Any, exponent: object, modulus: object = None) -> Any:
    """`base ** exponent`, by squaring. The call is refused if the result has over 252 bits."""
    if modulus is not None:
        _refuse("pow() with a modulus does not work in an app", "write base ** exponent % modulus")
    digits = f"{_constant(exponent, '**'):b}"
    result = base + 0 if exponent else base * 0 + 1
    for digit in digits[1:]:
        result = result * result * base if digit == "1" else result * result
    return result


def shift_left(number: Any, bits: object) -> Any:
    """`number << bits`."""
    return number * (1 << _constant(bits, "<<"))


def shift_right(number: Any, bits: object) -> Any:
    """`number >> bits`. Unlike the result of `//`, `tx.pay_in` never rounds it up."""
    return number // (1 << _constant(bits, ">>")) + 0


def on_the_right(*_: object) -> NoReturn:
    """Refuse an app's number as an exponent or a shift, as in `1 << n`."""
    _refuse(
        "an exponent or a shift must be known when the app is compiled",
        "choose among constants: where(n == 1, 2, 4); or keep the power itself in a field",
    )


def _constant(value: object, operator: str) -> int:
    if isinstance(value, float):
        _refuse(
            f"`{operator}` takes a whole number, got {value}",
            "for the whole part of a square root, write grail.isqrt(n)",
        )
    if not isinstance(value, int) or type(value).__module__.startswith("grail.contract."):
        on_the_right()
    if not 0 <= value <= MOST:
        _refuse(f"`{operator}` got {value}, expected 0 to {MOST}", "to divide, write `//`")
    return int(value)


def _refuse(what: str, instead: str) -> NoReturn:
    raise InvalidInput(f"{location.place(*location.app_line())}: {what}", hint=instead)
