"""The web UI's views of apps: a list of all apps, and a view of each app."""

from __future__ import annotations

import json
from collections.abc import Iterable
from urllib.parse import quote

from grail.client.chain.apps.deployed_list import format_app_name
from grail.client.chain.find_app import find_app
from grail.client.chain.orders.chosen_desks import find_served_exchange, map_desks_to_exchanges
from grail.client.chain.rosters import read_reserves as fetch_backing
from grail.client.chain.stolen_funds import is_destroyed, sum_funds
from grail.client.overview.units import ViewUnits
from grail.client.results.app_table import format_app_id
from grail.display import Html, render_html_table, tag
from grail.display import render_without_styles as render_embedded
from grail.display.key_figures import abbreviate_id
from grail.errors import GrailError
from grail.markup import NumberText
from grail.page import app_state
from grail.page.amounts import render_holdings
from grail.page.api.apps import (
    classify_contract,
    fetch_exchange_tokens,
)
from grail.page.api.values import resolve_contract
from grail.page.app_activity import iter_app_transactions
from grail.page.app_view import render_app_view
from grail.page.forms import render_card, render_docstring
from grail.page.public.session import is_visitor
from grail.page.thefts import render_destroyed_app, render_vault_losses, render_zkbtc_theft_forms
from grail.page.transaction_list import render_tx_list
from grail.page.transactions import render_coin_table
from grail.page.widgets import render_named_link
from grail.payments.session import Session
from grail.protocol.charms.app import Contract, units
from grail.views.views import pool_view
from grail.wallet.coins import Coin
from grail.web.error_texts import format_error_line
from grail.web.site import PageRequest, PageResponse, render_definitions, render_section
from grail.web.site import render_unabbreviated as render_full_id


async def render_apps_page(request: PageRequest) -> PageResponse:
    """All apps and tokens of the network. The apps come first."""
    session = request.session
    pools = await fetch_exchange_tokens(session)
    desks = await map_desks_to_exchanges(session, pools)
    view_units = ViewUnits.for_network(session.labels)
    cards = []
    token_rows = []
    names = {
        contract: format_app_name(session, contract) for contract in session.ledger.list_contracts()
    }
    for contract, name in sorted(names.items(), key=lambda item: item[1].lower()):
        is_token = classify_contract(session, contract) in ("zkBTC", "token")
        title = render_named_link(abbreviate_id(name), "apps", name, is_token=is_token)
        supply = _count_supply(session, contract)
        if supply or is_token:
            unit = view_units.get_unit(session.labels.format_token(contract.token))
            number = unit.denomination.format_number(supply)
            token_rows.append((title, NumberText(f"{number} {unit.label}")))
        if not is_token and contract not in desks:
            pair = " and ".join(map(abbreviate_id, pools.get(contract, ())))
            docstring = session.known_apps.get_docstring(contract.vk).partition("\n\n")[0]
            about = f"An exchange of {pair}." if pair else render_docstring(docstring)
            if contract in desks.values():
                about += " It takes limit orders."
            coins = _list_guarded_coins(session, contract)
            funds = sum_funds(coins, session.labels)
            holdings = render_holdings(view_units, dict(sorted(funds.items())))
            if is_destroyed(session, contract):
                about = "A theft has destroyed this app."
            cards.append(
                render_card(
                    title, render_definitions(("Holds", holdings or "nothing")), description=about
                )
            )
    advice = "" if is_visitor(session) else " Deploy one from Python, and it appears here."
    empty = tag("p", f"No apps yet.{advice}", class_="card empty")
    table = render_html_table(("name", "issued"), token_rows)
    tokens = tag("div", table, data_in_btc=json.dumps(view_units.in_btc))
    return PageResponse(
        "Apps",
        [
            tag("div", *cards, id="apps", class_="cards") if cards else empty,
            render_section("issued", tokens, title="Tokens"),
        ],
        subtitle="The apps, exchanges and tokens of this network.",
    )


