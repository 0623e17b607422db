"""Shows results as text tables in a terminal, and as HTML tables or pictures in a notebook.

Names, memos and errors may come from the chain or from an app's author, and must not be interpreted
as HTML (threat D5). So every string is escaped, unless the function `tag` made it. Results use the
text colour of their page, so that they are legible in every theme.
"""

from __future__ import annotations

from collections.abc import Callable, Generator, Iterable, Mapping, Sequence
from textwrap import wrap
from typing import Any, Self, TypeVar

from grail.errors import Unavailable

T = TypeVar("T")


class Id(str):
    """A txid or an outpoint. A notebook may shorten it, but a click selects the whole id.

    Addresses and ids of apps are never shortened, since a different address or app could begin with
    the same characters.
    """

    __slots__ = ()


class Html(str):
    """Markup that `tag` has made. Any other string is escaped before it becomes part of a page."""

    __slots__ = ()


Cell = str | int | None

SHORT = 12
"""A text of up to this many characters is never wrapped in a notebook's table."""

LONGEST = 70
"""Maximum width of each column except the last, in characters. An outpoint fits."""

LINE = 80
"""Maximum number of characters in a line of a terminal."""

LEAST_WORDS = 30
"""Minimum width of a column in which sentences are wrapped."""

WIDE = 6
"""Tables with at least this many columns have narrower margins in a notebook."""

STYLE = Html(
    "<style>"
    ".grail{--blue:#3987cf;--orange:#c8741f;--green:#2f8f57;--red:#d0504c;--grey:#7d828b;"
    "--line:#8887;max-width:800px;overflow-x:auto;color:inherit;font:13px/1.5 system-ui,sans-serif}"
    ".grail table{border-collapse:collapse;margin:4px 0;font:inherit}"
    ".grail p{margin:4px 0;font-weight:600;overflow-wrap:anywhere}"
    ".grail .more{white-space:pre-line}"
    # override the notebook's own styles for tables and code
    ".grail tr,.grail code{padding:0;background:none!important;color:inherit}"
    ".grail th,.grail td{padding:3px 20px 3px 0;border:0;border-bottom:1px solid var(--line);"
    "text-align:left!important;vertical-align:top;white-space:normal;line-height:1.5}"
    # keep names and ages on one line, since two lines look like two values
    ".grail td{white-space:nowrap}"
    ".grail .text,.grail .long{white-space:normal}"
    ".grail .wide{font-size:12px}"
    ".grail .wide th,.grail .wide td{padding-right:8px}"
    ".grail .long{overflow-wrap:anywhere}"
    ".grail .number{text-align:right!important;white-space:nowrap;"
    "font-variant-numeric:tabular-nums}"
    ".grail code{padding:0!important;border:0;white-space:nowrap;user-select:all;"
    "font:12px/1.6 ui-monospace,monospace}"
    ".grail .facts tbody{display:flex;flex-wrap:wrap}"
    ".grail .facts td{border:0}"
    ".grail .facts td:first-child{padding-right:8px;opacity:.75}"
    ".grail .flow{width:100%;table-layout:fixed;margin:0}"
    ".grail .flow td{border:0;padding:0;vertical-align:middle}"
    ".grail .flow .bands{width:28%}"
    # the picture next to the coins needs this line height, and lines that are not wrapped
    ".grail .coin{padding:5px 10px;line-height:18px;overflow:hidden;white-space:nowrap}"
    ".grail .coin div{overflow:hidden;text-overflow:ellipsis;font-variant-numeric:tabular-nums}"
    ".grail .coin .address{display:block;width:20ch;white-space:normal;word-break:break-all;"
    "font:12px/18px ui-monospace,monospace}"
    ".grail .in{text-align:right!important}"
    ".grail .in .address{margin-left:auto;text-align:left}"
    ".grail .flow svg{width:100%}"
    ".grail .own{--look:var(--blue)}"
    ".grail .kept{--look:var(--green)}"
    ".grail .fee{--look:var(--grey)}"
    "@media(max-width:500px){.grail .coin{padding:5px;font-size:11px}.grail .flow .bands{width:16%}"
    ".grail td.text,.grail .wide td{white-space:normal}}"
    ".grail .bands svg *{fill:var(--look);opacity:.7}"
    ".grail .bands .tx{fill:none;stroke:var(--grey);opacity:1;vector-effect:non-scaling-stroke}"
    ".grail .drawn{margin:8px 0}"
    ".grail .bad{color:var(--red)}"
    ".grail .quorum *{display:inline-block;margin:1px 0;padding:0 3px;"
    "border:1px solid var(--green);border-radius:3px;font:11px/15px system-ui,sans-serif}"
    ".grail .bad .quorum *{border-color:var(--red)}"
    ".grail .quorum b{background:var(--green);color:#fff}"
    ".grail .gates{display:flex;flex-wrap:wrap;gap:4px;margin:8px 0;padding:0;list-style:none}"
    ".grail .gates li{margin:0;padding:1px 8px;border:1px solid var(--green);border-radius:10px}"
    ".grail .gates .refused{border-color:var(--red);background:var(--red);color:#fff;"
    "font-weight:600}"
    ".grail .lamps{margin:8px 0}"
    ".grail .lamps *{display:inline-block;margin:1px 0;padding:0 4px;border:1px solid var(--red);"
    "border-radius:3px;font:11px/15px system-ui,sans-serif}"
    ".grail .lamps b{background:var(--red);color:#fff}"
    ".grail .lamps i{border-color:var(--green)}"
    ".grail iframe{box-sizing:border-box;border:1px solid var(--line)}"
    ".grail [hidden]{display:block!important}"
    ".grail .unseen{display:none}"
    ".grail svg{display:block;max-width:100%}"
    ".grail svg[width]{height:auto}"
    "</style>"
)
"""The style sheet. Each result includes it, since the result may be the only one on its page. A
notebook that the user has not marked as trusted drops the style sheet, and shows plain tables."""

