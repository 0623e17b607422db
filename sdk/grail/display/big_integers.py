"""A pandas column of integers that never overflow.

pandas has no such type. Its `int64` silently wraps at 2^63, which the product of two reserves
reaches. A column of Python objects is exact, but cannot be plotted, described or divided by 0.
`BigIntArray` computes with Python's integers, and gives floats to statistics and plots. It follows
https://pandas.pydata.org/docs/development/extending.html#extension-types.

This module imports pandas, so import it only when a frame is made.
"""

from __future__ import annotations

import operator
from collections.abc import Callable, Iterator, Sequence
from decimal import Decimal
from functools import partial
from importlib import import_module
from numbers import Integral, Real
from typing import Any

import numpy as np
import pandas as pd  # type: ignore[import-untyped]  # it ships no types

from grail.display.frame_numbers import number
from grail.storage.pickles import Versioned

_EXTENSIONS = pd.api.extensions
_CONTAINERS = (pd.Series, pd.Index, pd.DataFrame)

_SELECTING = {"first", "last", "min", "max", "cummin", "cummax"}
"""Operations on groups whose results are values of the column."""

_ORDERING = {"rank", "idxmin", "idxmax"}
"""Operations on groups that depend only on the order of the values."""

_EXACT_STATISTICS = {"sum", "prod", "min", "max", "cumsum", "cumprod"}

_STATISTICS = {*_EXACT_STATISTICS, "mean", "std", "var"}

_OF_ARRAYS = {"reshape", "flatten", "squeeze", "nonzero", "clip", "item", "tobytes"}
"""The methods of NumPy's arrays that a column answers with its `to_numpy()`."""

_EXACT_UFUNCS = {"maximum", "minimum", "square", "sign", "gcd", "lcm"}

_MOST_DIGITS = (38, 76)
"""The precisions of Arrow's decimals of 128 and of 256 bits."""


class _Value(np.int64):
    """The type by which pandas classifies a column, as in `select_dtypes("integer")`."""


@_EXTENSIONS.register_extension_dtype
class BigIntDtype(_EXTENSIONS.ExtensionDtype):  # type: ignore[misc,name-defined]
    """Integers of any size. A gap is `pd.NA`."""

    name = "BigInt"
    type = _Value
    kind = "i"
    itemsize = 8  # at least; `pd.to_numeric(downcast=)` asks
    na_value = pd.NA
    _is_numeric = True

    @classmethod
    def construct_array_type(cls) -> Any:
        """The class of the columns."""
        return BigIntArray

    def __str__(self) -> str:
        """The type that pyarrow writes into a Parquet file. Programs without this SDK know it."""
        return "Int64"

    def __repr__(self) -> str:
        return self.name

    def _get_common_dtype(self, dtypes: list[Any]) -> Any:
        kinds = {each.kind for each in dtypes}
        if kinds <= {"i", "u"}:
            return self
        return np.dtype(float) if kinds <= {"i", "u", "f"} else None


def _integer(value: Any) -> int:
    """A value as an int, and 0 for a gap. Raises `TypeError` if that would change the value."""
    if isinstance(value, Integral | np.bool_):
        return int(value)
    if pd.isna(value) is True:
        return 0
    if isinstance(value, Real) and float(value).is_integer():
        return int(float(value))
    raise TypeError(f"got {value!r}, expected an integer: convert the column with .astype(float)")


def _is_integers(other: Any) -> bool:
    if pd.api.types.is_list_like(other):
        return pd.api.types.infer_dtype(other, skipna=True) in {"integer", "boolean", "empty"}
    return other is pd.NA or isinstance(other, Integral | np.bool_)


def _arithmetic(op: Callable[[Any, Any], Any], *, reflected: bool = False) -> Any:
    def method(self: BigIntArray, other: Any) -> Any:
        if isinstance(other, _CONTAINERS):
            return NotImplemented
        operands = (other, self) if reflected else (self, other)
        if op is not operator.truediv and _is_integers(other):
            left, right = map(self._aligned, operands)
            if op is not operator.pow or not (right.numbers < 0).any():
                return _exactly(op, left, right)
        with np.errstate(divide="ignore", invalid="ignore"):
            return op(*map(_inexact, operands))

    return method


