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

from grail.display.frame_numbers import wrap_number
from grail.storage.pickles import Versioned

_EXTENSIONS = pd.api.extensions
_CONTAINERS = (pd.Series, pd.Index, pd.DataFrame)

_SELECTION_OPS = {"first", "last", "min", "max", "cummin", "cummax"}
"""Operations on groups whose results are values of the column."""

_ORDER_OPS = {"rank", "idxmin", "idxmax"}
"""Operations on groups that depend only on the order of the values."""

_EXACT_STATISTICS = {"sum", "prod", "min", "max", "cumsum", "cumprod"}

_STATISTICS = {*_EXACT_STATISTICS, "mean", "std", "var"}

_NDARRAY_METHODS = {"reshape", "flatten", "squeeze", "nonzero", "clip", "item", "tobytes"}
"""The methods of NumPy's arrays that a column answers with its `to_numpy()`."""

_EXACT_UFUNCS = {"maximum", "minimum", "square", "sign", "gcd", "lcm"}

_MAX_DIGITS = (38, 76)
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
        kinds = {dtype.kind for dtype in dtypes}
        if kinds <= {"i", "u"}:
            return self
        return np.dtype(float) if kinds <= {"i", "u", "f"} else None


def _to_exact_int(value: Any) -> int:
    """A value as an int, and 0 for a gap. Raises `TypeError` if that would change the value."""
    if isinstance(value, Integral | np.bool_):
        return int(value)
    if pd.isna(value) is True:
        return 0
    if isinstance(value, Real) and float(value).is_integer():
        return int(float(value))
    raise TypeError(f"got {value!r}, expected an integer: convert the column with .astype(float)")


def _is_integer_operand(other: Any) -> bool:
    if pd.api.types.is_list_like(other):
        return pd.api.types.infer_dtype(other, skipna=True) in {"integer", "boolean", "empty"}
    return other is pd.NA or isinstance(other, Integral | np.bool_)


def _make_arithmetic_method(op: Callable[[Any, Any], Any], *, reflected: bool = False) -> Any:
    def apply_operator(self: BigIntArray, other: Any) -> Any:
        if isinstance(other, _CONTAINERS):
            return NotImplemented
        operands = (other, self) if reflected else (self, other)
        if op is not operator.truediv and _is_integer_operand(other):
            left, right = map(self._broadcast_operand, operands)
            if op is not operator.pow or not (right.numbers < 0).any():
                return _apply_exactly(op, left, right)
        with np.errstate(divide="ignore", invalid="ignore"):
            return op(*map(_to_float_operand, operands))

    return apply_operator


def _apply_exactly(
    op: Callable[[Any, Any], Any], left: BigIntArray, right: BigIntArray
) -> BigIntArray:
    """Apply an operator to Python's integers. A division by 0 leaves a gap."""
    gaps = left.gaps | right.gaps
    if op in {operator.floordiv, operator.mod}:
        gaps |= right.numbers == 0
    values = np.zeros(len(gaps), object)
    values[~gaps] = op(left.numbers[~gaps].astype(object), right.numbers[~gaps].astype(object))
    return BigIntArray(values, gaps)


def _to_float_operand(operand: Any) -> Any:
    return operand.floats() if isinstance(operand, BigIntArray) else operand