async def find_only_app_path(session: Session) -> str:
    """The path of the network's only app; "" if it has none or several. Order desks don't count."""
    desks = await map_desks_to_exchanges(session, await fetch_exchange_tokens(session))
    apps = [
        contract
        for contract in session.ledger.list_contracts()
        if contract not in desks and classify_contract(session, contract) not in ("zkBTC", "token")
    ]
    return f"apps/{quote(format_app_name(session, apps[0]), safe='')}" if len(apps) == 1 else ""


def _count_supply(session: Session, contract: Contract) -> int:
    return sum(
        units(coin.charms, contract.token) for coin in session.ledger.holders(contract.token)
    )


def _render_supply(session: Session, contract: Contract) -> Html:
    unit = ViewUnits(session.labels).get_unit(session.labels.format_token(contract.token))
    return tag(
        "dl", unit.render_figure("Supply", _count_supply(session, contract)), class_="figures"
    )


def _list_guarded_coins(session: Session, contract: Contract) -> list[Coin]:
    """The coins that can be spent only by the contract's rules."""
    return session.ledger.list_coins_at_scripts(
        session.ledger.record.guarded(contract, session.network)
    )


async def render_app_page(request: PageRequest) -> PageResponse | str:
    """The view of one app or token, or the path of the view that includes it."""
    session = request.session
    await session.refresh()
    contract = resolve_contract(session, request.named["name"])
    kind = classify_contract(session, contract)
    if kind == "zkBTC":
        return await _render_zkbtc_page(request)
    if kind == "token":
        return await _render_simple_page(
            request, contract, [_render_token_section(session, contract)]
        )
    if is_destroyed(session, contract):
        notice = render_destroyed_app(session, contract, ViewUnits.for_network(session.labels))
        return await _render_simple_page(request, contract, [notice])
    if contract.vk == session.apps.first_pool.vk:
        state = render_section("state", render_embedded(await pool_view(session, contract)))
        return await _render_simple_page(request, contract, [state])
    try:
        app = await find_app(session, contract)
    except GrailError as exc:
        problem = render_section(
            "state", tag("p", format_error_line(exc, is_visitor=is_visitor(session)))
        )
        return await _render_simple_page(request, contract, [problem])
    if (exchange := await find_served_exchange(app)) is not None:
        return f"apps/{format_app_id(exchange)}"  # whose view has the desk's orders
    return await render_app_view(request, app)


async def _render_zkbtc_page(request: PageRequest) -> PageResponse:
    session = request.session
    in_sats = ViewUnits(session.labels)  # as the vault that backs it
    supply = _render_supply(session, session.zkbtc)
    reserves = await fetch_backing(session)
    coins = _list_guarded_coins(session, session.zkbtc)
    sections = [
        render_section("state", supply, render_embedded(reserves)),
        render_coin_table(session, coins, "Guarded coins", "None.", in_sats),
    ]
    if losses := render_vault_losses(session, reserves):
        sections.insert(0, losses)
    if not is_visitor(session):
        thief = str(request.fields.get("wallet", ""))
        sections.append(render_section("theft", render_zkbtc_theft_forms(session, thief)))
    return await _render_simple_page(request, session.zkbtc, sections, in_sats)


def _render_token_section(session: Session, contract: Contract) -> Html:
    intro = tag("p", "A token. To send some, open a wallet that holds it.")
    token_id = render_definitions(("id", render_full_id(contract.token)))
    details = tag("details", tag("summary", "Token id"), token_id)
    return render_section("about", _render_supply(session, contract), intro, details)


async def _render_simple_page(
    request: PageRequest,
    contract: Contract,
    first_sections: Iterable[Html],
    view_units: ViewUnits | None = None,
) -> PageResponse:
    """Render these sections, the holders of the contract's token, and its transactions."""
    session = request.session
    sections = [*first_sections]
    if holders := app_state.render_holders(session, contract):
        sections.append(render_section("holders", holders, title="Holders"))
    txs = iter_app_transactions(session, contract)
    view_units = view_units or ViewUnits.for_network(session.labels)
    sections.append(await render_tx_list(request, txs, "history", view_units))
    title = abbreviate_id(format_app_name(session, contract))
    return PageResponse(title, sections, in_btc=view_units.in_btc)
