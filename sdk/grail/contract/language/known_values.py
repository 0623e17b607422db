"""Lets the result of a math helper, such as `ceil_div(7, 2)`, work as an integer outside a trace.

It cannot be an `int`: an app may use it as a constant, and an `int` could give that app another id.
For the same reason, an operation that an app's numbers support still returns such a number.
"""

from __future__ import annotations

import math
import operator
from collections.abc import Callable
from functools import wraps
from typing import Any

from grail.contract.language.running import branch_decider, current_plain_call
from grail.errors import GrailError

Operator = Callable[..., Any]

_BINARY: dict[str, Operator] = {
    name: getattr(operator, f"__{name}__")
    for name in ("add", "sub", "mul", "truediv", "floordiv", "mod", "lshift", "rshift")
} | {"and": operator.and_, "or": operator.or_, "xor": operator.xor, "divmod": divmod, "pow": pow}

_OTHERS: dict[str, Operator] = {
    function.__name__: function
    for function in (
        *(operator.lt, operator.le, operator.gt, operator.ge, operator.eq, operator.ne),
        *(operator.neg, operator.invert, operator.index, math.floor, math.ceil, math.trunc),
        *(int, float, abs, round, hash, iter),
    )
}


def to_python(value: Any) -> Any:
    """Return a known number or condition as an `int` or a bool. Other values stay as they are."""
    if branch_decider.get(None) is None and hasattr(type(value), "_to_python"):
        return value._to_python()  # noqa: SLF001 -- the public names belong to the app's author
    return value


def add_python_fallbacks(class_: type) -> None:
    """Make a class's operators compute as Python does, where they would raise for a known value."""
    reflected = {f"r{name}": _reflect(function) for name, function in _BINARY.items()}
    for name, function in (_BINARY | reflected | _OTHERS).items():
        if method := vars(class_).get(f"__{name}__"):
            setattr(class_, f"__{name}__", _add_fallback(method, function))


def _reflect(function: Operator) -> Operator:
    return lambda right, left: function(left, right)


def _add_fallback(method: Operator, function: Operator) -> Operator:
    # No variable may hold a single operand: ids depend on what `_find_suspect_sites` sees here.
    @wraps(method)
    def apply(*operands: Any) -> Any:
        if branch_decider.get(None) is not None or to_python(operands[0]) is operands[0]:
            return method(*operands)
        if (plain := current_plain_call.get()) is not None:
            return function(*map(plain.convert_known_value, operands))
        try:
            return method(*operands)
        except GrailError:
            pass
        return function(*map(to_python, operands))

    return apply


class IntMethod:
    """A method of `int` that only a known number has."""

    def __set_name__(self, owner: type, name: str) -> None:
        self._name = name

    def __get__(self, number: object, owner: type) -> Any:
        if (value := to_python(number)) is number:
            message = f"{type(number).__name__!r} object has no attribute {self._name!r}"
            raise AttributeError(message, name=self._name, obj=number)
        return getattr(value, self._name)