def _make_comparison_method(op: Callable[[Any, Any], Any]) -> Any:
    def compare_elements(self: BigIntArray, other: Any) -> Any:
        if isinstance(other, _CONTAINERS):
            return NotImplemented
        gaps = self.gaps
        if _is_integer_operand(other):
            other = self._broadcast_operand(other)
            gaps = gaps | other.gaps
            other = other.numbers
        mask = np.asarray(op(self.numbers, other), bool)
        return pd.arrays.BooleanArray(mask, gaps.copy()) if gaps.any() else mask

    return compare_elements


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
            values = np.array([*map(_to_exact_int, values)], object)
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
        values = np.concatenate([column.numbers for column in to_concat])
        return cls(values, np.concatenate([column.gaps for column in to_concat]))

    def _broadcast_operand(self, other: Any) -> Any:
        """An operand as a column of this length."""
        if not pd.api.types.is_list_like(other):
            return self._from_sequence([other]).take(np.zeros(len(self), np.intp))
        if len(other) != len(self):
            raise ValueError(f"got {len(other)} values, expected {len(self)}")
        return self._from_sequence(other)

    def __len__(self) -> int:
        return len(self.numbers)

    def __iter__(self) -> Iterator[Any]:
        yield from self.to_numpy(object)

    def __getitem__(self, key: Any) -> Any:
        if isinstance(key, Integral):
            return pd.NA if self.gaps[key] else wrap_number(int(self.numbers[key]))
        if key is None or (isinstance(key, tuple) and any(index is None for index in key)):
            return self.to_numpy()[key]  # a column has only one dimension
        key = pd.api.indexers.check_array_indexer(self, key)
        return type(self)(self.numbers[key], self.gaps[key])

    def __setitem__(self, key: Any, value: Any) -> None:
        key = pd.api.indexers.check_array_indexer(self, key)
        is_sequence = np.ndim(value) > 0
        source = self._from_sequence(value if is_sequence else [value])
        if source.numbers.dtype == object:
            self.numbers = self.numbers.astype(object)
        values = source.numbers.astype(self.numbers.dtype)
        self.numbers[key], self.gaps[key] = (
            (values, source.gaps) if is_sequence else (values[0], source.gaps[0])
        )

    def __getattr__(self, name: str) -> Any:
        """Answer as a NumPy array does, since `column.values` is this object."""
        if name in _STATISTICS:
            return partial(self._compute_statistic, name)
        if name in _NDARRAY_METHODS:
            return getattr(self.to_numpy(), name)
        raise AttributeError(f"a BigInt column has no {name!r}: convert it with .to_numpy()")

    def _compute_statistic(self, name: str, axis: int | None = None, **kwargs: Any) -> Any:
        """A statistic by NumPy's rules: a gap spreads, and `std` is that of the population."""
        kwargs = {
            key: value for key, value in kwargs.items() if value is not None and key != "skipna"
        }
        if kwargs or axis not in {None, 0, -1} or name not in _EXACT_STATISTICS:
            return getattr(np.asarray(self), name)(axis, **kwargs)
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
        selection = type(self)(values, gaps)
        if allow_fill and not pd.isna(fill_value):
            selection[np.asarray(indices) == -1] = fill_value
        return selection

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
            dtype = float if self._find_max_magnitude() <= 1 << 53 else object
        values = self.numbers.astype(object)
        values[self.gaps] = na_value
        return values.astype(dtype)

    def __array__(self, dtype: Any = None, copy: bool | None = None) -> Any:
        """The values for NumPy's functions, such as `dot`, in a type that does not wrap there."""
        if dtype is None and (largest := self._find_max_magnitude()) ** 2 * len(self) >> 63:
            dtype = float if largest <= 1 << 53 else object
        return self.to_numpy(dtype)

    def astype(self, dtype: Any, copy: bool = True) -> Any:
        """Convert the column. Raises `OverflowError` if a value does not fit."""
        dtype = pd.api.types.pandas_dtype(dtype)
        if dtype == self.dtype:
            return self.copy() if copy else self
        if dtype == np.dtype(object):
            return np.frompyfunc(wrap_number, 1, 1)(self.to_numpy(object))
        if isinstance(dtype, np.dtype):
            return self.floats().astype(dtype) if dtype.kind == "f" else self.to_numpy(dtype)
        return pd.array(self.to_numpy(object), dtype)

    def __arrow_array__(self, type: Any = None) -> Any:  # noqa: A002 -- pyarrow's signature
        """Arrow's `int64` if the values fit into it, and else its decimals, which are exact."""
        compact = self.copy()
        if compact.numbers.dtype != object:
            return compact.astype("Int64").__arrow_array__(type)
        pa = import_module("pyarrow")
        digits = len(str(self._find_max_magnitude()))
        if digits > _MAX_DIGITS[1]:
            raise OverflowError(
                f"got a number of {digits} digits, expected at most {_MAX_DIGITS[1]}: convert "
                "the column with .astype(str) or .astype(float)"
            )
        is_wide = digits > _MAX_DIGITS[0]
        decimals = (pa.decimal256 if is_wide else pa.decimal128)(_MAX_DIGITS[is_wide], 0)
        return pa.array([*map(Decimal, self.numbers)], type or decimals, mask=self.gaps)

    def _find_max_magnitude(self) -> int:
        return max(int(self.numbers.max(initial=0)), -int(self.numbers.min(initial=0)))

    def _values_for_argsort(self) -> Any:
        return self.numbers

    def _values_for_factorize(self) -> tuple[Any, Any]:
        return self.to_numpy(object, na_value=None), None

    def _values_for_json(self) -> Any:
        return self.to_numpy(object, na_value=None)

    def _reduce(
        self, name: str, *, skipna: bool = True, keepdims: bool = False, **kwargs: Any
    ) -> Any:
        if name not in {"sum", "prod", "min", "max"}:
            aggregate = getattr(pd.Series(self.floats()), name)(skipna=skipna, **kwargs)
            return np.array([aggregate]) if keepdims else aggregate
        values = self.numbers[~self.gaps].astype(object)
        too_few = len(values) < kwargs.get("min_count", name in {"min", "max"})
        aggregate = (
            pd.NA if too_few or (not skipna and self.gaps.any()) else getattr(values, name)()
        )
        return self._from_sequence([aggregate]) if keepdims else wrap_number(aggregate)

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
        if how in _SELECTION_OPS | _ORDER_OPS:
            distinct, ranks = np.unique(self.numbers, return_inverse=True)
            aggregates = pd.arrays.IntegerArray(ranks, self.gaps)._groupby_op(how=how, **groups)  # noqa: SLF001
            if how in _ORDER_OPS:
                return aggregates
            indexes = aggregates.to_numpy(np.intp, na_value=-1)
            return type(self)(distinct, np.zeros(len(distinct), bool)).take(
                indexes, allow_fill=True
            )
        if how in {"sum", "cumsum"}:
            return self._sum_groups_exactly(how, groups)
        if how in {"prod", "cumprod"}:
            raise NotImplementedError(how)  # pandas then calls `_reduce` for each group
        aggregates = pd.array(self.floats(), "Float64")._groupby_op(how=how, **groups)  # noqa: SLF001
        return (
            aggregates if how in {"any", "all"} or aggregates.ndim > 1 else aggregates.astype(float)
        )

    def _sum_groups_exactly(self, how: str, groups: dict[str, Any]) -> Any:
        """Add 31 bits of each value at a time, so that no sum overflows."""
        magnitudes = abs(self).numbers
        signs = np.where(self.numbers < 0, -1, 1)
        total: Any = 0
        for shift in range(0, self._find_max_magnitude().bit_length() or 1, 31):
            limb = (magnitudes >> shift & (1 << 31) - 1).astype(np.int64) * signs
            sums = pd.arrays.IntegerArray(limb, self.gaps)._groupby_op(how=how, **groups)  # noqa: SLF001
            total = self._from_sequence(sums) * (1 << shift) + total
        return total

    def value_counts(self, dropna: bool = True) -> Any:
        """How often each value occurs."""
        counts = pd.Series(self.to_numpy(object)).value_counts(sort=False, dropna=dropna)
        return counts.set_axis(pd.Index(self._from_sequence(counts.index)))

    def round(self, decimals: int = 0, **_: Any) -> BigIntArray:
        """Round to tens, hundreds and so on if `decimals` is negative."""
        return _apply_exactly(np.frompyfunc(round, 2, 1), self, self._broadcast_operand(decimals))

    def interpolate(self, **kwargs: Any) -> Any:
        """Fill the gaps with floats."""
        return pd.array(self.floats(), "Float64").interpolate(**kwargs)

    def __array_ufunc__(self, ufunc: Any, method: str, *inputs: Any, **kwargs: Any) -> Any:
        if any(isinstance(operand, _CONTAINERS) for operand in inputs):
            return NotImplemented
        name = ufunc.__name__
        if method != "__call__" or name in _OPERATORS:
            return super().__array_ufunc__(ufunc, method, *inputs, **kwargs)
        if name in _EXACT_UFUNCS and not kwargs and all(map(_is_integer_operand, inputs)):
            op = ufunc if ufunc.nin == 2 else lambda left, _: ufunc(left)
            return _apply_exactly(
                op, self._broadcast_operand(inputs[0]), self._broadcast_operand(inputs[-1])
            )
        return ufunc(*map(_to_float_operand, inputs), **kwargs)

    def __neg__(self) -> Any:
        return 0 - self

    def __pos__(self) -> BigIntArray:
        return self.copy()

    def __abs__(self) -> BigIntArray:
        return type(self)(abs(self.numbers.astype(object)), self.gaps.copy())

    def __divmod__(self, other: Any) -> tuple[Any, Any]:
        return self // other, self % other

    __add__ = __radd__ = _make_arithmetic_method(operator.add)
    __mul__ = __rmul__ = _make_arithmetic_method(operator.mul)
    __and__ = __rand__ = _make_arithmetic_method(operator.and_)
    __or__ = __ror__ = _make_arithmetic_method(operator.or_)
    __xor__ = __rxor__ = _make_arithmetic_method(operator.xor)
    __sub__ = _make_arithmetic_method(operator.sub)
    __rsub__ = _make_arithmetic_method(operator.sub, reflected=True)
    __truediv__ = _make_arithmetic_method(operator.truediv)
    __rtruediv__ = _make_arithmetic_method(operator.truediv, reflected=True)
    __floordiv__ = _make_arithmetic_method(operator.floordiv)
    __rfloordiv__ = _make_arithmetic_method(operator.floordiv, reflected=True)
    __mod__ = _make_arithmetic_method(operator.mod)
    __rmod__ = _make_arithmetic_method(operator.mod, reflected=True)
    __pow__ = _make_arithmetic_method(operator.pow)
    __rpow__ = _make_arithmetic_method(operator.pow, reflected=True)
    __eq__ = _make_comparison_method(operator.eq)
    __ne__ = _make_comparison_method(operator.ne)
    __lt__ = _make_comparison_method(operator.lt)
    __le__ = _make_comparison_method(operator.le)
    __gt__ = _make_comparison_method(operator.gt)
    __ge__ = _make_comparison_method(operator.ge)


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
        codes = self.lookup(keys)
        return codes[codes >= 0], np.flatnonzero(codes >= 0)


getattr(import_module("pandas.core.reshape.merge"), "_factorizers", {})[_Value] = _Factorizer


def make_bigint_array(values: Any) -> BigIntArray:
    """A column from integers. None is a gap. Raises `TypeError` for other values."""
    return BigIntArray._from_sequence(values)  # noqa: SLF001 -- a class of this module
