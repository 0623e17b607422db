"""Makes the HTML of results and errors: elements, tables and the style sheet.

Names, memos and errors may come from the chain or from an app's author, and must not be interpreted
as HTML (threat D5). So every string is escaped, unless the function `tag` made it. Results use the
text colour of their page, so that they are legible in every theme.
"""

from __future__ import annotations

from collections.abc import Sequence
from enum import Enum
from typing import TypeGuard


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


Cell = str | int | None

SHORT = 12
"""A text of up to this many characters is never wrapped in a notebook's table."""

LONGEST = 70
"""Maximum width of each column except the last, in characters. An outpoint fits."""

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
    ".grail .coin .address{font-size:8.5px}"
    ".grail td.text,.grail .wide td{white-space:normal}}"
    ".grail .bands path{fill:var(--look);opacity:.7}"
    ".grail .bands .tx{fill:none;stroke:var(--grey);opacity:1;vector-effect:non-scaling-stroke}"
    ".grail .drawn{margin:8px 0}"
    ".grail .sats{--look:#e08a1e}.grail .zkbtc{--look:#3987cf}.grail .token0{--look:#2fa36b}"
    ".grail .token1{--look:#a06be0}.grail .token2{--look:#dd5f9d}.grail .token3{--look:#21a9b3}"
    ".grail .token4{--look:#a3a028}.grail .token5{--look:#a8745a}"
    ".grail .transfers{width:100%;max-width:560px;table-layout:fixed;border-collapse:separate;"
    "border-spacing:0 6px;margin:0}"
    ".grail .transfers td{border:0;padding:2px 6px;vertical-align:middle;white-space:normal;"
    "text-align:center!important;overflow-wrap:anywhere;max-width:none}"
    ".grail .transfers .party{width:22%;padding:2px;border:1px solid var(--line);"
    "border-radius:6px;background:#8881;font-weight:600}"
    ".grail .transfers .address{font:10px/13px ui-monospace,monospace}"
    ".grail .transfers .nobody{border-style:dashed;background:none;font-weight:400}"
    ".grail .minor *{font-size:12px}.grail .minor b,.grail .minor .party{font-weight:400}"
    ".grail .arrow{position:relative;margin:2px 0}"
    ".grail .arrow svg{width:100%;background:var(--look);clip-path:polygon(0 4px,"
    "calc(100% - 12px) 4px,calc(100% - 12px) 0,100% 50%,calc(100% - 12px) 100%,"
    "calc(100% - 12px) calc(100% - 4px),0 calc(100% - 4px))}"
    ".grail .back svg{transform:scaleX(-1)}"
    ".grail .hop{padding:0 5px;border:1px solid;border-radius:9px;font-size:11px;font-style:normal}"
    ".grail .spoken{position:absolute;width:1px;height:1px;overflow:hidden;clip-path:inset(50%)}"
    ".grail details{margin:4px 0}.grail summary{display:list-item;cursor:pointer}"
    ".grail .key{font-size:12px}"
    ".grail .key i{display:inline-block;width:8px;height:8px;margin-left:8px;"
    "background:var(--look)}"
    ".grail .bad{color:var(--red)}"
    ".grail .proved{color:var(--green)}"
    ".grail .footnote{margin-top:16px}"
    ".grail .quorum{display:inline-block;margin-right:4px}"
    ".grail .quorum *{display:inline-block;margin:1px 0;padding:0 3px;"
    "border:1px solid var(--green);border-radius:3px;font:11px/15px system-ui,sans-serif}"
    ".grail .bad .quorum *{border-color:var(--red)}"
    ".grail .quorum b{background:var(--green);color:#fff}"
    ".grail .gates{display:flex;flex-wrap:wrap;gap:4px;margin:8px 0;padding:0!important;"
    "list-style:none}"
    ".grail .gates li{margin:0;padding:1px 8px;border:1px solid var(--green);border-radius:10px}"
    ".grail .gates .refused{border-color:var(--red);background:var(--red);color:#fff;"
    "font-weight:600}"
    ".grail .gates .refused::after{content:'? No.'}"
    ".grail .lamps{margin:8px 0}"
    ".grail .lamps *{display:inline-block;margin:1px 0;padding:0 4px;border:1px solid var(--red);"
    "border-radius:3px;font:11px/15px system-ui,sans-serif}"
    ".grail .lamps b{background:var(--red);color:#fff}"
    ".grail .lamps i{border-color:var(--green)}"
    ".grail iframe{box-sizing:border-box;border:1px solid var(--line)}"
    # the page in the frame takes its theme from the frame's colour scheme
    "[data-jp-theme-light=true] .grail iframe{color-scheme:light}"
    "[data-jp-theme-light=false] .grail iframe{color-scheme:dark}"
    ".grail [hidden]{display:block!important}"
    # marimo hides it in Tailwind's layer `base`, whose important rules beat those without a layer
    "@layer base{.grail [hidden]{display:block!important}}"
    ".grail .unseen{display:none}"
    ".grail svg{display:block;max-width:100%}"
    ".grail svg[width]{height:auto}"
    # in a narrow notebook a chart scrolls, since its text would become too small
    "div.grail [hidden]{overflow-x:auto}div.grail [hidden] svg{min-width:480px}"
    "</style>"
)
"""The style sheet. Each result includes it, since the result may be the only one on its page. A
notebook that the user has not marked as trusted drops the style sheet, and shows plain tables."""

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
    return tag("code", tag("span", identifier, style=CUT), colon + index, title=text)


def page(*parts: Html) -> str:
    """The HTML of one result: the style sheet and these parts.

    Two classes keep MathJax 3 and 2 from reading a text such as "$5 to $9" as a formula.
    """
    html = tag("div", STYLE, *parts, class_="grail mathjax_ignore tex2jax_ignore")
    return str(html)  # marimo shows a subclass of `str` as `{}`


def is_enum_member(value: object) -> TypeGuard[Enum]:
    """Whether a value is a real member of an enum, and not an owner's name that imitates one."""
    return isinstance(value, Enum) and bool(type(value).__members__)


def text_of(cell: Cell | Enum) -> str:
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


def html_table(head: Sequence[str], rows: Sequence[Sequence[Cell]], **attributes: str) -> Html:
    """Format a table as HTML."""
    numeric_columns = [bool(rows) and is_numeric(rows, i) for i in range(len(head))]

    def render_row(tag_name: str, cells: Sequence[Cell]) -> Html:
        texts = map(text_of, cells)
        return tag(
            "tr",
            *(_render_cell(tag_name, *cell) for cell in zip(texts, numeric_columns, strict=True)),
        )

    return tag(
        "table",
        *([tag("thead", render_row("th", head))] if any(head) else []),
        tag("tbody", *(render_row("td", row) for row in rows)),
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
