"""Makes pandas DataFrames from columns, and plots them. Both libraries are optional."""

from __future__ import annotations

from array import array
from collections.abc import Collection, Iterable, Mapping, Sequence
from importlib import import_module
from typing import Any

from grail import browser
from grail.errors import InvalidInput, Unavailable

Columns = Mapping[str, Sequence[Any]]
"""The columns of a table by name: lists, `array.array`s or NumPy arrays of one length."""

PANEL = (8, 1.7)
"""The width and the height of a column's plot, in inches."""


def pandas() -> Any:
    """Import pandas. Raises `Unavailable` if it is not installed."""
    return library("pandas", "a DataFrame")


def library(name: str, needed_by: str) -> Any:
    """Import an optional package. Raises `Unavailable` if it is not installed."""
    browser.load(name, needed_by)
    try:
        return import_module(name)
    except ImportError as exc:
        raise Unavailable(
            f"{needed_by} needs the package {name}, which is not installed",
            hint=f"pip install {name}",
        ) from exc


def frame_of_columns(columns: Columns, *, labels: Collection[str] = ()) -> Any:
    """Convert columns to a DataFrame. None is a gap. Raises `Unavailable` without pandas.

    Integers get the type `BigInt`, whose sums and products are exact. The columns in `labels`
    identify rows, as a block's height does, and keep pandas' own types.
    """
    made = {name: _column(values, exact=name not in labels) for name, values in columns.items()}
    return pandas().DataFrame(made, copy=False)


def frame(head: Sequence[str], rows: Sequence[Sequence[Any]]) -> Any:
    """Convert rows to a DataFrame, as `frame_of_columns` does. Two columns may have one name."""
    made = frame_of_columns({str(at): [row[at] for row in rows] for at in range(len(head))})
    made.columns = list(head)
    return made


def frame_of(rows: Sequence[Mapping[str, Any]]) -> Any:
    """Convert rows that map column names to values to a DataFrame. A row may lack some names."""
    return frame_of_columns(columns_of(rows))


def columns_of(rows: Sequence[Mapping[str, Any]], missing: Any = None) -> dict[str, list[Any]]:
    """Convert rows to columns. A row that lacks a name gets `missing` there."""
    names = dict.fromkeys(name for row in rows for name in row)
    return {name: [row.get(name, missing) for row in rows] for name in names}


def _column(values: Any, *, exact: bool) -> Any:
    pd = pandas()
    from grail.display.big_integers import big_integers

    if isinstance(values, array):
        values = import_module("numpy").array(values)  # a copy: a view would lock the array's size
    if hasattr(values, "dtype") and values.dtype.kind != "O":
        return pd.Series(big_integers(values) if exact and values.dtype.kind in "iu" else values)
    kinds = set(map(type, values))
    known = kinds - {type(None)}
    if not known or not all(issubclass(kind, int) and kind is not bool for kind in known):
        return pd.Series(values, dtype=None if kinds else object)
    if exact:
        return pd.Series(big_integers(values))
    return pd.Series(values, dtype="int64" if kinds == known else "Int64")


def plot(table: Any, names: Iterable[str], *, x: str | None = None, **style: Any) -> Any:
    """Plot columns of a DataFrame, each in a panel of its own, and return matplotlib's axes.

    The column `x` gives the horizontal axis; without it, the frame's index does. `style` goes to
    `DataFrame.plot`. Raises `InvalidInput` for a column that has no numbers, and `Unavailable`
    without matplotlib.
    """
    library("matplotlib", "a plot")
    names, usable = list(names), numeric_columns(table)
    wrong = [name for name in [*names, *[x] * (x is not None)] if name not in usable]
    if wrong or not names:
        raise InvalidInput(
            f"got {repr(wrong[0]) if wrong else 'no column'} to plot, expected a column of numbers",
            hint=f"choose from: {', '.join(usable)}" if usable else "the table has no such column",
        )
    drawn = table[names].astype(float)
    if x is not None:
        drawn.index = table[x].astype(float)
    usual: dict[str, Any] = {"subplots": True, "grid": True}
    if style.get("subplots", True):
        titles = [name.replace("$", r"\$") for name in names]  # two $ would start a formula
        usual |= {"title": titles, "legend": False}
    if "ax" not in style:
        usual["figsize"] = (PANEL[0], PANEL[1] * (len(names) if "title" in usual else 1) + 1)
    return drawn.plot(**usual | style)


def numeric_columns(table: Any) -> list[str]:
    """The names of a DataFrame's columns that have numbers or bools."""
    return [name for name, dtype in table.dtypes.items() if dtype.kind in "iufb"]
