"""Makes the HTML of results and errors: elements, tables and the style sheet.

Names, memos and errors may come from the chain or from an app's author, and must not be interpreted
as HTML (threat D5). So every string is escaped, unless the function `tag` made it. Results use the
text colour of their page, so that they are legible in every theme.

- `card`: the parts of a result's card in a notebook.
- `long_tables`: which rows of a long table are shown.
- `styles`: selects the files of `css/` that an output needs.
"""

from __future__ import annotations

from collections.abc import Sequence
from enum import Enum
from typing import TypeGuard

from grail.markup.long_tables import FIRST_ROWS
from grail.markup.styles import build_style_sheet, read_embedded_rules


class Id(str):
    """A txid or an outpoint. A notebook may shorten it, but a click selects the whole id.

    Addresses and ids of apps are never shortened, since a different address or app could begin with
    the same characters.
    """

    __slots__ = ()


class Html(str):
    """Markup that `tag` has made. Any other string is escaped before it becomes part of a page."""

    __slots__ = ()


class NumberText(str):
    """A formatted number, such as 1.50. Tables align it like an integer."""

    __slots__ = ()


class NumberHtml(Html, NumberText):
    """A number with markup, such as an amount with its unit."""

    __slots__ = ()


Cell = str | int | None

SHORT = 12
"""A text of up to this many characters is never wrapped in a notebook's table."""

LONGEST = 70
"""Maximum width of each column except the last, in characters. An outpoint fits."""

STYLE = Html(f"<style>{read_embedded_rules()}</style>")
"""The style sheet of a page that embeds results without their frame, as the web UI does."""

CUT = (
    "display:inline-block;max-width:100px;overflow:hidden;text-overflow:ellipsis;"
    "white-space:nowrap;vertical-align:bottom"
)
"""The inline style that shortens an id, also where the style sheet is missing."""


_BIDI_CONTROLS = (0x061C, 0x200E, 0x200F, *range(0x202A, 0x202F), *range(0x2066, 0x206A))
_BIDI_ESCAPES = {code: f"\\u{code:04x}" for code in _BIDI_CONTROLS}
"""Invisible characters that can reverse the text after them, such as an amount after a key."""

VOID = frozenset({"base", "br", "input", "link", "meta"})
"""HTML elements that have no content and no end tag."""


def tag(name: str, /, *inside: str, **attributes: str | float) -> Html:
    """Make an HTML or SVG element. Strings inside it are escaped, unless they are `Html`.

    A trailing underscore in an attribute's name is removed, and other underscores become hyphens:
    `class_`, `stroke_width`.
    """
    attribute_text = "".join(
        f' {key.rstrip("_").replace("_", "-")}="{_escape_html(str(value))}"'
        for key, value in attributes.items()
    )
    end_tag = "" if name in VOID else f"</{name}>"
    return Html(f"<{name}{attribute_text}>{''.join(map(markup, inside))}{end_tag}")


def _escape_html(text: str) -> str:
    # imported here, since this module loads a large table, and few programs show HTML
    from html import escape

    # A lone surrogate, as in the name of a file that is not UTF-8, cannot be sent to a page.
    return escape(text.encode(errors="backslashreplace").decode())


def markup(text: str) -> Html:
    """Convert a string to HTML. An `Id` may be shown shortened, but a click selects all of it."""
    if isinstance(text, Html):
        return text
    if not isinstance(text, Id):
        return Html(_escape_html(text if text.isascii() else text.translate(_BIDI_ESCAPES)))
    # the index of an outpoint is never shortened
    identifier, colon, index = str(text).partition(":")
    return tag("code", tag("span", identifier, style=CUT), colon + index, title=text, class_="id")


def join(*parts: str, separator: str = "") -> Html:
    """Join the parts that are not empty. Strings are escaped, unless they are `Html`."""
    return Html(markup(separator).join(markup(part) for part in parts if part))


def page(*parts: Html) -> str:
    """The HTML of one result: a card with these parts, and the style rules that they use.

    Two classes keep MathJax 3 and 2 from reading a text such as "$5 to $9" as a formula.
    """
    body = join(*parts)
    root_class, rules = build_style_sheet(body)
    style = tag("style", Html(rules))
    html = tag("div", style, body, class_=f"{root_class} mathjax_ignore tex2jax_ignore")
    return str(html)  # marimo shows a subclass of `str` as `{}`


def is_enum_member(value: object) -> TypeGuard[Enum]:
    """Whether a value is a real member of an enum, and not an owner's name that imitates one."""
    return isinstance(value, Enum) and bool(type(value).__members__)


def format_cell_text(cell: Cell | Enum) -> str:
    """The text of a cell. Integers have thousands separators, and None is empty."""
    if cell is None:
        return ""
    if is_enum_member(cell):
        return cell.name or str(cell.value)
    if isinstance(cell, int) and not isinstance(cell, bool):
        return f"{cell:,}"
    return cell if isinstance(cell, str) else str(cell)


def is_numeric(rows: Sequence[Sequence[Cell]], column: int) -> bool:
    """Whether a column has only numbers and empty cells. Tables align it to the right."""
    return all(isinstance(row[column], int | NumberText) or row[column] is None for row in rows)


def render_html_table(
    head: Sequence[str], rows: Sequence[Sequence[Cell]], gap: str = "", **attributes: str
) -> Html:
    """Format a table as HTML. If the rows are a long table's ends, `gap` stands between them."""
    numeric_columns = [bool(rows) and is_numeric(rows, i) for i in range(len(head))]

    def render_row(tag_name: str, cells: Sequence[Cell]) -> Html:
        texts = map(format_cell_text, cells)
        return tag(
            "tr",
            *(_render_cell(tag_name, *cell) for cell in zip(texts, numeric_columns, strict=True)),
        )

    body = [render_row("td", row) for row in rows]
    if gap:
        gap_cell = tag("td", tag("small", gap), colspan=len(head), class_="gap")
        body.insert(FIRST_ROWS, tag("tr", gap_cell))
    return tag(
        "table",
        *([tag("thead", render_row("th", head))] if any(head) else []),
        tag("tbody", *body),
        **attributes,
    )


def _render_cell(tag_name: str, text: str, is_number: bool) -> Html:
    """A cell of an HTML table. Text with very long words may be wrapped at any character."""
    if is_number:
        return tag(tag_name, text, class_="number")
    if isinstance(text, Id | Html) or len(text) <= SHORT:
        return tag(tag_name, text)
    if any(len(word) > LONGEST // 2 for word in text.split()):
        return tag(tag_name, text, class_="long")
    return tag(tag_name, text, class_="text") if " " in text else tag(tag_name, text)
