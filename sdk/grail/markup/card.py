"""The parts of a result's card in a notebook: a heading, key figures, sections and notices.

Each function escapes the strings that it gets, unless they are `Html`. The markup needs no script,
and reads as lists and tables where a page drops styles and pictures. A `tone` is "good", "bad",
"warn" or empty.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence

from grail.markup import (
    Cell,
    Html,
    NumberHtml,
    format_cell_text,
    join,
    page,
    render_html_table,
    tag,
)

MAX_TITLE_LENGTH = 40
"""A longer title is a sentence, and gets a smaller font."""

_SEPARATOR = Html('<span class="plain"> · </span>')
"""Separates the parts of a heading where the style sheet is missing."""


def render(name: str, build_parts: Callable[[], Iterable[Html]]) -> str:
    """Return a whole card. If `build_parts` raises, a notice follows the parts that it yielded.

    A traceback below a call that has paid would invite the user to run the cell again, and to pay
    twice. `name` is the heading of a card that failed before its first part.
    """
    parts: list[Html] = []
    try:
        for part in build_parts():
            parts.append(part)  # noqa: PERF402 -- keeps the parts before an error
    except Exception as error:  # noqa: BLE001
        parts = [*(parts or [heading(name)]), _render_failure(error)]
    return page(*parts)


def attempt(build_part: Callable[[], Html]) -> Html:
    """Return one part of a card, or a notice if building it raises."""
    try:
        return build_part()
    except Exception as error:  # noqa: BLE001 -- see `render`
        return _render_failure(error)


def describe_failure(error: Exception) -> str:
    """Name the error that a display has caught."""
    return f"{type(error).__name__}: {error}"


def _render_failure(error: Exception) -> Html:
    return notice("A part of this result cannot be shown.", describe_failure(error))


def heading(title: str, *details: str, icon: str = "", note: str = "", where: str = "") -> Html:
    """The first line: avatars or a verdict, the title, details such as badges, and a small note.

    `where` stands at the right, as in "local · block 214".
    """
    attributes = {"class_": "sentence"} if len(title) > MAX_TITLE_LENGTH else {}
    texts = join(
        tag("b", title, **attributes),
        *details,
        note and tag("small", note),
        where and tag("small", where, class_="where"),
        separator=_SEPARATOR,
    )
    return tag("p", join(icon, texts, separator=" "), class_="head")


def avatar(name: str, *, is_token: bool = False) -> Html:
    """A circle with the first letter of a name. Tokens are green, and bitcoin is orange."""
    letter = name[:1].upper()
    classes = "avatar token" if is_token else "avatar"
    if is_token and name in ("zkBTC", "BTC", "sats"):
        letter = "B"
        classes = "avatar btc"
    return tag("span", class_=classes, data_letter=letter, aria_hidden="true")


def badge(text: str, tone: str = "") -> Html:
    """A short label in a heading. It is omitted if the text is empty."""
    return tag("span", text, class_=f"badge {tone}".strip()) if text else Html("")


def verdict(text: str, tone: str) -> Html:
    """The verdict of a check, as the icon of a heading."""
    mark = {"good": "\N{CHECK MARK} ", "bad": "\N{BALLOT X} "}.get(tone, "")
    return tag("strong", mark, text, class_=f"verdict {tone}" if mark else "verdict")


def quorum(states: Iterable[bool], tooltips: Sequence[str] = ()) -> Html:
    """A square for each operator, which is full for True. Say the same in words beside it."""
    squares = (
        tag("b" if is_full else "i", **({"title": tooltips[index]} if tooltips else {}))
        for index, is_full in enumerate(states)
    )
    return tag("span", *squares, class_="quorum", aria_hidden="true")


def quantity(number: str, unit: str = "") -> NumberHtml:
    """A number with a small unit. Tables align it to the right."""
    return NumberHtml(join(number, unit and tag("small", unit), separator=" "))


def figure(label: str, value: str, unit: str = "", *, exact: str = "", icon: str = "") -> Html:
    """One key figure, for `figures`. `exact` is the tooltip of a rounded value."""
    attributes = {"title": exact} if exact else {}
    value_html = tag("dd", quantity(value, unit), **attributes)
    # Without our styles JupyterLab floats labels, and a long one would shift the next value,
    # or cover its own.
    label_html = tag("dt", label, style="word-wrap:break-word")
    return tag("div", icon, label_html, value_html, style="clear:both")


def figures(*items: Html, kind: str = "", chart: str = "") -> Html:
    """A row of key figures, with an optional chart beside it.

    The kind "lead" enlarges the first figure, "facts" makes all small, and "trade" boxes each.
    """
    if not items:
        return pad(chart)
    row = tag("dl", *items, class_=f"figures {kind}".strip())
    return tag("div", row, chart, class_="pad beside" if chart else "pad")


def section(
    title: str, *content: str, count: int | None = None, preview: str = "", is_open: bool = False
) -> Html:
    """A section. If it starts folded, it shows `preview` until opened. An empty one is omitted."""
    if not any(content):
        return Html("")
    counter = "" if count is None else tag("small", f"({count:,})")
    label = tag("b", join(title, counter, separator=" "))
    if is_open:  # without our styles, the preview would repeat the content below it
        preview = ""
    summary = tag("summary", join(label, preview and tag("small", preview), separator=" "))
    return tag("details", summary, pad(*content), **({"open": ""} if is_open else {}))


def notice(headline: str, *explanation: str) -> Html:
    """A warning, which is never folded."""
    text = join(headline and tag("b", headline), join(*explanation), separator=" ")
    return tag("p", text, class_="notice")


def pad(*content: str) -> Html:
    """Content with the card's margins. It scrolls if it is too wide, and is omitted if empty."""
    return tag("div", *content, class_="pad") if any(content) else Html("")


def pairs(rows: Iterable[Sequence[Cell]], gap: str = "") -> Html:
    """A table of names and values. A name that is plain text becomes a small label."""
    cells = [
        (
            name if isinstance(name, Html) else tag("small", format_cell_text(name)),
            join(format_cell_text(value)),
        )
        for name, value in rows
    ]
    return render_html_table(("", ""), cells, gap, class_="pairs") if cells else Html("")


def table(head: Sequence[str], rows: Sequence[Sequence[Cell]], gap: str = "") -> Html:
    """A table without its empty columns. `gap` stands between the ends of a long table."""
    used = [
        index for index in range(len(head)) if any(format_cell_text(row[index]) for row in rows)
    ]
    if not used:
        return Html("")
    cells = [[row[index] for index in used] for row in rows]
    return render_html_table([head[index] for index in used], cells, gap)


def prose(text: str) -> Html:
    """A text in which pairs of backticks mark code."""
    parts = text.split("`")
    if len(parts) % 2 == 0:
        return join(text)
    return join(*(tag("code", part) if index % 2 else part for index, part in enumerate(parts)))
