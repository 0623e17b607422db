"""The browser page's views of apps: a list of all apps, and a view of each app."""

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
from grail.display import Html, amount, html_table, inside, tag
from grail.errors import GrailError
from grail.page import app_forms, app_state
from grail.page.api.apps import Coin as ApiCoin
from grail.page.api.apps import coin_of, described, kind_of, steps, trades
from grail.page.api.units import own_tokens
from grail.page.api.values import app_id, contract_of, name_of
from grail.page.api.words import held
from grail.page.exchanges import exchange_of, price_series
from grail.page.forms import prose
from grail.page.names import short, view_of
from grail.page.transactions import cards, coin_table
from grail.payments.flow import Outputs, named
from grail.payments.session import Session
from grail.protocol.charms import spell
from grail.protocol.charms.app import Contract, units
from grail.views.views import pool_view
from grail.wallet.coins import Coin
from grail.wallet.payee import learn_owners
from grail.web.site import PageRequest, PageResponse, facts, link, section, whole

ACTIONS = 100
"""Number of an app's newest actions in its history and its chart."""

HOLDERS = 25
"""Number of a token's largest holders that are shown."""

KINDS = {"zkBTC": "bitcoin as a token"}


async def apps(visit: PageRequest) -> PageResponse:
    """All apps and tokens of the network. The apps come first."""
    session = visit.session
    pools = await trades(session)
    rows: list[tuple[bool, str, str, str, int]] = []
    for contract in session.ledger.contracts():
        supply = sum(
            units(coin.charms, contract.token) for coin in session.ledger.holders(contract.token)
        )
        kind, name = kind_of(session, contract, pools), name_of(session, contract)
        guards = _together(session, _guarded(session, contract))
        pair = " and ".join(map(short, pools.get(contract, ())))
        what = f"exchange of {pair}" if pair else KINDS.get(kind, kind)
        rows.append((kind == "token", name, what, guards, supply))
    shown = [
        (link(short(name), "apps", name), kind, guards, supply or "")
        for _, name, kind, guards, supply in sorted(rows)
    ]
    head = ("name", "what it is", "it holds", "units issued")
    return PageResponse("Apps", [section("apps", app_state.stacking(head, shown))])


def _guarded(session: Session, contract: Contract) -> list[Coin]:
    """The coins that can be spent only by the contract's rules."""
    return session.ledger.at(session.ledger.record.guarded(contract, session.network))


def _together(session: Session, coins: Iterable[Coin]) -> str:
    """The total of some coins as text. Sats that only carry tokens are left out."""
    total = Counter[str]()
    for coin in coins:
        tokens = {what: n for what, n in named(coin.charms, session.labels).items() if n}
        total.update(tokens if coin.charms else {"sats": coin.sats})
    return ", ".join(amount(n, short(what)) for what, n in sorted(total.items()))


async def app(visit: PageRequest) -> PageResponse:
    """One app or token: its state and forms, the holders of its token, and its transactions."""
    session = visit.session
    await session.refresh()
    contract = contract_of(session, visit.named["name"])
    kind = kind_of(session, contract)
    parts: list[Html] = []
    if kind == "zkBTC":
        parts.append(section("state", inside(await books(session))))
        parts.append(coin_table(session, _guarded(session, contract), "Guarded coins", "None."))
        parts.append(app_forms.theft_form(app_id(contract)))
    elif kind == "token":
        said = tag("p", "A token. To send some, open a wallet that holds it.")
        ids = tag("details", tag("summary", "Its id"), facts(("id", whole(contract.token))))
        parts.append(section("about", said, ids))
    elif contract.vk == session.apps.first_pool.vk:
        parts.append(section("state", inside(await pool_view(session, contract))))
    else:
        parts += await _written(visit, contract)
    parts += _holders(session, contract)
    used = (tx for tx in session.ledger.newest() if _uses(session, tx, contract))
    return PageResponse(
        short(name_of(session, contract)),
        [*parts, cards(visit, used, "history", "Transactions")],
    )


def _holders(session: Session, contract: Contract) -> Iterator[Html]:
    outputs, total = Outputs(session.ledger, session.labels), Counter[str]()
    learn_owners(session.labels, session.network.chain)
    for coin in session.ledger.holders(contract.token):
        owner = outputs.part(coin.outpoint, coin.output, coin.charms).whose
        total[owner] += units(coin.charms, contract.token)
    if total:
        rows = [(_led(session, who), n) for who, n in total.most_common(HOLDERS)]
        more = f"{len(total) - HOLDERS:,} more" if len(total) > HOLDERS else ""
        title = f"Who holds {short(name_of(session, contract))}"
        yield section("holders", html_table(("holder", "units"), rows), more, title=title)


