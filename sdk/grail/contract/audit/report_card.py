"""The parts of an audit's card in a notebook. An audit stores its findings as lines of text."""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence

from grail.markup import Html, card, join, tag

_CALL = re.compile(r"(\S+) calls ([\w.]+\(.*\))([^;]*)(?:; (.*))?")
"""A line of `counterexamples.format_step`: the sender, the call, a remark and the payments."""


def render_steps(lines: Sequence[str]) -> Html:
    """Render a counterexample as numbered steps. The lines after its last call explain it."""
    calls = [_CALL.fullmatch(line) for line in lines]
    step_count = max((number for number, call in enumerate(calls, 1) if call), default=0)
    rows = []
    for number, (line, call) in enumerate(zip(lines[:step_count], calls, strict=False), 1):
        cells = [tag("td", line, colspan=2, class_="long")]
        if call:
            sender, code, remark, payments = call.groups("")
            text = join(sender, tag("small", " calls "), tag("code", code), remark)
            if number == step_count:
                payments = tag("b", payments, class_="bad")
            cells = [tag("td", text, class_="long"), tag("td", payments, class_="number")]
        rows.append(tag("tr", tag("td", tag("small", str(number))), *cells))
    explanations = (tag("td", line, colspan=2, class_="long") for line in lines[step_count:])
    rows += [tag("tr", tag("td"), cell) for cell in explanations]
    return tag("div", tag("table", *rows), class_="steps") if rows else Html("")


def render_list(lines: Iterable[str]) -> Html:
    """Render lines as a list. An empty list is omitted."""
    items = [tag("li", tag("small", line)) for line in lines]
    return tag("ul", *items) if items else Html("")


def render_code(title: str, preview: str, hints: Iterable[str], blocks: Iterable[str]) -> Html:
    """Render a folded section with advice, and with code to copy."""
    code = "\n\n".join(block.rstrip() for block in blocks if block)
    advice = (tag("p", card.prose(hint)) for hint in hints)
    return card.section(title, *advice, code and tag("pre", code), preview=preview)


def render_checked(lines: Sequence[str], actions: Iterable[tuple[str, int, int]]) -> Html:
    """Render the lines of `scope.describe_checks`, and the number of calls of each action."""
    groups = [line.partition(": ")[::2] for line in lines]
    names = [name for _, text in groups if text != "none" for name in text.split(", ")]
    rows: list[Sequence[str]] = [(label.capitalize(), tag("code", text)) for label, text in groups]
    rows += [
        (tag("code", action), f"{accepted:,} accepted, {rejected:,} rejected")
        for action, accepted, rejected in actions
    ]
    preview = join("with random calls: ", tag("code", ", ".join(names))) if names else ""
    return card.section("Checked", card.pairs(rows), count=len(names) or None, preview=preview)
