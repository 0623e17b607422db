"""The parts that the cards of networks and of simulations share."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from fractions import Fraction

from grail.client.overview.units import ViewUnits
from grail.display.amounts import BTC
from grail.display.card_sections import describe_gap, format_preview, render_listing, render_summary
from grail.display.key_figures import abbreviate_id, format_decimal_figure
from grail.display.token_card import describe_decimals
from grail.markup import Html, card, tag
from grail.markup.long_tables import select_ends
from grail.protocol.charms.app import App
from grail.wallet.names import Labels

MAX_TOKEN_COLUMNS = 4
"""Number of tokens in the table of wallets."""


def render_vault_figure(sats: int) -> Html:
    """Render the bitcoin that backs zkBTC."""
    rounded = format_decimal_figure(Fraction(sats, BTC.scale))
    return card.figure("Vault", rounded, "BTC", exact=f"{sats:,} sats")


def render_apps(names: Sequence[str], read_docstring: Callable[[str], str]) -> Html:
    """Render the section that lists apps. One without a name is given by its id."""

    def describe_app(name: str) -> tuple[str, str]:
        about = render_summary(read_docstring(name))
        if "/" in name:
            about = tag("div", about, " ", tag("code", name, class_="id"))
        return tag("b", abbreviate_id(name)), about

    return render_listing("Apps", names, describe_app)


def render_tokens(labels: Labels, tokens: Sequence[App]) -> Html:
    """Render the section that lists tokens. zkBTC comes first, and unnamed ones last."""
    by_name = {labels.format_token(token): token for token in tokens}

    def describe_token(name: str) -> tuple[str, str]:
        decimals = labels.decimals.get(by_name[name], 0)
        return tag("b", abbreviate_id(name)), describe_decimals(name, decimals)

    return render_listing("Tokens", sorted(by_name, key=rank_name), describe_token)


def rank_name(name: str) -> tuple[bool, bool, str]:
    """The sort key of tokens and apps. Anybody can add unnamed ones, so they come last."""
    return name != "zkBTC", "/" in name, name.lower()


def render_wallets(
    labels: Labels, names: Sequence[str], read_balance: Callable[[str], Mapping[str, int]]
) -> Html:
    """Render the table of wallets. `read_balance` returns "sats" and the tokens by name."""
    shown, omitted = select_ends(names)
    balances = {name: read_balance(name) for name in shown}
    tokens = sorted(
        {token for held in balances.values() for token in held} - {"sats"}, key=rank_name
    )
    columns = [*tokens[:MAX_TOKEN_COLUMNS], "sats"]
    units = ViewUnits(labels, columns)
    rows = []
    for name, held in balances.items():
        cells = [
            units.get_unit(token).render_quantity(held[token]) if token in held else None
            for token in columns
        ]
        rows.append([tag("b", name), *cells])
    head = ["Wallet", *map(abbreviate_id, columns[:-1]), "Bitcoin"]
    table = card.table(head, rows, describe_gap(omitted, "print(net.balances())"))
    note = ""
    if len(tokens) > MAX_TOKEN_COLUMNS:
        note = tag("small", card.prose("They hold more tokens: see `net.balances()`."))
    return card.section("Wallets", table, note, count=len(names), preview=format_preview(names))
