"""Says what a swap leaves with its sender, in the same words for quotes, prompts and receipts."""

from __future__ import annotations

from collections.abc import Sequence

from grail.display import format_amount
from grail.display.amounts import Denomination


def describe_leftovers(
    offers: Sequence[int], payments: Sequence[int], tokens: Sequence[Denomination]
) -> list[tuple[str, str]]:
    """Return a label and a text for each exchange of a path that takes less than it is offered."""
    rows = []
    for index, (offered, paid, token) in enumerate(zip(offers, payments, tokens, strict=False)):
        if paid >= offered:
            continue
        part = f"only {format_amount(paid, token)} of {format_amount(offered, token)}"
        rest = format_amount(offered - paid, token)
        if index:
            rows.append(("left over", f"you also get {rest}, as pool {index + 1} takes {part}"))
        else:
            rows.append(("partial sale", f"the swap sells {part}, and you keep {rest}"))
    return rows


def format_leftovers(rows: Sequence[tuple[str, str]]) -> list[str]:
    """Return the rows of `describe_leftovers` as sentences."""
    return [f"{label.capitalize()}: {text}." for label, text in rows]