def _exactly(op: Callable[[Any, Any], Any], left: BigIntArray, right: BigIntArray) -> BigIntArray:
    """Apply an operator to Python's integers. A division by 0 leaves a gap."""
    gaps = left.gaps | right.gaps
    if op in {operator.floordiv, operator.mod}:
        gaps |= right.numbers == 0
    values = np.zeros(len(gaps), object)
    values[~gaps] = op(left.numbers[~gaps].astype(object), right.numbers[~gaps].astype(object))
    return BigIntArray(values, gaps)


def _inexact(operand: Any) -> Any:
    return operand.floats() if isinstance(operand, BigIntArray) else operand


def _comparison(op: Callable[[Any, Any], Any]) -> Any:
    def method(self: BigIntArray, other: Any) -> Any:
        if isinstance(other, _CONTAINERS):
            return NotImplemented
        gaps = self.gaps
        if _is_integers(other):
            other = self._aligned(other)
            gaps, other = gaps | other.gaps, other.numbers
        found = np.asarray(op(self.numbers, other), bool)
        return pd.arrays.BooleanArray(found, gaps.copy()) if gaps.any() else found

    return method


class BigIntArray(Versioned, _EXTENSIONS.ExtensionArray):  # type: ignore[misc,name-defined]
    """A column of `BigIntDtype`.

    `numbers` has the type `int64` if all fit into it, and else holds Python's integers. It is 0
    where `gaps` is true.
    """

    dtype = BigIntDtype()
    __array_priority__ = 1000
    __pandas_priority__ = 1500  # above pandas' own arrays, whose operators would wrap
    __hash__ = None  # type: ignore[assignment]

    def __init__(self, values: Any, gaps: Any) -> None:
        try:
            self.numbers = values.astype(np.int64, copy=False)
        except OverflowError:
            self.numbers = values
        self.gaps = gaps

    @classmethod
    def _from_sequence(cls, scalars: Any, *, dtype: Any = None, copy: bool = False) -> BigIntArray:  # noqa: ARG003
        if isinstance(scalars, pd.Series | pd.Index):
            scalars = scalars.array
        if isinstance(scalars, cls):
            return scalars.copy() if copy else scalars
        if isinstance(scalars, np.ndarray) and scalars.dtype.kind == "i":
            return cls(scalars.copy(), np.zeros(len(scalars), bool))
        values = np.array(scalars, object)
        gaps = pd.isna(values)
        values[gaps] = 0
        if set(map(type, values)) - {int}:
            values = np.array([*map(_integer, values)], object)
        return cls(values, gaps)

    @classmethod
    def _from_scalars(cls, scalars: Any, *, dtype: Any) -> BigIntArray:
        if pd.api.types.infer_dtype(scalars, skipna=True) != "integer":
            raise TypeError("not integers")
        return cls._from_sequence(scalars, dtype=dtype)

    def _cast_pointwise_result(self, values: Any) -> Any:
        try:
            return self._from_scalars(values, dtype=self.dtype)
        except TypeError:
            return super()._cast_pointwise_result(values)

    @classmethod
    def _from_factorized(cls, values: Any, original: Any) -> BigIntArray:  # noqa: ARG003
        return cls._from_sequence(values)

    @classmethod
    def _concat_same_type(cls, to_concat: Sequence[BigIntArray]) -> BigIntArray:
        values = np.concatenate([each.numbers for each in to_concat])
        return cls(values, np.concatenate([each.gaps for each in to_concat]))

    def _aligned(self, other: Any) -> Any:
        """An operand as a column of this length."""
        if not pd.api.types.is_list_like(other):
            return self._from_sequence([other]).take(np.zeros(len(self), np.intp))
        if len(other) != len(self):
            raise ValueError(f"got {len(other)} values, expected {len(self)}")
        return self._from_sequence(other)

    def __len__(self) -> int:
        return len(self.numbers)

    def __iter__(self) -> Iterator[Any]:
        return iter(self.to_numpy(object))

    def __getitem__(self, key: Any) -> Any:
        if isinstance(key, Integral):
            return pd.NA if self.gaps[key] else number(int(self.numbers[key]))
        if key is None or (isinstance(key, tuple) and any(each is None for each in key)):
            return self.to_numpy()[key]  # a column has only one dimension
        key = pd.api.indexers.check_array_indexer(self, key)
        return type(self)(self.numbers[key], self.gaps[key])

    def __setitem__(self, key: Any, value: Any) -> None:
        key, several = pd.api.indexers.check_array_indexer(self, key), np.ndim(value) > 0
        given = self._from_sequence(value if several else [value])
        if given.numbers.dtype == object:
            self.numbers = self.numbers.astype(object)
        values = given.numbers.astype(self.numbers.dtype)
        self.numbers[key], self.gaps[key] = (
            (values, given.gaps) if several else (values[0], given.gaps[0])
        )

    def __getattr__(self, name: str) -> Any:
        """Answer as a NumPy array does, since `column.values` is this object."""
        if name in _STATISTICS:
            return partial(self._statistic, name)
        if name in _OF_ARRAYS:
            return getattr(self.to_numpy(), name)
        raise AttributeError(f"a BigInt column has no {name!r}: convert it with .to_numpy()")

    def _statistic(self, name: str, axis: int | None = None, **how: Any) -> Any:
        """A statistic by NumPy's rules: a gap spreads, and `std` is that of the population."""
        how = {key: value for key, value in how.items() if value is not None and key != "skipna"}
        if how or axis not in {None, 0, -1} or name not in _EXACT_STATISTICS:
            return getattr(np.asarray(self), name)(axis, **how)
        return (self._accumulate if name.startswith("cum") else self._reduce)(name, skipna=False)

    @property
    def nbytes(self) -> int:
        """The size in memory, without that of Python's integers."""
        return int(self.numbers.nbytes + self.gaps.nbytes)

    def isna(self) -> Any:
        """Where the gaps are."""
        return self.gaps.copy()

    def copy(self) -> BigIntArray:
        """A copy that shares no memory."""
        return type(self)(self.numbers.copy(), self.gaps.copy())

    def take(self, indices: Any, *, allow_fill: bool = False, fill_value: Any = None) -> Any:
        """The values at these positions. With `allow_fill`, position -1 gives `fill_value`."""
        values = _EXTENSIONS.take(self.numbers, indices, allow_fill=allow_fill, fill_value=0)
        gaps = _EXTENSIONS.take(self.gaps, indices, allow_fill=allow_fill, fill_value=True)
        taken = type(self)(values, gaps)
        if allow_fill and not pd.isna(fill_value):
            taken[np.asarray(indices) == -1] = fill_value
        return taken

    def floats(self) -> Any:
        """The nearest floats. A gap is NaN."""
        return np.where(self.gaps, np.nan, self.numbers.astype(float))

    def to_numpy(
        self,
        dtype: Any = None,
        copy: bool = False,  # noqa: ARG002 -- pandas' signature
        na_value: Any = _EXTENSIONS.no_default,
    ) -> Any:
        """A copy as a NumPy array: `int64` if possible, floats if exact. A gap is NaN."""
        if not self.gaps.any():
            return self.numbers.astype(dtype or self.numbers.dtype)
        if na_value is _EXTENSIONS.no_default:
            na_value = np.nan if dtype is None or np.dtype(dtype).kind == "f" else pd.NA
        if dtype is None:
            dtype = float if self._largest() <= 1 << 53 else object
        values = self.numbers.astype(object)
        values[self.gaps] = na_value
        return values.astype(dtype)

    def __array__(self, dtype: Any = None, copy: bool | None = None) -> Any:
        """The values for NumPy's functions, such as `dot`, in a type that does not wrap there."""
        if dtype is None and (largest := self._largest()) ** 2 * len(self) >> 63:
            dtype = float if largest <= 1 << 53 else object
        return self.to_numpy(dtype)

    def astype(self, dtype: Any, copy: bool = True) -> Any:
        """Convert the column. Raises `OverflowError` if a value does not fit."""
        dtype = pd.api.types.pandas_dtype(dtype)
        if dtype == self.dtype:
            return self.copy() if copy else self
        if dtype == np.dtype(object):
            return np.frompyfunc(number, 1, 1)(self.to_numpy(object))
        if isinstance(dtype, np.dtype):
            return self.floats().astype(dtype) if dtype.kind == "f" else self.to_numpy(dtype)
        return pd.array(self.to_numpy(object), dtype)

    def __arrow_array__(self, type: Any = None) -> Any:  # noqa: A002 -- pyarrow's signature
        """Arrow's `int64` if the values fit into it, and else its decimals, which are exact."""
        fitted = self.copy()
        if fitted.numbers.dtype != object:
            return fitted.astype("Int64").__arrow_array__(type)
        pa, digits = import_module("pyarrow"), len(str(self._largest()))
        if digits > _MOST_DIGITS[1]:
            raise OverflowError(
                f"got a number of {digits} digits, expected at most {_MOST_DIGITS[1]}: convert "
                "the column with .astype(str) or .astype(float)"
            )
        wide = digits > _MOST_DIGITS[0]
        decimals = (pa.decimal256 if wide else pa.decimal128)(_MOST_DIGITS[wide], 0)
        return pa.array([*map(Decimal, self.numbers)], type or decimals, mask=self.gaps)

    def _largest(self) -> int:
        return max(int(self.numbers.max(initial=0)), -int(self.numbers.min(initial=0)))

    def _values_for_argsort(self) -> Any:
        return self.numbers

    def _values_for_factorize(self) -> tuple[Any, Any]:
        return self.to_numpy(object, na_value=None), None

    def _values_for_json(self) -> Any:
        return self.to_numpy(object, na_value=None)

    def _reduce(self, name: str, *, skipna: bool = True, keepdims: bool = False, **how: Any) -> Any:
        if name not in {"sum", "prod", "min", "max"}:
            found = getattr(pd.Series(self.floats()), name)(skipna=skipna, **how)
            return np.array([found]) if keepdims else found
        known = self.numbers[~self.gaps].astype(object)
        too_few = len(known) < how.get("min_count", name in {"min", "max"})
        found = pd.NA if too_few or (not skipna and self.gaps.any()) else getattr(known, name)()
        return self._from_sequence([found]) if keepdims else number(found)

    def _accumulate(self, name: str, *, skipna: bool = True, **_: Any) -> BigIntArray:
        ufunc = {"sum": np.add, "prod": np.multiply, "min": np.minimum, "max": np.maximum}[name[3:]]
        gaps = self.gaps.copy() if skipna else np.logical_or.accumulate(self.gaps)
        values = np.zeros(len(self), object)
        values[~gaps] = ufunc.accumulate(self.numbers[~gaps].astype(object))
        return type(self)(values, gaps)

    def _quantile(self, qs: Any, interpolation: str) -> Any:
        return pd.Series(self.floats()).quantile(qs, interpolation).to_numpy()

    def _groupby_op(self, *, how: str, **groups: Any) -> Any:
        """Let pandas' own integers and floats do the work where that is exact."""
        if how in _SELECTING | _ORDERING:
            distinct, ranks = np.unique(self.numbers, return_inverse=True)
            found = pd.arrays.IntegerArray(ranks, self.gaps)._groupby_op(how=how, **groups)  # noqa: SLF001
            if how in _ORDERING:
                return found
            at = found.to_numpy(np.intp, na_value=-1)
            return type(self)(distinct, np.zeros(len(distinct), bool)).take(at, allow_fill=True)
        if how in {"sum", "cumsum"}:
            return self._sums(how, groups)
        if how in {"prod", "cumprod"}:
            raise NotImplementedError(how)  # pandas then calls `_reduce` for each group
        found = pd.array(self.floats(), "Float64")._groupby_op(how=how, **groups)  # noqa: SLF001
        return found if how in {"any", "all"} or found.ndim > 1 else found.astype(float)

    def _sums(self, how: str, groups: dict[str, Any]) -> Any:
        """Add 31 bits of each value at a time, so that no sum overflows."""
        sizes, signs = abs(self).numbers, np.where(self.numbers < 0, -1, 1)
        total: Any = 0
        for shift in range(0, self._largest().bit_length() or 1, 31):
            part = (sizes >> shift & (1 << 31) - 1).astype(np.int64) * signs
            sums = pd.arrays.IntegerArray(part, self.gaps)._groupby_op(how=how, **groups)  # noqa: SLF001
            total = self._from_sequence(sums) * (1 << shift) + total
        return total

    def value_counts(self, dropna: bool = True) -> Any:
        """How often each value occurs."""
        counts = pd.Series(self.to_numpy(object)).value_counts(sort=False, dropna=dropna)
        return counts.set_axis(pd.Index(self._from_sequence(counts.index)))

    def round(self, decimals: int = 0, **_: Any) -> BigIntArray:
        """Round to tens, hundreds and so on if `decimals` is negative."""
        return _exactly(np.frompyfunc(round, 2, 1), self, self._aligned(decimals))

    def interpolate(self, **how: Any) -> Any:
        """Fill the gaps with floats."""
        return pd.array(self.floats(), "Float64").interpolate(**how)

    def __array_ufunc__(self, ufunc: Any, method: str, *inputs: Any, **how: Any) -> Any:
        if any(isinstance(each, _CONTAINERS) for each in inputs):
            return NotImplemented
        name = ufunc.__name__
        if method != "__call__" or name in _OPERATORS:
            return super().__array_ufunc__(ufunc, method, *inputs, **how)
        if name in _EXACT_UFUNCS and not how and all(map(_is_integers, inputs)):
            op = ufunc if ufunc.nin == 2 else lambda left, _: ufunc(left)
            return _exactly(op, self._aligned(inputs[0]), self._aligned(inputs[-1]))
        return ufunc(*map(_inexact, inputs), **how)

    def __neg__(self) -> Any:
        return 0 - self

    def __pos__(self) -> BigIntArray:
        return self.copy()

    def __abs__(self) -> BigIntArray:
        return type(self)(abs(self.numbers.astype(object)), self.gaps.copy())

    def __divmod__(self, other: Any) -> tuple[Any, Any]:
        return self // other, self % other

    __add__ = __radd__ = _arithmetic(operator.add)
    __mul__ = __rmul__ = _arithmetic(operator.mul)
    __and__ = __rand__ = _arithmetic(operator.and_)
    __or__ = __ror__ = _arithmetic(operator.or_)
    __xor__ = __rxor__ = _arithmetic(operator.xor)
    __sub__ = _arithmetic(operator.sub)
    __rsub__ = _arithmetic(operator.sub, reflected=True)
    __truediv__ = _arithmetic(operator.truediv)
    __rtruediv__ = _arithmetic(operator.truediv, reflected=True)
    __floordiv__ = _arithmetic(operator.floordiv)
    __rfloordiv__ = _arithmetic(operator.floordiv, reflected=True)
    __mod__ = _arithmetic(operator.mod)
    __rmod__ = _arithmetic(operator.mod, reflected=True)
    __pow__ = _arithmetic(operator.pow)
    __rpow__ = _arithmetic(operator.pow, reflected=True)
    __eq__ = _comparison(operator.eq)
    __ne__ = _comparison(operator.ne)
    __lt__ = _comparison(operator.lt)
    __le__ = _comparison(operator.le)
    __gt__ = _comparison(operator.gt)
    __ge__ = _comparison(operator.ge)


