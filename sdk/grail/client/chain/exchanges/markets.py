"""The exchanges of a real network, as markets that run their descriptions or their classes."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from dataclasses import replace
from fractions import Fraction
from functools import cache, partial
from typing import TYPE_CHECKING, cast

from grail.apps.pool.quotes import PoolPort, Side, quote_swap
from grail.apps.pool.rules import SCALE
from grail.client.arguments.app_arguments import Arguments
from grail.client.async_app import AsyncDeployedApp
from grail.client.chain.apps.local_trust import has_declared_trades, is_trusted
from grail.client.chain.apps.lookalikes import find_own_token_problems
from grail.client.chain.exchanges.known_classes import attach_known_class
from grail.client.chain.exchanges.listing import list_exchanges
from grail.client.chain.find_app import find_app
from grail.client.chain.metrics.chain_state import find_program
from grail.client.chain.prices.feeds import PricesAtHeight
from grail.client.exchanges.budget import SearchBudget
from grail.client.exchanges.class_trades import ClassQuoter, can_quote_by_class
from grail.client.exchanges.declarations import ExchangeClass, ExchangeState
from grail.client.exchanges.declared_price import find_price_function, read_declared_price
from grail.client.exchanges.market import (
    Quotes,
    Run,
    Siblings,
    get_pair_sales,
    list_trading_pairs,
    make_not_an_exchange_error,
)
from grail.client.prices.feed import PriceFeed
from grail.client.prices.records import StandingPrice
from grail.client.prices.trades import NO_TRADE_PRICES, TradePrices, takes_prices
from grail.contract.circuits.work import OverBudget
from grail.contract.compiled.description import Method
from grail.contract.compiled.description_checks.sales import OWN_TOKEN, Sale
from grail.contract.compiled.execution_paths import ExecutionPath, Outcome
from grail.contract.datatypes.maps.tree import Tree
from grail.contract.datatypes.own_tokens.fields import list_own_token_fields
from grail.contract.execution.debug.chain_context import read_call_context, read_main_utxo
from grail.contract.execution.debug.recorded import Recorded
from grail.contract.execution.plain.around import ReplayResolver
from grail.contract.execution.plain.stored import Stored
from grail.display.amounts import NO_DECIMALS, Denominations
from grail.draft.app_call import NO_COIN, AppCall, AppOnChain, Asked, Planned, draft_app_calls
from grail.draft.draft import CARRIER, Purse
from grail.draft.other_apps import follow_route
from grail.errors import GrailError, InvalidInput, Unsatisfied
from grail.payments.session import Session
from grail.protocol.charms.app import App, Contract, Data, fe, script_fe
from grail.protocol.charms.fact_list import Name

if TYPE_CHECKING:
    from grail.contract.execution.plain.app import PlainApp


async def find_exchange(session: Session, contract: Contract) -> AsyncDeployedApp:
    """Open an exchange. Raises `InvalidInput` for anything else, and the errors of `find_app`."""
    await session.refresh()
    bundle = session.ledger.bundles.get(contract.vk)
    if bundle is not None and bundle.about is None and contract.vk not in session.apps.pools:
        raise make_not_an_exchange_error(session.labels.format_token(contract.token))
    app = await find_app(session, contract)
    get_pair_sales(app.description, app.name)
    return app


async def list_markets(session: Session) -> list[Quotes]:
    """Return the current market of each pair of each exchange. They share one budget."""
    apps = await list_exchanges(session)
    markets = list[Quotes]()
    budget = make_search_budget(apps)
    for app in apps:
        with suppress(GrailError):
            markets += map(budget.limit_market, build_current_market(app).list_pair_markets())
    return markets


def make_search_budget(apps: Iterable[AsyncDeployedApp]) -> SearchBudget:
    """A budget for those of these exchanges that the user has no reason to trust."""
    return SearchBudget(app.contract for app in apps if not is_trusted(app.session, app.contract))


def build_current_market(app: AsyncDeployedApp, sender: bytes = b"") -> Quotes:
    """An exchange at the last refresh, as it treats this sender. Raises `InvalidInput`."""
    return build_market_at(app, app.get_chain_state(), sender)


def snapshot_market(app: AsyncDeployedApp) -> Quotes:
    """As `build_current_market`, with a copy of the app's maps for later use in any thread."""
    return build_market_at(app, snapshot_chain(app.get_chain_state()))


