"""The web UI's views of apps: a list of all apps, and a view of each app."""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Iterable, Iterator
from dataclasses import replace

from grail.bitcoin.tx import Tx
from grail.client.app_coins import CoinView
from grail.client.app_results import find_spent_coins
from grail.client.async_app import AsyncDeployedApp
from grail.client.find_app import find_app
from grail.client.rosters import books
from grail.contract.abi.composites import ForeignCoinType
from grail.display import Cell, Html, html_table, inside, tag
from grail.display.amounts import amount_cell
from grail.errors import GrailError
from grail.page import app_forms, app_state
from grail.page.api.apps import Coin as ApiCoin
from grail.page.api.apps import (
    classify_contract,
    fetch_exchange_tokens,
    fetch_recent_steps,
    to_api_app,
    to_api_coin,
)
from grail.page.api.formatting import format_holdings
from grail.page.api.units import list_app_token_names
from grail.page.api.values import format_app_id, format_app_name, resolve_contract
from grail.page.exchanges import fetch_price_series, summarize_exchange
from grail.page.forms import render_docstring
from grail.page.names import abbreviate_id, find_view_path
from grail.page.transactions import render_coin_table, render_tx_cards
from grail.payments.flow import Outputs, named
from grail.payments.session import Session
from grail.protocol.charms import spell
from grail.protocol.charms.app import Contract, units
from grail.views.views import pool_view
from grail.wallet.coins import Coin
from grail.wallet.named_values import Gets
from grail.wallet.payee import learn_owners
from grail.web.site import PageRequest, PageResponse, facts, link, section, whole

MAX_ACTIONS = 100
"""Number of an app's newest actions in its history and its chart."""

