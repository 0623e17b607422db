"""The exchanges of a real network, as markets that run their descriptions."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial

from grail.apps.pool.quotes import PoolPort, Side, quote_swap
from grail.client.app_arguments import Arguments
from grail.client.apps.known_here import is_declared, is_trusted
from grail.client.apps.lookalikes import foreign_tokens
from grail.client.async_app import AsyncDeployedApp
from grail.client.exchanges.budget import Budget
from grail.client.exchanges.listing import exchanges as exchanges  # noqa: PLC0414 -- exports it
from grail.client.exchanges.market import Market, Run, Siblings, not_an_exchange, pairs_of, sales_of
from grail.client.find_app import find_app
from grail.contract.circuits.work import OverBudget
from grail.contract.description import Method, Outcome
from grail.contract.description_checks.sales import OWN_TOKEN, Sale
from grail.contract.maps.tree import Tree
from grail.contract.own_tokens.fields import own_tokens_in
from grail.draft.app_call import NO_COIN, AppCall, AppOnChain, Asked, Planned, draft_app_calls
from grail.draft.draft import CARRIER, Purse
from grail.draft.other_apps import at_route
from grail.errors import GrailError, InvalidInput
from grail.payments.session import Session
from grail.protocol.charms.app import App, Contract, Data, script_fe
from grail.protocol.charms.fact_list import Name


async def find_exchange(session: Session, contract: Contract) -> AsyncDeployedApp:
    """Open an exchange. Raises `InvalidInput` for anything else, and the errors of `find_app`."""
    await session.refresh()
    bundle = session.ledger.bundles.get(contract.vk)
    if bundle is not None and bundle.about is None and contract.vk not in session.apps.pools:
        raise not_an_exchange(session.labels.show(contract.token))
    app = await find_app(session, contract)
    sales_of(app.description, app.name)
    return app


async def markets(session: Session) -> list[Market]:
    """The present state of each pair of each of `exchanges`. Together they have one budget."""
    apps, found = await exchanges(session), list[Market]()
    budget = budget_of(apps)
    for app in apps:
        with suppress(GrailError):
            found += map(budget.limited, market_of(app).each_pair())
    return found


def budget_of(apps: Iterable[AsyncDeployedApp]) -> Budget:
    """A budget for those of these exchanges that the user has no reason to trust."""
    return Budget(app.contract for app in apps if not is_trusted(app.session, app.contract))


def market_of(app: AsyncDeployedApp, sender: bytes = b"") -> Market:
    """An exchange at the last refresh, as it treats this sender. Raises `InvalidInput`."""
    return market_at(app, app.now(), sender)


def detached(app: AsyncDeployedApp) -> Market:
    """As `market_of`, with its own copy of the app's maps: another thread may use it, and later."""
    chain = app.now()
    trees = [Tree(tree.shape, tree.save()) for tree in chain.trees_at(chain.pool)]

    def trees_at(_: object) -> Sequence[Tree]:
        for tree in trees:
            tree.rewind(0)
        return trees

    return market_at(app, replace(chain, trees_at=trees_at))


def market_at(app: AsyncDeployedApp, chain: AppOnChain, sender: bytes = b"") -> Market:
    """An exchange in the state `chain`, for its first two tokens. Raises `InvalidInput`."""
    pairs, pool = pairs_of(app.description, app.name), chain.pool
    assert pool is not None
    tokens = {
        at: app.contract.token if at == OWN_TOKEN else chain.tokens.get(chain.pool_fields[at])
        for at in dict.fromkeys(way.field for ways in pairs for way in ways)
    }
    known = {at: token for at, token in tokens.items() if token is not None}
    names = {token: chain.shown(token) for token in known.values()}
    if len(names) < len(tokens):
        raise InvalidInput(f"{app.name} does not name two different tokens of this network")
    if foreign := next(foreign_tokens(app.name, chain), None):
        raise InvalidInput(foreign, hint="do not use this app")
    fields = [name for name, _ in app.description.coins[0].fields]
    shares = chain.pool_fields[fields.index("shares")] if "shares" in fields else 0
    minted = {OWN_TOKEN, *map(fields.index, own_tokens_in(app.description.apps))}
    name, uses, declared = app.name, _named(chain), is_declared(app.session, app.contract)

    def market(index: int) -> Market:
        ways = pairs[index]
        pair = first, second = known[ways[0].field], known[ways[1].field]
        return Market(
            app.contract,
            name,
            pair,
            (names[first], names[second]),
            (pool.units(first), pool.units(second)),
            shares,
            partial(_contained, partial(_run, app, chain, sender, ways, pair)),
            uses=uses,
            is_declared=declared,
            index=index,
            siblings=Siblings(names, market) if len(pairs) > 1 else None,
            mints=any(way.field in minted for way in ways),
        )

    return market(0)