def snapshot_chain(chain: AppOnChain) -> AppOnChain:
    """Return an app's state with a copy of its maps, which later refreshes do not change."""
    trees = [Tree(tree.shape, tree.save()) for tree in chain.trees_at(chain.pool)]

    def rewind_trees(_: object) -> Sequence[Tree]:
        for tree in trees:
            tree.rewind(0)
        return trees

    return replace(chain, trees_at=rewind_trees)


def sign_trade_prices(
    app: AsyncDeployedApp, chain: AppOnChain, past: Sequence[StandingPrice] | None = None
) -> TradePrices:
    """Sign an exchange's standing prices, or else `past` ones, for the state `chain`."""
    pairs = list_trading_pairs(app.description, app.name)
    if not takes_prices(pairs):
        return NO_TRADE_PRICES
    backend = PricesAtHeight(app.session, app.contract, chain.height, past)
    return TradePrices.from_feed(PriceFeed(app.reader.amounts, backend), pairs)


def build_market_at(
    app: AsyncDeployedApp, chain: AppOnChain, sender: bytes = b"", prices: TradePrices | None = None
) -> Quotes:
    """An exchange in the state `chain`, for its first two tokens. Raises `InvalidInput`.

    A market for a `sender` checks the limits of a swap, so its `sell` always runs the circuit.
    Without `prices`, its trades take the current standing prices.
    """
    market = build_circuit_market(app, chain, sender, prices)
    if market.source is None or not can_quote_by_class(market.source.app):
        return market
    market.source.app.divisions.described = app.description  # a trace would see later edits
    pairs = list_trading_pairs(app.description, app.name)
    return ClassQuoter(market.source, pairs, market, is_binding=bool(sender)).attach(market)


def build_circuit_market(
    app: AsyncDeployedApp, chain: AppOnChain, sender: bytes = b"", prices: TradePrices | None = None
) -> Quotes:
    """As `build_market_at`, but each trade solves its circuit."""
    pairs = list_trading_pairs(app.description, app.name)
    main_utxo = chain.pool
    assert main_utxo is not None
    tokens = {
        field_index: app.contract.token
        if field_index == OWN_TOKEN
        else chain.tokens.get(chain.pool_fields[field_index])
        for field_index in dict.fromkeys(sale.field for sales in pairs for sale in sales)
    }
    known_tokens = {
        field_index: token for field_index, token in tokens.items() if token is not None
    }
    names = {token: chain.shown(token) for token in known_tokens.values()}
    if len(names) < len(tokens):
        raise InvalidInput(f"{app.name} does not name two different tokens of this network")
    if problem := next(find_own_token_problems(app.name, chain), None):
        raise InvalidInput(problem, hint="do not use this app")
    fields = [name for name, _ in app.description.main_utxo.fields]
    shares = chain.pool_fields[fields.index("shares")] if "shares" in fields else 0
    minted_fields = {OWN_TOKEN, *map(fields.index, list_own_token_fields(app.description.apps))}
    name = app.name
    uses = _collect_peer_contracts(chain)
    declares_trades = has_declared_trades(app.session, app.contract)
    source = None
    if (plain := app.session.known_apps.exchange_classes.get(app.contract)) is not None:
        read_state = cache(partial(_read_exchange_state, plain, chain, sender))
        source = ExchangeClass(plain, read_state, _make_price_reader(app, plain))
    fixed_fee = None
    if app.contract.vk in app.session.apps.pools:
        fixed_fee = Fraction(chain.pool_fields[fields.index("fee")], SCALE)

    trade_prices = prices or sign_trade_prices(app, chain)

    def build_pair_market(index: int) -> Quotes:
        sales = pairs[index]
        pair = first, second = known_tokens[sales[0].field], known_tokens[sales[1].field]
        run = partial(_simulate_trade, app, chain, sender, trade_prices, sales, pair)
        mints = any(sale.field in minted_fields for sale in sales)
        paths = (path for sale in sales for path in sale.method.paths)
        has_other_sources = any(
            _has_other_sources(path) for path in paths if isinstance(path, ExecutionPath)
        )
        return Quotes(
            app.contract,
            name,
            pair,
            (names[first], names[second]),
            (main_utxo.units(first), main_utxo.units(second)),
            shares,
            partial(_run_untrusted, run),
            uses=uses,
            is_declared=declares_trades,
            index=index,
            siblings=Siblings(names, build_pair_market) if len(pairs) > 1 else None,
            mints=mints,
            needs_reserve=not (mints or has_other_sources or app.contract.token in pair),
            source=source,
            fixed_fee=fixed_fee,
            trade_prices=trade_prices,
            denominations=chain.denominations,
        )

    return build_pair_market(0)