def _led(session: Session, owner: str) -> str:
    """An owner's name, with a link if the owner has a view."""
    to = view_of(session, owner)
    return tag("a", short(owner), href=to) if to else short(owner)


async def _written(visit: PageRequest, contract: Contract) -> list[Html]:
    """The description, state, forms and history of an app that has a description."""
    session = visit.session
    try:
        found = await find_app(session, contract)
    except GrailError as exc:
        return [section("state", tag("p", f"{exc}. {exc.hint}"))]
    state, positions = await found.state(), await found.positions()
    about, past = described(found), await steps(found, ACTIONS)
    coins = [*map(coin_of, positions), *await _coins_of_others(found)]
    exchange, first = await exchange_of(found), list[Html]()
    if exchange is None:
        shown = app_state.state_section(state, positions, about.id)
        charts = [*app_state.chart_section(visit, state, past, {})]
    else:
        first = [app_forms.swap_form(about.id, exchange.names)]
        about.about = about.about or f"An exchange of {' and '.join(map(short, exchange.names))}."
        prices = await price_series(found, exchange, ACTIONS)
        shown, fields = app_state.exchange_sections(state, positions, about.id, exchange.rows)
        charts = [*app_state.chart_section(visit, state, past, prices), exchange.curve, fields]
    tokens = json.dumps([*own_tokens(found), session.labels.show(contract.token)])
    left = tag("div", shown, *await _other_apps(found, state), id="left", data_tokens=tokens)
    right = tag(
        "div",
        app_forms.action_forms(found, about, coins, *first),
        *app_forms.question_forms(about, coins),
        app_forms.theft_form(about.id) if state.holds.keys() - {"sats"} else "",
        id="right",
    )
    below = tag(
        "div",
        *charts,
        *app_state.map_sections(state),
        *app_state.coin_sections(positions),
        *app_state.event_sections(past),
        app_state.history_section(past),
        id="below",
    )
    said = about.about or f"An app of the class {about.class_name}."
    first_part, *rest = (prose(" ".join(part.split())) for part in said.split("\n\n"))
    longer = tag("details", tag("summary", "More about it"), *(tag("p", each) for each in rest))
    return [
        section("about", tag("p", first_part), longer if rest else ""),
        tag("div", left, right, below, id="columns", class_="columns" + " exchange" * len(first)),
    ]


async def _coins_of_others(app: AsyncDeployedApp) -> list[ApiCoin]:
    """The coins of the apps that fields name, if a method takes one, such as `box.Locker`."""
    methods, found = app.description.methods.values(), list[ApiCoin]()
    taken = {
        t.field for each in methods for t in each.types.values() if isinstance(t, ForeignCoinType)
    }
    names = [name for name, _ in app.description.coins[0].fields]
    for at, peer in app.now().peers.items():
        if names[at] in taken:
            for coin in await (await find_app(app.session, peer.contract)).positions():
                found.append(coin_of(replace(coin, what=f"{names[at]}.{coin.what}")))
    return found


async def _other_apps(app: AsyncDeployedApp, state: CoinView) -> list[Html]:
    """Links to the apps that fields name, and the payments that the app has yet to collect."""
    names = [str(state.fields[field]) for field in app.description.apps]
    links = [tag("div", _led(app.session, name)) for name in names]
    waiting = held(await app.waiting())
    rows = facts(("uses", Html("".join(links))), ("not collected", waiting))
    return [section("others", rows)] if links or waiting else []


def _uses(session: Session, tx: Tx, contract: Contract) -> bool:
    """Whether the contract acts in the transaction, or its token changes hands.

    Units that only return to their owner, in a coin that he has spent for another token, do not
    count.
    """
    found = spell.readable(tx) if session.ledger.verdict(tx.txid) else None
    if found is None or contract not in found.contracts:
        return False
    if contract.nft in found.apps:
        return True
    gains = Counter[bytes]()
    for coin in find_spent_coins(session, tx).values():
        gains[coin.output.script] -= coin.units(contract.token)
    for output, charms in zip(tx.outputs, found.outs, strict=False):
        gains[output.script] += units(charms, contract.token)
    return any(gains.values())