_OPERATORS = {
    *("add", "subtract", "multiply", "floor_divide", "remainder", "power", "divmod"),
    *("negative", "positive", "absolute", "bitwise_and", "bitwise_or", "bitwise_xor"),
    *("equal", "not_equal", "less", "less_equal", "greater", "greater_equal"),
}
"""The functions of NumPy that pandas passes on to the operators."""


class _Factorizer:
    """Numbers the keys of a `merge` in which only one side has `BigInt`.

    pandas has no public hook for that: it looks up a factorizer by the type of the values.
    """

    def __init__(self, *_: Any, **__: Any) -> None:
        self._codes: dict[int, int] = {}
        self.table = self.uniques = self

    def get_count(self) -> int:
        return len(self._codes)

    def to_array(self) -> Any:
        return np.array([*self._codes], object)

    def factorize(self, keys: BigIntArray, **_: Any) -> Any:
        for key in keys.numbers[~keys.gaps].tolist():
            self._codes.setdefault(key, len(self._codes))
        return self.lookup(keys)

    def lookup(self, keys: BigIntArray, *_: Any) -> Any:
        codes = np.array([self._codes.get(key, -1) for key in keys.numbers.tolist()], np.intp)
        codes[keys.gaps] = -1
        return codes

    def hash_inner_join(self, keys: BigIntArray, *_: Any) -> tuple[Any, Any]:
        found = self.lookup(keys)
        return found[found >= 0], np.flatnonzero(found >= 0)


getattr(import_module("pandas.core.reshape.merge"), "_factorizers", {})[_Value] = _Factorizer


def big_integers(values: Any) -> BigIntArray:
    """A column from integers. None is a gap. Raises `TypeError` for other values."""
    return BigIntArray._from_sequence(values)  # noqa: SLF001 -- a class of this module