def _make_price_reader(
    app: AsyncDeployedApp, plain: PlainApp
) -> Callable[[ExchangeState], float | None] | None:
    if find_price_function(plain.layout.app) is None:
        return None
    program = find_program(attach_known_class(app))
    assert program is not None
    return partial(read_declared_price, plain.layout.app, program.view_app)


def _read_exchange_state(plain: PlainApp, chain: AppOnChain, sender: bytes) -> ExchangeState:
    return ExchangeState(
        read_main_utxo(chain, plain),
        [Stored(tree.entries) for tree in chain.trees_at(chain.pool)],
        chain.height,
        script_fe(sender),
        (chain.contract.fe, fe(chain.context.network.id)),
        read_call_context(chain, plain, ReplayResolver({}, {}), has_maps=True),
    )


def _collect_peer_contracts(app: AppOnChain) -> frozenset[Contract]:
    return frozenset(
        contract
        for peer in app.peers.values()
        for contract in (peer.contract, *_collect_peer_contracts(peer))
    )


def _run_untrusted(run: Callable[[int, int], Run], side: int, units: int) -> Run:
    """Call `run`, which follows untrusted rules. Unexpected errors become `InvalidInput`."""
    try:
        return run(side, units)
    except (GrailError, OverBudget):
        raise
    except Exception as exc:
        raise InvalidInput(f"its description is inconsistent ({type(exc).__name__})") from exc


def build_swap_call(
    app: AsyncDeployedApp, side: int, give: App, units: int, market: Quotes
) -> tuple[Method, Arguments]:
    """The action and the arguments that offer units of a token, at the prices of `market`."""
    sale = get_pair_sales(app.description, app.name)[side]  # all pairs have the same parameters
    inputs = sale.build_arguments(give.fe, units, market.other(give).fe)
    return sale.method, Arguments((), inputs | _list_price_inputs(app, sale, market.trade_prices))


def _list_price_inputs(app: AsyncDeployedApp, sale: Sale, prices: TradePrices) -> dict[str, int]:
    inputs = dict[str, int]()
    for name, price in prices.get(sale).items():
        inputs |= sale.method.types[name].build_private_inputs(name, price, app.reader)
    return inputs


def _has_other_sources(path: ExecutionPath) -> bool:
    """Return whether a trade may pay out what other apps give, or what waits at the exchange."""
    return bool(path.links.calls or path.links.requests or Name.RECEIVED in path.reads)


