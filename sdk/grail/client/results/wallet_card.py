"""Lays out the card of a wallet: its exact balances and its address."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

from grail.calls.user_warnings import redirect_warnings
from grail.client.holdings import Holdings
from grail.client.overview.units import ViewUnits
from grail.client.results.freshness import Freshness
from grail.display.card_sections import render_listing
from grail.display.key_figures import abbreviate_id
from grail.markup import Html, card, join, tag

MAX_TOKEN_FIGURES = 6
"""A wallet's further tokens are in a folded section."""


def render_wallet_card(
    name: str, address: str, freshness: Freshness, read_balance: Callable[[], Holdings]
) -> list[Html]:
    """Return the parts of a wallet's card."""
    notices = [freshness.render_notice()]
    with redirect_warnings(lambda warning: notices.append(card.notice("", str(warning)))):
        body = card.attempt(partial(_render_balance, read_balance, address))
    badge = card.badge("wallet")
    heading = card.heading(name, badge, icon=card.avatar(name), where=freshness.where)
    return [heading, *dict.fromkeys(notices), body]


def _render_balance(read_balance: Callable[[], Holdings], address: str) -> Html:
    holdings = read_balance()
    assert holdings.names is not None
    held = holdings.held()
    # The text's rows after the totals name unconfirmed, dropped and immature amounts.
    pending_rows = holdings._rows()[len(held) :]  # noqa: SLF001 -- `Renderable`'s protocol
    sats = held.pop("sats")
    carrier_sats = held.pop("sats under charms", None)  # a simulation has neither these nor fees
    denominations = holdings.denominations.for_display(held)
    bitcoin_unit = ViewUnits(holdings.names, list(held)).of("zkBTC").label

    def describe_token(token: str) -> tuple[str, str]:
        name, comma, remark = token.partition(",")
        number = denominations.of(token).format_number(held[token])
        unit = bitcoin_unit if name == "zkBTC" else ""
        return abbreviate_id(name) + comma + remark, card.quantity(number, unit)

    # Anybody can send a wallet tokens, so unnamed ones must not displace the user's own.
    tokens = sorted(held, key=lambda name: (name != "zkBTC", "/" in name))
    figures = [
        card.figure(*describe_token(token), exact=token if "/" in token else "")
        for token in tokens[:MAX_TOKEN_FIGURES]
    ]
    label = "Bitcoin" if carrier_sats is None else "Bitcoin, for fees"
    figures.append(card.figure(label, f"{sats:,}", "sats"))
    if carrier_sats:
        figures.append(card.figure("In token outputs", f"{carrier_sats:,}", "sats"))
    return join(
        card.figures(*figures),
        card.pad(card.pairs(pending_rows)),
        card.pad(tag("small", "Address"), " ", tag("code", address, class_="id")),
        render_listing(
            "More tokens", tokens[MAX_TOKEN_FIGURES:], describe_token, "print(wallet.balance())"
        ),
    )