def _named(app: AppOnChain) -> frozenset[Contract]:
    return frozenset(each for peer in app.peers.values() for each in (peer.contract, *_named(peer)))


def _contained(run: Callable[[int, int], Run], side: int, units: int) -> Run:
    """Turn any error into a refusal: the exchange's author has written what `run` follows."""
    try:
        return run(side, units)
    except (GrailError, OverBudget):
        raise
    except Exception as exc:
        raise InvalidInput(f"its description contradicts itself ({type(exc).__name__})") from exc


def call_of(
    app: AsyncDeployedApp, side: int, give: App, units: int, market: Market | None = None
) -> tuple[Method, Arguments]:
    """The action and the arguments that offer units of a token to an exchange.

    An exchange of more than two tokens needs the `market` of the pair.
    """
    way = sales_of(app.description, app.name)[side]  # all pairs have the same parameters
    other = 0 if market is None else market.other(give).fe
    return way.method, Arguments((), way.arguments(give.fe, units, other))


def _run(  # noqa: PLR0917 -- all but the last two are bound
    app: AsyncDeployedApp,
    chain: AppOnChain,
    sender: bytes,
    ways: tuple[Sale, Sale],
    pair: tuple[App, App],
    side: int,
    units: int,
) -> Run:
    way, pool = ways[side], chain.pool
    assert pool is not None
    asked = Asked(way.method, private=way.arguments(pair[side].fe, units, pair[1 - side].fe))
    outcome = chain.ask(asked, sender)
    coins, own = outcome.way.coins, script_fe(sender)
    others = [each for each in outcome.way.payments if outcome.value(each.to) != own]
    held = [chain.units(outcome, each.units, chain.pool_fields) for each in coins]
    paid = [chain.units(outcome, each.units, chain.pool_fields) for each in others]
    gets = Counter(
        {token: pool.units(token) for token in (*chain.known_tokens(), app.contract.token)}
    )
    gets[app.contract.token] += outcome.minted
    for each in (*held, *paid):
        gets.subtract(each)
    sats = sum(outcome.value(terms) for terms in [c.sats for c in coins] + [p.sats for p in others])
    sats, outputs = sats - pool.sats, len(coins) - 1 + len(others)
    links, reached = outcome.way.links, list[Contract]()
    if links.calls or links.requests or Name.RECEIVED in outcome.way.reads:  # it has other sources
        planned = _drafted(chain, asked, sender)
        gets, sats = Counter(planned.flows), -planned.sats - planned.carrier
        called = (each.outcome.way for each in planned.called)
        reached = [each.app.contract for each in planned.called]
        outputs += sum(len(each.coins) - 1 + len(each.payments) for each in called)
    uses = [(at_route(chain, use.route).contract, use.method) for use in links.uses]
    return Run(
        (gets[pair[0]], gets[pair[1]]),
        (held[0].get(pair[0], 0), held[0].get(pair[1], 0)),
        lambda: market_at(app, _after(chain, outcome, held[0]), sender).between(*pair),
        sats=max(sats, 0),
        carriers=CARRIER * outputs,
        takes_more=any(n < 0 for token, n in gets.items() if token not in pair),
        called=frozenset(reached),
        read=frozenset(other for other, method in uses if not method),
    )


def _drafted(chain: AppOnChain, asked: Asked, sender: bytes) -> Planned:
    """The call's transaction on credit, with made-up addresses for all but the sender."""

    def script_of(owner: int) -> bytes:
        return sender if owner == script_fe(sender) else b"\x51\x20" + owner.to_bytes(32)

    call = AppCall(chain, asked, script_of)
    return draft_app_calls([call], Purse((), sender, 1), on_credit=True)[0]


def _after(chain: AppOnChain, outcome: Outcome, held: dict[App, int]) -> AppOnChain:
    pool, left = chain.pool, outcome.way.coins[0]
    assert pool is not None
    charms: dict[App, Data] = {chain.contract.nft: chain.state(outcome, 0, left.fields), **held}
    output = replace(pool.output, sats=outcome.value(left.sats))
    return chain.after(outcome, replace(pool, outpoint=NO_COIN, output=output, charms=charms))


def by_formula(port: PoolPort, name: str, names: tuple[str, str]) -> Market:
    """A constant-product pool without a description to run, such as one of the first release."""
    state, pair = port.state, (port.asset_a, port.asset_b)

    def run(side: int, units: int) -> Run:
        after = quote_swap(state, units, (Side.A, Side.B)[side]).after
        then = partial(by_formula, replace(port, state=after), name, names)
        return Run((state.a - after.a, state.b - after.b), (after.a, after.b), then)

    return Market(port.contract, name, pair, names, (state.a, state.b), state.lp, run)