MAX_HOLDERS = 25
"""Number of a token's largest holders that are shown."""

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
        (link(abbreviate_id(name), "apps", name), kind, holdings, supply or "")
        for _, name, kind, holdings, supply in sorted(rows)
    ]
    head = ("name", "type", "holdings", "issued")
    return PageResponse(
        "Apps", [section("apps", app_state.render_responsive_table(head, table_rows))]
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
    return app_state.format_displayed_holdings(Gets(sorted(total.items()), session.labels))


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
        parts.append(app_forms.render_theft_form(format_app_id(contract)))
    elif kind == "token":
        intro = tag("p", "A token. To send some, open a wallet that holds it.")
        ids = tag("details", tag("summary", "Token id"), facts(("id", whole(contract.token))))
        parts.append(section("about", intro, ids))
    elif contract.vk == session.apps.first_pool.vk:
        parts.append(section("state", inside(await pool_view(session, contract))))
    else:
        parts += await _render_app_sections(request, contract)
    parts += _render_holders(session, contract)
    txs = (tx for tx in session.ledger.newest() if _is_contract_involved(session, tx, contract))
    return PageResponse(
        abbreviate_id(format_app_name(session, contract)),
        [*parts, render_tx_cards(request, txs, "history", "Transactions")],
    )


def _render_holders(session: Session, contract: Contract) -> Iterator[Html]:
    outputs = Outputs(session.ledger, session.labels)
    total = Counter[str]()
    learn_owners(session.labels, session.network.chain)
    for coin in session.ledger.holders(contract.token):
        owner = outputs.part(coin.outpoint, coin.output, coin.charms).whose
        total[owner] += units(coin.charms, contract.token)
    if total:
        token = session.labels.denomination(contract.token)
        rows = [
            (_render_owner_link(session, holder), amount_cell(n, token))
            for holder, n in total.most_common(MAX_HOLDERS)
        ]
        overflow_note = f"{len(total) - MAX_HOLDERS:,} more" if len(total) > MAX_HOLDERS else ""
        title = f"Holders of {abbreviate_id(format_app_name(session, contract))}"
        head = ("holder", abbreviate_id(token.name) if token.decimals else "units")
        yield section("holders", html_table(head, rows), overflow_note, title=title)


def _render_owner_link(session: Session, owner: str) -> str:
    """An owner's name, with a link if the owner has a view."""
    href = find_view_path(session, owner)
    return tag("a", abbreviate_id(owner), href=href) if href else abbreviate_id(owner)


async def _render_app_sections(request: PageRequest, contract: Contract) -> list[Html]:
    """The description, state, forms and history of an app that has a description."""
    session = request.session
    try:
        deployed_app = await find_app(session, contract)
    except GrailError as exc:
        return [section("state", tag("p", f"{exc}. {exc.hint}"))]
    state = await deployed_app.state()
    positions = await deployed_app.positions()
    api_app = to_api_app(deployed_app)
    history = await fetch_recent_steps(deployed_app, MAX_ACTIONS)
    coins = [*map(to_api_coin, positions), *await _fetch_foreign_coins(deployed_app)]
    exchange = await summarize_exchange(deployed_app)
    swap_forms = list[Html]()
    if exchange is None:
        state_html = app_state.render_state_section(state, positions, api_app.id)
        charts = [*app_state.render_chart_section(request, state, history, {})]
    else:
        swap_forms = [app_forms.render_swap_form(api_app.id, exchange.names)]
        api_app.about = (
            api_app.about or f"An exchange of {' and '.join(map(abbreviate_id, exchange.names))}."
        )
        prices = await fetch_price_series(deployed_app, exchange, MAX_ACTIONS)
        state_html, fields = app_state.render_exchange_sections(
            state, positions, api_app.id, exchange.rows
        )
        charts = [
            *app_state.render_chart_section(request, state, history, prices),
            exchange.curve,
            fields,
        ]
    tokens = json.dumps([*list_app_token_names(deployed_app), session.labels.show(contract.token)])
    left = tag(
        "div",
        state_html,
        *await _render_related_apps(deployed_app, state),
        id="left",
        data_tokens=tokens,
    )
    right = tag(
        "div",
        app_forms.render_action_forms(deployed_app, api_app, coins, *swap_forms),
        *app_forms.render_view_forms(api_app, coins),
        app_forms.render_theft_form(api_app.id) if state.holds.keys() - {"sats"} else "",
        id="right",
    )
    bottom = tag(
        "div",
        *charts,
        *app_state.render_map_sections(state),
        *app_state.render_coin_sections(positions),
        *app_state.render_event_sections(history),
        app_state.render_history_section(history),
        id="below",
    )
    docstring = api_app.about or f"An app of the class {api_app.class_name}."
    intro, *paragraphs = (
        render_docstring(" ".join(part.split())) for part in docstring.split("\n\n")
    )
    details = tag(
        "details",
        tag("summary", "Details"),
        *(tag("p", paragraph) for paragraph in paragraphs),
    )
    return [
        section("about", tag("p", intro), details if paragraphs else ""),
        tag(
            "div",
            left,
            right,
            bottom,
            id="columns",
            class_="columns" + " exchange" * len(swap_forms),
        ),
    ]


async def _fetch_foreign_coins(app: AsyncDeployedApp) -> list[ApiCoin]:
    """The coins of the apps that fields name, if a method takes one, such as `box.Locker`."""
    methods = app.description.methods.values()
    coins = list[ApiCoin]()
    app_fields = {
        t.field
        for method in methods
        for t in method.types.values()
        if isinstance(t, ForeignCoinType)
    }
    names = [name for name, _ in app.description.coins[0].fields]
    for index, peer in app.now().peers.items():
        if names[index] in app_fields:
            for coin in await (await find_app(app.session, peer.contract)).positions():
                coins.append(to_api_coin(replace(coin, what=f"{names[index]}.{coin.what}")))
    return coins


async def _render_related_apps(app: AsyncDeployedApp, state: CoinView) -> list[Html]:
    """Links to the apps that fields name, and the payments that the app has yet to collect."""
    names = [str(state.fields[field]) for field in app.description.apps]
    links = [tag("div", _render_owner_link(app.session, name)) for name in names]
    uncollected = format_holdings(await app.waiting())
    rows = facts(("uses", Html("".join(links))), ("not collected", uncollected))
    return [section("others", rows)] if links or uncollected else []


def _is_contract_involved(session: Session, tx: Tx, contract: Contract) -> bool:
    """Whether the contract acts in the transaction, or its token changes hands.

    Units that only return to their owner, in a coin that he has spent for another token, do not
    count.
    """
    tx_spell = spell.readable(tx) if session.ledger.verdict(tx.txid) else None
    if tx_spell is None or contract not in tx_spell.contracts:
        return False
    if contract.nft in tx_spell.apps:
        return True
    gains = Counter[bytes]()
    for coin in find_spent_coins(session, tx).values():
        gains[coin.output.script] -= coin.units(contract.token)
    for output, charms in zip(tx.outputs, tx_spell.outs, strict=False):
        gains[output.script] += units(charms, contract.token)
    return any(gains.values())
