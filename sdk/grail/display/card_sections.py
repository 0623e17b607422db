"""The folded sections that several cards have: lists of methods, and lists of names."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Mapping, Sequence
from inspect import cleandoc
from textwrap import shorten
from typing import NamedTuple

from grail.display.key_figures import abbreviate_id
from grail.markup import Html, card, tag
from grail.markup.long_tables import FIRST_ROWS, select_ends

MAX_PREVIEW_LENGTH = 100
"""Number of characters in the preview of a section. A card's line holds fewer."""

MAX_GAP_LENGTH = 2_000
"""Number of characters for the names that a long table omits."""

MAX_SUMMARY_LENGTH = 200
"""Number of characters of a docstring in a heading."""

_HASH = re.compile(r"\b([0-9a-f]{8})[0-9a-f]{56}\b")


class MethodHelp(NamedTuple):
    """A method of an app. `parameters` has each type as text, which may be empty."""

    name: str
    parameters: Mapping[str, str]
    docstring: str

    def render_row(self) -> tuple[Html, Html]:
        """Render the signature and the docstring, for `card.pairs`."""
        parameters = ", ".join(
            f"{name}: {type_}" if type_ else name for name, type_ in self.parameters.items()
        )
        signature = tag("code", tag("b", self.name), f"({parameters})")
        return signature, card.prose(" ".join(self.docstring.split()))


def render_methods(title: str, methods: Sequence[MethodHelp]) -> Html:
    """Render a section with all of these methods, however many they are."""
    calls = (f"{method.name}({', '.join(method.parameters)})" for method in methods)
    table = card.pairs(method.render_row() for method in methods)
    return card.section(
        title, table, count=len(methods), preview=tag("code", format_preview(calls))
    )


def render_listing(
    title: str,
    names: Sequence[str],
    describe: Callable[[str], tuple[str, str]],
    full_list: str = "",
) -> Html:
    """Render a section with a row for each name.

    `full_list` is the code that shows all rows. Without it, a long table names the omitted ones.
    """
    shown, omitted = select_ends(names)
    gap = describe_gap(omitted, full_list)
    if omitted and not full_list:
        others = map(abbreviate_id, names[FIRST_ROWS : FIRST_ROWS + omitted])
        gap = f"{omitted:,} more: {format_preview(others, MAX_GAP_LENGTH)}"
    table = card.pairs(map(describe, shown), gap)
    preview = format_preview(map(abbreviate_id, names))
    return card.section(title, table, count=len(names), preview=preview)


def describe_gap(omitted: int, full_list: str) -> str:
    """Say how many rows a table omits, if any, and which code shows them."""
    return card.prose(f"{omitted:,} more: `{full_list}` has all of them") if omitted else ""


def format_preview(items: Iterable[str], max_length: int = MAX_PREVIEW_LENGTH) -> str:
    """Join as many items as fit, with hashes shortened. It reads no further ones."""
    text = ""
    for item in items:
        short_item = _HASH.sub("\\1\N{HORIZONTAL ELLIPSIS}", item)
        text += f", {short_item}" if text else short_item
        if len(text) > max_length:
            return text[:max_length] + "\N{HORIZONTAL ELLIPSIS}"
    return text


def render_summary(docstring: str) -> Html:
    """Render the first paragraph of a docstring."""
    paragraph = cleandoc(docstring).partition("\n\n")[0]
    return card.prose(shorten(paragraph, MAX_SUMMARY_LENGTH, placeholder="\N{HORIZONTAL ELLIPSIS}"))
