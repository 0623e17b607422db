"""Frames compute exactly, answer as pandas' own integers do where those are right, and plot."""

from __future__ import annotations

import io
import json
import operator
import pickle
from array import array

import matplotlib as mpl
import msgspec
import numpy as np
import pandas as pd
import pytest
import yaml
from harness.sample_size import sample_size
from hypothesis import given, settings
from hypothesis import strategies as st

from grail.display.frames import columns_to_frame, plot_columns
from grail.errors import InvalidInput

SMALL = {"x": [0, 7, 3, 7, 120], "y": [0, 2, -9, 4, 5], "who": ["a", "b", "a", "b", "b"]}
NUMBERS = st.integers(-9, 9) | st.integers(-(2**63), 2**64) | st.integers(0, 2**128)
OPERATORS = [
    getattr(operator, name) for name in ("add", "sub", "mul", "floordiv", "mod", "lt", "eq")
]


@pytest.fixture
def pyplot():
    mpl.use("agg")
    import matplotlib.pyplot as plt

    yield plt
    plt.close("all")


def listed(column):
    return [None if value is pd.NA else value for value in column]


@settings(max_examples=sample_size(60), derandomize=True, deadline=None)
@given(st.lists(st.tuples(NUMBERS, NUMBERS | st.none(), st.booleans()), max_size=5), NUMBERS)
def test_columns_compute_as_python_does(rows, number) -> None:
    xs, ys, groups = map(list, zip((1, 2, True), *rows, strict=True))
    table = columns_to_frame({"x": xs, "y": ys, "group": groups})

    def python(op, a, b):
        undefined = b is None or (b == 0 and op in {operator.floordiv, operator.mod})
        return None if undefined else op(a, b)

    for op in OPERATORS:
        assert listed(op(table.x, table.y)) == [*map(python, [op] * len(xs), xs, ys)]
        assert listed(op(number, table.y)) == [python(op, number, y) for y in ys]
    known = [y for y in ys if y is not None]
    assert (table.y.sum(), table.y.max(), table.x.cumsum().iloc[-1]) == (
        sum(known),
        max(known),
        sum(xs),
    )
    assert listed(table.x.diff())[1:] == [*map(operator.sub, xs[1:], xs)]
    assert listed(table.x.sort_values()) == sorted(xs)
    chosen, grouped = [x for x, g in zip(xs, groups, strict=True) if g], table.groupby("group").x
    assert (grouped.sum()[True], grouped.last()[True]) == (sum(chosen), chosen[-1])


def assigned(table):
    table.loc[table.x > 5, "y"] = 1
    return table


