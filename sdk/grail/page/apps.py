"""The web UI's views of apps: a list of all apps, and a view of each app."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable

from grail.client.find_app import find_app
from grail.client.rosters import books
from grail.display import Cell, Html, inside, tag
from grail.display.amounts import amount_cell
from grail.errors import GrailError
from grail.page import app_forms, app_state
from grail.page.api.apps import (
    classify_contract,
    fetch_exchange_tokens,
)
from grail.page.api.formatting import format_amounts
from grail.page.api.values import format_app_id, format_app_name, resolve_contract
from grail.page.app_activity import iter_app_transactions
from grail.page.app_view import render_app_view
from grail.page.names import abbreviate_id
from grail.page.transaction_list import render_tx_list
from grail.page.transactions import render_coin_table
from grail.page.widgets import render_named_link
from grail.payments.flow import named
from grail.payments.session import Session
from grail.protocol.charms.app import Contract, units
from grail.views.views import pool_view
from grail.wallet.coins import Coin
from grail.web.site import PageRequest, PageResponse, facts, section, whole

KIND_LABELS = {"zkBTC": "bitcoin as a token"}


async def render_apps_page(request: PageRequest) -> PageResponse:
    """All apps and tokens of the network. The apps come first."""
    session = request.session
    pools = await fetch_exchange_tokens(session)
    rows: list[tuple[bool, str, str, str, Cell]] = []
    for contract in session.ledger.contracts():
        supply = sum(
            units(coin.charms, contract.token) for coin in session.ledger.holders(contract.token)
        )
        kind = classify_contract(session, contract, pools)
        name = format_app_name(session, contract)
        holdings = _format_coin_totals(session, _list_guarded_coins(session, contract))
        pair = " and ".join(map(abbreviate_id, pools.get(contract, ())))
        kind_label = f"exchange of {pair}" if pair else KIND_LABELS.get(kind, kind)
        issued = supply and amount_cell(supply, session.labels.denomination(contract.token))
        rows.append((kind == "token", name, kind_label, holdings, issued))
    table_rows = [
        (
            render_named_link(abbreviate_id(name), "apps", name, is_token=is_token),
            kind,
            holdings,
            supply or "",
        )
        for is_token, name, kind, holdings, supply in sorted(rows)
    ]
    head = ("name", "type", "holdings", "issued")
    return PageResponse(
        "Apps",
        [section("apps", app_state.render_responsive_table(head, table_rows))],
        subtitle="The apps, exchanges and tokens of this network.",
    )


def _list_guarded_coins(session: Session, contract: Contract) -> list[Coin]:
    """The coins that can be spent only by the contract's rules."""
    return session.ledger.at(session.ledger.record.guarded(contract, session.network))


def _format_coin_totals(session: Session, coins: Iterable[Coin]) -> str:
    """The total of some coins as text. Sats that only carry tokens are left out."""
    total = Counter[str]()
    for coin in coins:
        tokens = {token: n for token, n in named(coin.charms, session.labels).items() if n}
        total.update(tokens if coin.charms else {"sats": coin.sats})
    return format_amounts(
        dict(sorted(total.items())), session.labels.denominations.for_display(total)
    )


async def render_app_page(request: PageRequest) -> PageResponse:
    """One app or token: its state and forms, the holders of its token, and its transactions."""
    session = request.session
    await session.refresh()
    contract = resolve_contract(session, request.named["name"])
    kind = classify_contract(session, contract)
    parts: list[Html] = []
    if kind == "zkBTC":
        parts.append(section("state", inside(await books(session))))
        parts.append(
            render_coin_table(
                session, _list_guarded_coins(session, contract), "Guarded coins", "None."
            )
        )
        parts.append(section("theft", app_forms.render_theft_form(format_app_id(contract))))
    elif kind == "token":
        intro = tag("p", "A token. To send some, open a wallet that holds it.")
        ids = tag("details", tag("summary", "Token id"), facts(("id", whole(contract.token))))
        parts.append(section("about", intro, ids))
    elif contract.vk == session.apps.first_pool.vk:
        parts.append(section("state", inside(await pool_view(session, contract))))
    else:
        try:
            app = await find_app(session, contract)
        except GrailError as exc:
            parts.append(section("state", tag("p", f"{exc}. {exc.hint}")))
        else:
            return await render_app_view(request, app)
    if holders := app_state.render_holders(session, contract):
        parts.append(section("holders", holders, title="Holders"))
    parts.append(render_tx_list(request, iter_app_transactions(session, contract), "history"))
    return PageResponse(abbreviate_id(format_app_name(session, contract)), parts)
