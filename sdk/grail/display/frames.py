"""Makes pandas DataFrames from columns, and plots them. Both libraries are optional."""

from __future__ import annotations

from array import array
from collections.abc import Collection, Iterable, Mapping, Sequence
from importlib import import_module
from itertools import cycle, islice
from typing import Any

from grail import browser
from grail.display.palette import SERIES_COLOURS, style_axes
from grail.errors import InvalidInput, Unavailable

Columns = Mapping[str, Sequence[Any]]
"""The columns of a table by name: lists, `array.array`s or NumPy arrays of one length."""

PANEL = (8, 1.7)
"""The width and the height of a column's plot, in inches."""


def import_pandas() -> Any:
    """Import pandas. Raises `Unavailable` if it is not installed."""
    return import_optional("pandas", "a DataFrame")


def import_optional(name: str, needed_by: str) -> Any:
    """Import an optional package. Raises `Unavailable` if it is not installed."""
    browser.load_package(name, needed_by)
    try:
        return import_module(name)
    except ImportError as exc:
        raise Unavailable(
            f"{needed_by} needs the package {name}, which is not installed",
            hint=f"pip install {name}",
        ) from exc


def columns_to_frame(columns: Columns, *, labels: Collection[str] = ()) -> Any:
    """Convert columns to a DataFrame. None is a gap. Raises `Unavailable` without pandas.

    Integers get the type `BigInt`, whose sums and products are exact. The columns in `labels`
    identify rows, as a block's height does, and keep pandas' own types.
    """
    series = {
        name: _make_series(values, exact=name not in labels) for name, values in columns.items()
    }
    return import_pandas().DataFrame(series, copy=False)


def make_frame(
    head: Sequence[str], rows: Sequence[Sequence[Any]], extra: Columns | None = None
) -> Any:
    """Convert rows to a DataFrame, as `columns_to_frame` does. Two columns may have one name.

    The columns in `extra` are appended.
    """
    data_frame = columns_to_frame(
        {str(index): [row[index] for row in rows] for index in range(len(head))}
    )
    data_frame.columns = list(head)
    if extra:
        return import_pandas().concat([data_frame, columns_to_frame(extra)], axis="columns")
    return data_frame


def frame_of(rows: Sequence[Mapping[str, Any]]) -> Any:
    """Convert rows that map column names to values to a DataFrame. A row may lack some names."""
    return columns_to_frame(rows_to_columns(rows))


def rows_to_columns(rows: Sequence[Mapping[str, Any]], missing: Any = None) -> dict[str, list[Any]]:
    """Convert rows to columns. A row that lacks a name gets `missing` there."""
    names = dict.fromkeys(name for row in rows for name in row)
    return {name: [row.get(name, missing) for row in rows] for name in names}


def _make_series(values: Any, *, exact: bool) -> Any:
    pd = import_pandas()
    from grail.display.big_integers import make_bigint_array

    if isinstance(values, array):
        values = import_module("numpy").array(values)  # a copy: a view would lock the array's size
    if hasattr(values, "dtype") and values.dtype.kind != "O":
        return pd.Series(
            make_bigint_array(values) if exact and values.dtype.kind in "iu" else values
        )
    kinds = set(map(type, values))
    value_kinds = kinds - {type(None)}
    if not value_kinds or not all(
        issubclass(kind, int) and kind is not bool for kind in value_kinds
    ):
        return pd.Series(values, dtype=None if kinds else object)
    if exact:
        return pd.Series(make_bigint_array(values))
    return pd.Series(values, dtype="int64" if kinds == value_kinds else "Int64")


def plot_columns(table: Any, names: Iterable[str], *, x: str | None = None, **style: Any) -> Any:
    """Plot columns of a DataFrame, each in a panel of its own, and return matplotlib's axes.

    The column `x` gives the horizontal axis; without it, the frame's index does. `style` goes to
    `DataFrame.plot`. Raises `InvalidInput` for a column that has no numbers, and `Unavailable`
    without matplotlib.
    """
    matplotlib = import_optional("matplotlib", "a plot")
    names = list(names)
    numeric_names = list_numeric_columns(table)
    invalid_names = [name for name in [*names, *[x] * (x is not None)] if name not in numeric_names]
    if invalid_names or not names:
        raise InvalidInput(
            f"got {repr(invalid_names[0]) if invalid_names else 'no column'} to plot, "
            "expected a column of numbers",
            hint=f"choose from: {', '.join(numeric_names)}"
            if numeric_names
            else "the table has no such column",
        )
    data = table[names].astype(float)
    if x is not None:
        data.index = table[x].astype(float)
    defaults: dict[str, Any] = {"subplots": True, "grid": True}
    if style.get("subplots", True):
        titles = [name.replace("$", r"\$") for name in names]  # two $ would start a formula
        defaults |= {"title": titles, "legend": False}
    if "ax" not in style:
        defaults["figsize"] = (PANEL[0], PANEL[1] * (len(names) if "title" in defaults else 1) + 1)
    backend = style.get("backend") or import_optional("pandas", "a plot").options.plotting.backend
    # The user's own backend, axes, colours and matplotlib style take precedence over our palette.
    uses_palette = (
        backend == "matplotlib"
        and not style.keys() & {"ax", "c", "cmap", "color", "colormap", "colors", "style"}
        and style.get("kind", "line") in ("line", "area", "bar", "barh")
        and matplotlib.rcParams["axes.prop_cycle"] == matplotlib.rcParamsDefault["axes.prop_cycle"]
    )
    if uses_palette:
        defaults["color"] = list(islice(cycle(SERIES_COLOURS), len(names)))
    axes = data.plot(**defaults | style)
    if uses_palette:
        for panel in getattr(axes, "flat", [axes]):
            style_axes(panel)
    if "ax" not in style and "title" in defaults and len(names) > 1:
        axes.flat[0].figure.subplots_adjust(hspace=0.4)  # room for each panel's title
    return axes


def list_numeric_columns(table: Any) -> list[str]:
    """The names of a DataFrame's columns that have numbers or bools."""
    return [name for name, dtype in table.dtypes.items() if dtype.kind in "iufb"]