USUAL = """
f.y / f.x; f.x * 0.5; 1 / f.x; f.x ** 2; f.x ** 0.5; -f.y; f.y.abs(); f.x & 1; f[["x", "y"]] * 2
np.log(f.x + 1); np.sqrt(f.x); np.maximum(f.x, f.y); np.square(f.y); np.where(f.x > 3, f.x, 0)
np.arange(5) * f.x; np.mean(f.x); np.sum(f.x); np.cumsum(f.x); f.x.to_numpy(); f.x.values.tolist()
f.describe(); f.x.std(); f.x.median(); f.x.quantile(0.3); f.x.idxmax(); f.x.any(); f.x.mode()
f[["x", "y"]].sum(); f[["x", "y"]].sum(axis=1); f[["x", "y"]].mean(); f[["x", "y"]].max(axis=1)
f.corr(numeric_only=True); f.x.rolling(2).mean(); f.x.ewm(span=2).mean(); f.x.pct_change()
f.x.diff(); f[["x", "y"]].diff(); f.x.shift().fillna(0); f.x.shift().bfill(); f.x.cummax()
f.x.where(f.x != 3).interpolate(); f.x.clip(1, 9); f.x.round(-1); f.round(2); f.x.replace(7, 1)
f.query("x > 3 and y < 5"); f.eval("x * y"); f[f.x.between(1, 7)]; f[f.x.isin([7])]; f.iloc[-1]
f.sort_values(["x", "y"]); f.nlargest(2, "x"); f.x.rank(); f.x.value_counts(); f.x.nunique()
f.drop_duplicates("x"); f.x.map(lambda n: n / 2); f.apply(lambda row: row.x + row.y, axis=1)
f.groupby("who").sum(); f.groupby("who").mean(); f.groupby("who").last(); f.groupby("x").y.min()
f.groupby("who").x.cumsum(); f.groupby("who").x.prod(); f.groupby("who").x.agg(["std", "count"])
f.groupby("who").x.agg(lambda s: s.mean()); f.groupby("who").x.transform("max")
f.groupby("who").x.idxmax(); f.groupby("who").x.quantile(0.5); f.groupby("who").describe()
f.groupby("who").x.diff(); f.pivot_table("x", "who", aggfunc="sum"); f.set_index("y").x.loc[4]
pd.concat([f, f]); f.merge(f, on="x"); f.melt("who"); f.T; pd.cut(f.x, 2).cat.codes; assigned(f)
f.x.astype(float); f.x.astype(int); f.x.astype("Int64"); f.x.astype(str); f.select_dtypes("number")
f.to_csv(); f.to_json(); f.to_string().split(); f.to_html(); f.to_dict("records"); [*f.itertuples()]
pickle.loads(pickle.dumps(f)); f.x.is_monotonic_increasing; f.x.dot(f.y); f.info(buf=io.StringIO())
f.x.values.sum(); f.x.values.mean(); f.x.values.std(); f.x.values.max(); f.x.values.cumsum().tolist()
f.x.values.reshape(-1, 1); f.x.values[:, None]; f.x.values[None, :]; f.x.values.flatten()
np.sum(f.x.values); np.max(f.x.values); np.add.reduce(f.x.values); np.std(f.x.values); f.x.values.argmax()
f.select_dtypes("integer"); f.select_dtypes(int); f.select_dtypes("int64"); f.select_dtypes(exclude=np.integer)
f.x.max().item(); f.x.sum().astype(float); (f.x[1] / f.y[2]).round(1); (100 * f.x[1] / f.y[2] - 1).round(2)
(f.x[1] - f.y[2]).item(); f.x.mean().round(1); f.at[1, "x"].item(); f"{f.x.max():,} {f.x[1]}"
np.log(f[["x", "y"]][3:].to_numpy()).astype(float)
f.merge(K, on="x"); K.merge(f, on="x"); f.merge(K, on="x", how="left"); f.merge(K, on="x", how="outer")
f.merge(K, on="x", how="right"); f.merge(K, on="x", sort=True); f.join(K.set_index("x"), on="x")
f.merge(K.astype({"x": "Int64"}), on="x"); f.merge(K.astype({"x": "int32"}), on="x"); f.x.map(K.set_index("x").kind)
f.merge(K.assign(who="b"), on=["x", "who"])
"""


def plain(result):
    """A result without its types. A gap is None."""
    if isinstance(result, pd.DataFrame):
        return [(name, plain(column)) for name, column in result.items()]
    if isinstance(result, pd.Series):
        return [*zip(result.index, map(plain, result), strict=True)]
    if isinstance(result, np.ndarray):
        return result.tolist()
    return None if pd.isna(result) is True else result


@pytest.mark.parametrize("largest", [120, 2 * 10**9])
def test_usual_work_gives_what_pandas_own_integers_give(largest) -> None:
    columns = {**SMALL, "x": [*SMALL["x"][:-1], largest]}
    names = {"np": np, "pd": pd, "io": io, "pickle": pickle, "assigned": assigned}
    names["K"] = pd.DataFrame({"x": [7, 0, 5], "kind": ["seven", "none", "five"]})
    wrong = []
    for code in USUAL.strip().replace("\n", "; ").split("; "):
        expected = plain(eval(code, {**names, "f": pd.DataFrame(columns)}))
        try:
            got = plain(eval(code, {**names, "f": columns_to_frame(columns)}))
        except Exception as exc:  # noqa: BLE001 -- all failures are listed
            got = exc
        if got != expected:
            wrong.append(f"{code}: {got!r}")
    assert not wrong, "\n".join(wrong)


def test_no_other_operand_makes_a_product_wrap() -> None:
    big = 2**62
    columns = {
        "x": array("q", [big]),
        "u": array("Q", [2**63]),
        "at": [big],
        "y": [big],
    }
    table = columns_to_frame(columns, labels=["at"])
    others = (table["at"], table["at"].astype("Int64"), np.array([big]), np.int64(big), table.y)
    for other in others:
        assert (table.x * other)[0] == (other * table.x)[0] == big * big
    assert table.x.iloc[0] * table.u.iloc[0] == table[["x", "u"]].prod(axis=1)[0] == 2**125
    assert table.x.dot(table.x) == table.eval("x * x")[0] == big * big
    with pytest.raises(OverflowError):
        (table.x * 4).astype(int)
    with pytest.raises(TypeError):
        table.loc[0, "x"] = 0.5


def test_a_parquet_file_names_a_type_that_pandas_knows() -> None:
    stored = str(columns_to_frame(SMALL).x.dtype)  # pyarrow writes this text
    assert pd.api.types.pandas_dtype(stored) == pd.Int64Dtype()