CUT = (
    "display:inline-block;max-width:100px;overflow:hidden;text-overflow:ellipsis;"
    "white-space:nowrap;vertical-align:bottom"
)
"""The inline style that shortens an id, also where the style sheet is missing."""


VOID = frozenset({"base", "br", "input", "link", "meta"})
"""HTML elements that have no content and no end tag."""


def tag(name: str, /, *inside: str, **attributes: str | float) -> Html:
    """Make an HTML or SVG element. Strings inside it are escaped, unless they are `Html`.

    A trailing underscore in an attribute's name is removed, and other underscores become hyphens:
    `class_`, `stroke_width`.
    """
    said = "".join(
        f' {key.rstrip("_").replace("_", "-")}="{_escaped(str(value))}"'
        for key, value in attributes.items()
    )
    end = "" if name in VOID else f"</{name}>"
    return Html(f"<{name}{said}>{''.join(map(markup, inside))}{end}")


def _escaped(text: str) -> str:
    # imported here, since this module loads a large table, and few programs show HTML
    from html import escape

    return escape(text)


def markup(text: str) -> Html:
    """Convert a text to HTML. An `Id` may be shown shortened, but a click selects all of it."""
    if isinstance(text, Html):
        return text
    if not isinstance(text, Id):
        return Html(_escaped(text))
    long, colon, index = str(text).partition(":")  # the index of an outpoint is never shortened
    return tag("code", tag("span", long, style=CUT), colon + index, title=text)


def picture(width: int, height: int, label: str, *parts: Html) -> Html:
    """An SVG picture. If the style sheet is missing, a note replaces the picture."""
    drawn = tag(
        "svg",
        *parts,
        xmlns="http://www.w3.org/2000/svg",
        viewBox=f"0 0 {width} {height}",
        width=width,
        role="img",
        aria_label=label,
        font_size=12,
    )
    unseen = tag("i", "a picture: trust this notebook, or run the cell, to see it", class_="unseen")
    return Html(unseen + tag("div", drawn, hidden="hidden"))


def page(*parts: Html) -> str:
    """The HTML of one result: the style sheet and these parts."""
    return tag("div", STYLE, *parts, class_="grail")


def unit(what: str) -> str:
    """The unit of an amount. Amounts of zkBTC are in sats."""
    return "sats of zkBTC" if what == "zkBTC" else what or "units"


def amount(number: int, what: str = "sats") -> str:
    """Format an amount, such as 50,000 sats, 50,000 sats of zkBTC, or 700 TOK.

    All amounts are integers. The unit of zkBTC is "sats of zkBTC", since "50,000 zkBTC" would look
    like 50,000 bitcoins.
    """
    return f"{number:,} {unit(what)}"


def text_of(cell: Cell) -> str:
    """The text of a cell. Integers have thousands separators, and None is empty."""
    if cell is None:
        return ""
    if isinstance(cell, int) and not isinstance(cell, bool):
        return f"{cell:,}"
    return cell if isinstance(cell, str) else str(cell)


