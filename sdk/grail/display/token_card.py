"""The card of a token's or a contract's id. These know no network, so it shows no amounts."""

from __future__ import annotations

from grail.markup import Html, card, page, tag


def render_id_card(kind: str, name: str, full_id: str, decimals: int | None = None) -> str:
    """Return the card of a "token", an "app" or a "contract". Unknown `decimals` are None."""
    is_token = kind == "token"
    heading = card.heading(
        name or "unnamed",
        card.badge(kind),
        icon=card.avatar(name or "?", is_token=is_token),
        note=describe_decimals(name, decimals) if is_token else "",
    )
    id_section = card.section(
        f"{kind.capitalize()} id",
        tag("code", full_id, class_="id"),
        preview="the same on every machine, unlike the name",
        is_open=not name,
    )
    return page(heading, id_section)


def describe_decimals(name: str, decimals: int | None) -> Html:
    """Say what one unit of a token is, if that is known."""
    if name == "zkBTC":
        return card.prose("1 unit is 1 sat.")
    if decimals is None:
        return Html("")
    if not decimals:
        return card.prose("No decimals.")
    noun = "decimal" if decimals == 1 else "decimals"
    one = f'`"1 {name}"`' if name and "/" not in name else "one token"
    return card.prose(f"{decimals} {noun}: {one} is {10**decimals:,} units.")
