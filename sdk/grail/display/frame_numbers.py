"""The numbers that come out of a `BigInt` column: Python's own, with the methods of NumPy's.

So `column.max() ** 2` is exact, and `column.max().item()` works. This module imports NumPy.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Self

import numpy as np

from grail.display.plain_data import PlainScalar, builtin

_OVERFLOWING_UFUNCS = np.add, np.subtract, np.multiply, np.power


class _ClassDtype:
    """Answers `np.dtype(Integer)`, which `frame.eval` asks.

    A number itself has no `dtype`: `np.mean` would round the mean of such numbers to it.
    """

    def __get__(self, instance: object, owner: type) -> np.dtype[Any]:
        if instance is not None:
            raise AttributeError("dtype")
        return np.dtype(np.int64 if issubclass(owner, int) else np.float64)


class _Number(PlainScalar):
    dtype = _ClassDtype()

    def item(self) -> Any:
        """The number as an `int` or a `float`."""
        return builtin(self)

    def round(self, decimals: int = 0) -> Any:
        """The number, rounded to this many decimals."""
        return wrap_number(round(builtin(self), decimals))

    def astype(self, dtype: Any) -> Any:
        """The number as one of NumPy's."""
        return np.array(builtin(self), dtype)[()]

    def __reduce__(self) -> tuple[Any, ...]:
        return type(builtin(self)), (builtin(self),)


def _make_comparison(compare: Callable[[int, Any], bool]) -> Callable[[Integer, Any], Any]:
    """Let another subclass of `int` compare itself, as Python does beside a plain `int`.

    A `together` block must see each comparison of its amounts, as in `min(amount, cell)`.
    """

    def apply(self: Integer, other: Any) -> Any:
        if isinstance(other, int) and type(other) not in (int, Integer):
            return NotImplemented
        return compare(self, other)

    return apply


class Integer(int, _Number):
    """A value of a column, or what was computed from it."""

    def __new__(cls, value: int) -> Self:
        """Wrap an integer."""
        return int.__new__(cls, value)

    __lt__ = _make_comparison(int.__lt__)
    __le__ = _make_comparison(int.__le__)
    __gt__ = _make_comparison(int.__gt__)
    __ge__ = _make_comparison(int.__ge__)

    def __array_ufunc__(self, ufunc: np.ufunc, method: str, *inputs: Any, **kwargs: Any) -> Any:
        """NumPy takes a subclass of `int` for `int64`, and so would round beside `uint64`."""
        dtypes = [operand.dtype for operand in inputs if hasattr(operand, "dtype")]
        operands = (
            _to_numpy_operand(operand, dtypes) if type(operand) is Integer else operand
            for operand in inputs
        )
        result = getattr(ufunc, method)(*operands, **kwargs)
        is_unsigned = getattr(result, "dtype", None) == np.uint64
        if is_unsigned and ufunc in _OVERFLOWING_UFUNCS and method == "__call__" and not kwargs:
            floats = ufunc(*(operand * 1.0 for operand in inputs))
            if np.any(abs(floats - result) > 2.0**63):  # rounding is better than wrapping
                return floats
        return result


def _to_numpy_operand(value: Integer, dtypes: list[Any]) -> Any:
    """A plain `int`, which takes the other operands' type; or an array, if that is too narrow."""

    def is_wide(dtype: Any) -> bool:
        if not isinstance(dtype, np.dtype):
            return bool(dtype.name == "BigInt")
        fits = dtype.kind not in "iu" or np.iinfo(dtype).min <= value <= np.iinfo(dtype).max
        return fits and dtype.itemsize >= 8

    return builtin(value) if any(map(is_wide, dtypes)) else np.asarray(value)


class Float(float, _Number):
    """A quotient of a column's values, or what was computed from it."""

    def __new__(cls, value: float) -> Self:
        """Wrap a float."""
        return float.__new__(cls, value)


def wrap_number(value: Any) -> Any:
    """An `int` as an `Integer`, and a `float` as a `Float`. Any other value stays as it is."""
    if type(value) is int:
        return int.__new__(Integer, value)
    return float.__new__(Float, value) if type(value) is float else value


def _wrap_operator(method: Callable[..., Any]) -> Callable[..., Any]:
    return lambda *operands: wrap_number(method(*operands))


def _make_ufunc_method(ufunc: np.ufunc) -> Callable[..., Any]:
    return lambda value: ufunc(float(value))


for _kind in (Integer, Float):
    for _name in ("add", "sub", "mul", "truediv", "floordiv", "mod", "pow"):
        for _method in (f"__{_name}__", f"__r{_name}__"):
            setattr(_kind, _method, _wrap_operator(getattr(_kind, _method)))
    for _method in ("__neg__", "__abs__"):
        setattr(_kind, _method, _wrap_operator(getattr(_kind, _method)))

# pandas makes an array of objects from several columns. On that, `np.log` calls each one's `log`.
for _ufunc in (np.log, np.log2, np.log10, np.log1p, np.exp, np.expm1, np.sqrt, np.cbrt, np.tanh):
    setattr(Integer, _ufunc.__name__, _make_ufunc_method(_ufunc))