def _numeric(rows: Sequence[Sequence[Cell]], column: int) -> bool:
    return all(isinstance(row[column], int) or row[column] is None for row in rows)


def text_table(head: Sequence[str], rows: Sequence[Sequence[Cell]]) -> str:
    """Format a table as text. Numbers are aligned to the right.

    Texts that are too long for a column, such as the id of an app without a name, are printed below
    the table. If the table is wider than a terminal, the ids of each row are printed below the row.
    """
    ids = [i for i, name in enumerate(head) if name and all(isinstance(r[i], Id) for r in rows)]
    kept = [i for i in range(len(head)) if i not in ids]
    top, blocks, notes = _laid_out(head, rows)
    if kept and ids and max(len(line) for block in blocks for line in block) > LINE:
        top, blocks, notes = _laid_out(
            [head[i] for i in kept], [[row[i] for i in kept] for row in rows]
        )
        for row, block in zip(rows, blocks, strict=True):
            block += [f"  {head[i]} {row[i]}" for i in ids]
    return "\n".join([*top, *(line for block in blocks for line in block), *notes])


def _laid_out(
    head: Sequence[str], rows: Sequence[Sequence[Cell]]
) -> tuple[list[str], list[list[str]], list[str]]:
    """The lines of a table's head, the lines of each row, and the long texts below the table."""
    notes: dict[str, str] = {}

    def fitted(text: str) -> str:
        return text if len(text) <= LONGEST else notes.setdefault(text, f"[{len(notes) + 1}]")

    def broken(text: str) -> list[str]:
        return wrap(text, room, break_long_words=False, break_on_hyphens=False) or [""]

    head = [fitted(name) for name in head]
    right = [bool(rows) and _numeric(rows, i) for i in range(len(head))]
    first = [[fitted(text_of(cell)) for cell in row[:-1]] for row in [head, *rows]]
    widths = [max(map(len, column)) for column in zip(*first, strict=True)]
    last = [[text_of(row[-1])] for row in [head, *rows]]
    room = LINE - sum(width + 2 for width in widths)
    if room >= LEAST_WORDS:
        last = [broken(text) for [text] in last]
    widths.append(max(len(line) for lines in last for line in lines))

    def placed(cells: Sequence[str]) -> str:
        parts = (
            cell.rjust(width) if aligned else cell.ljust(width)
            for cell, width, aligned in zip(cells, widths, right, strict=True)
        )
        return "  ".join(parts).rstrip()

    above, *blocks = [
        [
            placed([*(cells if at == 0 else [""] * len(cells)), line])
            for at, line in enumerate(lines)
        ]
        for cells, lines in zip(first, last, strict=True)
    ]
    top = [*above, placed(["-" * width for width in widths])] if any(head) else []
    return top, blocks, [f"{mark} {text}" for text, mark in notes.items()]


def html_table(head: Sequence[str], rows: Sequence[Sequence[Cell]], **attributes: str) -> Html:
    """Format a table as HTML."""
    right = [bool(rows) and _numeric(rows, i) for i in range(len(head))]

    def line(kind: str, cells: Sequence[Cell]) -> Html:
        texts = map(text_of, cells)
        return tag("tr", *(_cell(kind, *each) for each in zip(texts, right, strict=True)))

    return tag(
        "table",
        *([tag("thead", line("th", head))] if any(head) else []),
        tag("tbody", *(line("td", row) for row in rows)),
        **attributes,
    )