def _simulate_trade(  # noqa: PLR0917 -- all but the last two are bound
    app: AsyncDeployedApp,
    chain: AppOnChain,
    sender: bytes,
    prices: TradePrices,
    sales: tuple[Sale, Sale],
    pair: tuple[App, App],
    side: int,
    units: int,
) -> Run:
    sale = sales[side]
    main_utxo = chain.pool
    assert main_utxo is not None
    inputs = sale.build_arguments(pair[side].fe, units, pair[1 - side].fe)
    request = Asked(sale.method, private=inputs | _list_price_inputs(app, sale, prices))
    try:
        outcome = chain.compute_outcome(request, sender)
    except Unsatisfied as exc:
        exc.call = _record_rejection(app, chain, request, sender) or exc.call
        raise
    coins = outcome.way.coins
    sender_id = script_fe(sender)
    payments = [
        payment
        for payment in outcome.way.payments
        if outcome.evaluate_terms(payment.to) != sender_id
    ]
    coin_units = [chain.evaluate_units(outcome, coin.units, chain.pool_fields) for coin in coins]
    payment_units = [
        chain.evaluate_units(outcome, payment.units, chain.pool_fields) for payment in payments
    ]
    flows = Counter(
        {
            token: main_utxo.units(token)
            for token in (*chain.find_known_tokens(), app.contract.token)
        }
    )
    flows[app.contract.token] += outcome.minted
    for amounts in (*coin_units, *payment_units):
        flows.subtract(amounts)
    sats = sum(
        outcome.evaluate_terms(terms)
        for terms in [c.sats for c in coins] + [p.sats for p in payments]
    )
    sats = sats - main_utxo.sats
    new_outputs = len(coins) - 1 + len(payments)
    links = outcome.way.links
    callees = list[Contract]()
    if _has_other_sources(outcome.way):
        planned = draft_on_credit(chain, request, sender)
        flows = Counter(planned.flows)
        sats = -planned.sats - planned.carrier
        callee_paths = (callee.outcome.way for callee in planned.called)
        callees = [callee.app.contract for callee in planned.called]
        new_outputs += sum(len(path.coins) - 1 + len(path.payments) for path in callee_paths)
    uses = [(follow_route(chain, use.route).contract, use.method) for use in links.uses]
    return Run(
        (flows[pair[0]], flows[pair[1]]),
        (coin_units[0].get(pair[0], 0), coin_units[0].get(pair[1], 0)),
        lambda: build_circuit_market(
            app, apply_outcome(chain, outcome, coin_units[0]), sender, prices
        ).select_pair(*pair),
        sats=max(sats, 0),
        carriers=CARRIER * new_outputs,
        takes_more=any(n < 0 for token, n in flows.items() if token not in pair),
        called=frozenset(callees),
        read=frozenset(contract for contract, method in uses if not method),
        other_tokens=tuple(
            chain.shown(token) for token, n in flows.items() if n > 0 and token not in pair
        ),
        pays_to_sender=len(payments) < len(outcome.way.payments),
        rebate=max(-sats, 0),
    )


def _record_rejection(
    app: AsyncDeployedApp, chain: AppOnChain, request: Asked, sender: bytes
) -> Recorded | None:
    """Repeat a rejected call with the app's class, if known, so that its record can be replayed.

    A swap opens the app by its id alone, and a description has no source lines.
    """
    plain = app.session.known_apps.exchange_classes.get(app.contract)
    if plain is not None and chain.description.python is None:
        description = replace(chain.description, python=plain)
        try:
            replace(chain, description=description).compute_outcome(request, sender)
        except Unsatisfied as exc:
            return cast(Recorded, exc.call)
    return None


def draft_on_credit(chain: AppOnChain, request: Asked, sender: bytes) -> Planned:
    """The call's transaction on credit, with made-up addresses for all but the sender."""

    def make_placeholder_script(owner: int) -> bytes:
        return sender if owner == script_fe(sender) else b"\x51\x20" + owner.to_bytes(32)

    call = AppCall(chain, request, make_placeholder_script)
    return draft_app_calls([call], Purse((), sender, 1), on_credit=True)[0]


def apply_outcome(chain: AppOnChain, outcome: Outcome, holdings: dict[App, int]) -> AppOnChain:
    """Return an app after an unsent call, which leaves these `holdings` in its main UTXO."""
    main_utxo = chain.pool
    main_output = outcome.way.main_utxo_after
    assert main_utxo is not None
    charms: dict[App, Data] = {
        chain.contract.nft: chain.state(outcome, 0, main_output.fields),
        **holdings,
    }
    output = replace(main_utxo.output, sats=outcome.evaluate_terms(main_output.sats))
    return chain.after(outcome, replace(main_utxo, outpoint=NO_COIN, output=output, charms=charms))


def build_constant_product_market(
    pool: PoolPort, name: str, names: tuple[str, str], denominations: Denominations = NO_DECIMALS
) -> Quotes:
    """A constant-product pool without a description to run, such as one of the first release."""
    state = pool.state
    pair = (pool.asset_a, pool.asset_b)

    def simulate_trade(side: int, units: int) -> Run:
        after = quote_swap(state, units, (Side.A, Side.B)[side]).after
        next_market = partial(
            build_constant_product_market, replace(pool, state=after), name, names, denominations
        )
        return Run((state.a - after.a, state.b - after.b), (after.a, after.b), next_market)

    return Quotes(
        pool.contract,
        name,
        pair,
        names,
        (state.a, state.b),
        state.lp,
        simulate_trade,
        fixed_fee=Fraction(state.fee, SCALE),
        denominations=denominations,
    )