def test_a_merge_tells_large_keys_apart_and_joins_gaps() -> None:
    table = columns_to_frame({"x": [2**70, 2**62 + 1, None, 2**62]})
    other = pd.DataFrame({"x": pd.array([None, 2**62], "Int64"), "kind": ["gap", "even"]})
    assert [*table.merge(other, on="x", how="left").kind.fillna("")] == ["", "", "gap", "even"]
    assert [*other[1:].astype({"x": int}).merge(table, on="x").x] == [2**62]


def test_a_value_of_a_column_is_exact_and_plain_data() -> None:
    column = columns_to_frame({"x": [2**62, 3]}).x
    largest, half = column.max(), column[1] / 2
    assert (largest * largest, column.values.prod(), repr(half)) == (2**124, 3 * 2**62, "1.5")  # noqa: PD011
    assert json.loads(json.dumps([largest, half])) == [2**62, 1.5]
    assert yaml.safe_load(yaml.safe_dump([largest, half])) == [2**62, 1.5]
    assert msgspec.json.decode(msgspec.json.encode([largest, half])) == [2**62, 1.5]
    assert [*map(type, pickle.loads(pickle.dumps([largest, half])))] == [int, float]


@pytest.mark.parametrize("largest", [5, 2**63, 10**38 - 1, 10**38, 10**76 - 1])
@pytest.mark.parametrize("gap", [[], [None]])
def test_a_parquet_file_keeps_the_exact_values(largest: int, gap: list[None]) -> None:
    values = [largest, -largest, 0, *gap]
    loaded = pd.read_parquet(io.BytesIO(columns_to_frame({"x": values}).to_parquet()))
    assert [None if pd.isna(each) else int(each) for each in loaded.x] == values


def test_a_number_that_parquet_cannot_hold_is_refused_with_a_way_out() -> None:
    with pytest.raises(OverflowError, match="astype"):
        columns_to_frame({"x": [10**76]}).to_parquet()


def test_numbers_of_128_bits_can_be_plotted(pyplot) -> None:
    table = columns_to_frame({"sum": [0, 2**100, None], "$a_$": [1, 2, 3], "who": [*"abc"]})
    assert table.plot(y="sum").lines[0].get_ydata()[1] == 2.0**100
    assert pyplot.plot(table["sum"].dropna())[0].get_xydata()[1, 1] == 2.0**100
    assert pyplot.plot(table["sum"].diff())[0].get_xydata()[1, 1] == 2.0**100
    table.plot.scatter("$a_$", "sum")
    table["sum"].plot.bar()
    first, second = plot_columns(table, ["sum", "$a_$"])
    assert (first.get_title(), list(second.lines[0].get_ydata())) == ("sum", [1, 2, 3])
    first.figure.canvas.draw()
    for names in (["who"], ["summ"], []):
        with pytest.raises(InvalidInput) as caught:
            plot_columns(table, names)
        assert "sum" in caught.value.hint


WITH_A_NUMBER = """
f.eval("x / @n"); f.eval("x * @n"); f.query("x > @n / 2").x; f.eval("x * @third"); f.assign(c=n).c
np.array([0.5]) * n; pd.Series([0.5]) + n; np.maximum(f.x, n); np.mean(np.array([n, n + 1], object))
pd.to_numeric(f.x * n, downcast="integer")
"""


@pytest.mark.parametrize("value", [7, -7, 2**60 + 1, 2**70 + 1])
def test_a_frames_number_computes_as_an_int_does(value):
    f = columns_to_frame({"x": [value, 3]})
    for text in WITH_A_NUMBER.strip().replace("\n", "; ").split("; "):
        own, plain = (
            pd.Series(eval(text, {"np": np, "pd": pd, "f": f, "n": n, "third": n / 3}))
            for n in (f.x[0], value)
        )
        assert (own.tolist(), own.dtype) == (plain.tolist(), plain.dtype), text


@pytest.mark.parametrize("make", [np.array, pd.Series])
@pytest.mark.parametrize(("dtype", "first"), [("uint64", 2**60 + 1), ("int8", 100)])
def test_a_frames_number_neither_rounds_nor_wraps_an_array(make, dtype, first):
    number, column = columns_to_frame({"x": [100]}).x[0], make([first], dtype=dtype)
    assert (column + number).tolist() == (number + column).tolist() == [first + 100]
    assert (column * number).tolist() == pytest.approx([first * 100])
    assert (number - column).tolist() == pytest.approx([100 - first])