def _cell(kind: str, text: str, number: bool) -> Html:
    """A cell of an HTML table. Text with very long words may be wrapped at any character."""
    if number:
        return tag(kind, text, class_="number")
    if isinstance(text, Id | Html) or len(text) <= SHORT:
        return tag(kind, text)
    if any(len(word) > LONGEST // 2 for word in text.split()):
        return tag(kind, text, class_="long")
    return tag(kind, text, class_="text") if " " in text else tag(kind, text)


class Shown:
    """A result that shows itself as a table, or in a notebook also as a picture.

    `await result` returns the result itself, because people also write `await` before blocking
    calls in a notebook. An error there would come after the call has paid, and running the cell
    again would pay twice.
    """

    def __await__(self) -> Generator[None, None, Self]:
        yield from ()
        return self

    def _title(self) -> str:
        """The title of the result. Lines after the first one are notes."""
        raise NotImplementedError

    def _id(self) -> str:
        """An id to show after the title, such as a txid. Empty if a row shows it."""
        return ""

    def _head(self) -> Sequence[str]:
        """The titles of the columns. They are empty for a table of names and values."""
        return ("", "")

    def _rows(self) -> Sequence[Sequence[Cell]]:
        raise NotImplementedError

    def _picture(self) -> Html:
        """A picture for notebooks, shown above the table. It may be empty."""
        return Html("")

    def _told(self) -> Sequence[Sequence[Cell]]:
        """Rows that tell in words what the picture shows, for output such as a terminal's."""
        return ()

    def __str__(self) -> str:
        rows = [*self._rows(), *self._told()]
        table = text_table(self._head(), rows) if rows else ""
        return "\n".join(part for part in (self._title(), self._id(), table) if part)

    def __repr__(self) -> str:
        return str(self)

    def _repr_html_(self) -> str:
        return page(*self._parts())

    def _parts(self) -> list[Html]:
        """The title, the picture and the table as HTML."""
        picture, head, rows = self._picture(), self._head(), self._rows()
        if not picture:
            rows = [*rows, *self._told()]
        looks = {"class_": "facts"} if picture and not any(head) else {}
        if len(head) >= WIDE:
            looks = {"class_": "wide"}
        title, _, more = self._title().partition("\n")
        id_ = [" ", Id(self._id())] if self._id() else []
        below = [tag("div", more, class_="more")] if more else []
        table = [html_table(head, rows, **looks)] if rows else []
        return [tag("p", title, *id_), *below, picture, *table]


def inside(result: Shown, *, titled: bool = True) -> Html:
    """The HTML of a result without the style sheet, for a page that already has it."""
    return tag("div", *result._parts()[not titled :])  # noqa: SLF001 -- a class of this module


class Table(Shown):
    """A result whose rows are all of the same kind. It can be converted to a DataFrame."""

    def to_frame(self) -> Any:
        """The rows as a pandas DataFrame. Raises `Unavailable` if pandas is not installed."""
        return frame(self._head(), self._rows())


class Listed(Table, list[T]):
    """A list of results, shown as a table with one row for each result."""

    def __init__(
        self,
        title: str,
        head: Sequence[str],
        line: Callable[[T], Sequence[Cell]],
        found: Iterable[T],
    ) -> None:
        super().__init__(found)
        self._said = title, head, line

    def __reduce__(self) -> tuple[Any, ...]:
        """Pickle the list together with its rows, as they are shown now."""
        return _listed, (*self._said[:2], self._rows(), list(self))

    def _title(self) -> str:
        return self._said[0] if self else f"no {self._said[0]}"

    def _head(self) -> Sequence[str]:
        return self._said[1]

    def _rows(self) -> Sequence[Sequence[Cell]]:
        return [self._said[2](each) for each in self]


def _listed(
    title: str, head: Sequence[str], lines: Sequence[Sequence[Cell]], found: Sequence[T]
) -> Listed[T]:
    """Unpickle a list. It shows the rows that were pickled with it."""
    known = {id(each): line for each, line in zip(found, lines, strict=True)}
    return Listed(title, head, lambda each: known[id(each)], found)


def frame(head: Sequence[str], rows: Sequence[Sequence[Any]]) -> Any:
    """Convert rows to a pandas DataFrame. Raises `Unavailable` if pandas is not installed.

    If a column has gaps, pandas would convert its integers to floats, which are inexact from 2^53
    on. This function keeps them exact.
    """
    pd = pandas()

    def column(values: list[Any]) -> Any:
        kinds = {type(value) for value in values}
        if kinds == {int, type(None)}:
            small = all(abs(value) < 1 << 63 for value in values if value is not None)
            return pd.Series(values, dtype="Int64" if small else object)
        return pd.Series(values, dtype=None if values else object)

    made = pd.DataFrame({at: column([row[at] for row in rows]) for at in range(len(head))})
    made.columns = list(head)
    return made


def frame_of(rows: Sequence[Mapping[str, Any]]) -> Any:
    """Convert rows that map column names to values to a DataFrame. A row may lack some names."""
    head = list(dict.fromkeys(name for row in rows for name in row))
    return frame(head, [[row.get(name) for name in head] for row in rows])


def pandas() -> Any:
    """Import pandas. Raises `Unavailable` if it is not installed."""
    try:
        import pandas as pd  # type: ignore[import-untyped]  # it ships no types
    except ImportError as exc:
        raise Unavailable(
            "a DataFrame needs the package pandas, which is not installed",
            hint="pip install pandas",
        ) from exc
    return pd
