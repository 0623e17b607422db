"""Finds and quotes routes on a chain, and sends a swap along one."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial

import anyio

from grail.calls.user_warnings import warn
from grail.client.arguments.call_options import SendOptions
from grail.client.async_app import AsyncDeployedApp
from grail.client.chain.exchanges.dry_runs import DryRuns
from grail.client.chain.exchanges.known_classes import attach_known_class
from grail.client.chain.exchanges.listing import list_exchanges
from grail.client.chain.exchanges.markets import (
    build_current_market,
    build_swap_call,
    find_exchange,
    make_search_budget,
    snapshot_market,
)
from grail.client.chain.max_amount.whole_balance import resolve_amount
from grail.client.chain.together.steps import ChainStep, StepSender
from grail.client.exchanges.hop_cost import estimate_hop_cost
from grail.client.exchanges.market import Quotes, get_pair_sales
from grail.client.exchanges.paths import (
    POOL_VSIZE,
    PathQuote,
    build_hops,
    quote_path,
)
from grail.client.exchanges.swap_order import Order, describe_last_quote
from grail.client.exchanges.trade_fees import TradeFee, report_trade_fee
from grail.client.guards.name_clashes import AppWarning
from grail.client.guards.repeats import check_repeated_swap
from grail.client.together.checks import check_path_fits_one_swap
from grail.client.together.linked import Source
from grail.client.together.receipts import SwapReceipt, TogetherReceipt
from grail.client.together.routes import (
    ROUTE_EXAMPLE,
    Route,
    add_network_fee,
    build_route,
    quote_best_path,
    read_output_tokens,
    read_pools,
    read_route_size,
    read_size,
)
from grail.draft.fee_limit import FeeLimit
from grail.errors import GrailError
from grail.payments.operation import make_intent
from grail.payments.send import Payer
from grail.payments.session import Session
from grail.protocol.charms.app import App
from grail.wallet.names import Pool, Token


async def find_route(
    session: Session,
    give: Token,
    take: Token,
    units: int | str | None = None,
    buy: int | str | None = None,
    *,
    fee_rate: int | None = None,
    among: Sequence[Pool] | None = None,
    is_server: bool = False,
) -> Route:
    """The best path between two tokens, after the transaction's fee. See `Connection.route`.

    The fee counts as the units that its sats would buy as zkBTC. If they buy none, it is left out.
    A server searches in a thread, so that it can answer other requests meanwhile.
    """
    labels = session.labels
    height = (await session.refresh()).height
    token_pair = (labels.resolve_token(give), labels.resolve_token(take))
    size = read_route_size(labels, token_pair, units, buy)
    if among is None:
        apps = await list_exchanges(session)
    else:
        apps = [await find_exchange(session, contract) for contract in {*read_pools(labels, among)}]
    in_thread = is_server and not any(map(reads_other_apps, apps))
    build_market = snapshot_market if in_thread else build_current_market
    usable = list[Quotes]()
    unconfirmed = list[Quotes]()
    for app in sorted(apps, key=lambda app: bytes(app.contract)):
        with suppress(GrailError):
            pool = app.get_chain_state().pool
            is_usable = pool is not None and pool.is_spendable(height, unconfirmed=False)
            (usable if is_usable else unconfirmed).extend(build_market(app).list_pair_markets())
    budget = make_search_budget(apps if among is None else ())
    rate = session.fee_rate(fee_rate)
    if among is not None:  # the user says that these are exchanges
        usable = [replace(market, is_declared=True) for market in usable]
    fee = rate * POOL_VSIZE
    estimate = partial(estimate_hop_cost, usable, session.zkbtc.token, token_pair, size, fee)
    hop_cost = await _run_trials(partial(estimate, budget=budget), in_thread=in_thread)
    per_sat = hop_cost / fee if hop_cost else 0

    async def search_markets(markets: Sequence[Quotes]) -> PathQuote:
        search = partial(
            quote_best_path,
            markets,
            labels,
            token_pair,
            size,
            hop_cost=hop_cost,
            per_sat=per_sat,
            unconfirmed=unconfirmed,
            budget=budget,
        )
        return await _run_trials(search, in_thread=in_thread)

    dry_runs = DryRuns(session, {app.contract: app for app in apps}, budget)
    route = build_route(
        await dry_runs.find_best_working_path(usable, search_markets),
        size[0] if size[1] else None,
        labels,
    )
    if dry_runs.skip_warning:
        warn(AppWarning(dry_runs.skip_warning))
    route = replace(route, passed_over=dry_runs.skip_warning)
    return replace(add_network_fee(route, rate), fee_rate=fee_rate)


async def quote_route_through(
    session: Session,
    pools: Sequence[Pool],
    give: Token,
    units: int | None = None,
    buy: int | None = None,
    *,
    get: Token | None = None,
) -> Route:
    """What a swap through these exchanges, in this order, gives now. Raises `InvalidInput`."""
    labels = session.labels
    size, buying = read_size(units, buy, ROUTE_EXAMPLE)
    apps = [await find_exchange(session, pool) for pool in read_pools(labels, pools)]
    check_path_fits_one_swap(apps)
    markets = [*map(snapshot_market, apps)]
    hops = build_hops(markets, labels.resolve_token(give), read_output_tokens(labels, get))

    def measure_route() -> Route:
        return build_route(quote_path(hops, size, buying=buying), size if buying else None, labels)

    route = await _run_trials(measure_route, in_thread=not any(map(reads_other_apps, apps)))
    return add_network_fee(route, session.rate)


def reads_other_apps(app: AsyncDeployedApp) -> bool:
    """Whether its trades need the live ledger, which only the event loop may read."""
    methods = app.description.methods.values()
    return bool(app.description.apps) or any(method.has_requests for method in methods)


async def _run_trials[T](trials: Callable[[], T], *, in_thread: bool) -> T:
    return await anyio.to_thread.run_sync(trials) if in_thread else trials()


async def find_output_token(
    session: Session, pools: Sequence[Pool], give: Token, get: Sequence[Token]
) -> App:
    """The token that a swap with these arguments would get. Raises `InvalidInput`."""
    labels = session.labels
    apps = [await find_exchange(session, pool) for pool in read_pools(labels, pools)]
    markets = [build_current_market(app) for app in apps]
    return build_hops(markets, labels.resolve_token(give), read_output_tokens(labels, get))[-1].take


async def swap_along(wallet: Payer, order: Order, options: SendOptions) -> SwapReceipt:
    """Send a swap over a path of pools."""
    once, fee_rate, fee_limit, patience = options
    session = wallet.session
    labels = wallet.labels
    apps = [await find_exchange(session, pool) for pool in order.pools]
    check_path_fits_one_swap(apps)
    apps_with_classes = [*map(attach_known_class, apps)]

    def load_markets() -> list[Quotes]:
        return [build_current_market(app, wallet.account.script) for app in apps]

    path = build_hops(load_markets(), order.give, order.gets)
    quotes = list[PathQuote]()
    names = [labels.format_token(token) for token in (order.give, *(hop.take for hop in path))]
    identity = [[*map(bytes, order.pools)], str(order.give), order.written_size, order.buying]
    identity += [str(hop.take) for hop in path if hop.market.siblings]
    intent = make_intent("swap", identity, once)
    size = await resolve_amount(wallet, order.written_size, order.give, intent, is_trade=True)
    order = replace(order, size=size.initial_units)

    def build_steps() -> list[ChainStep]:
        nonlocal order
        order = replace(order, size=size.measure())
        quotes.append(quote := order.quote(load_markets(), session.ledger.height, quotes))
        return [
            ChainStep(
                app,
                *build_swap_call(app, hop.side, hop.give, fill.offered, hop.market),
                {sales[index].amount: Source(index - 1, names[index])} if index else {},
            )
            for index, (app, hop, fill) in enumerate(
                zip(apps_with_classes, quote.hops, quote.fills, strict=True)
            )
        ]

    sales = [get_pair_sales(a.description, a.name)[h.side] for a, h in zip(apps, path, strict=True)]
    initial_quotes = list[PathQuote]()
    expected = None
    with suppress(GrailError):  # `steps` reports the error, unless the call is a repeat
        initial_quotes = [] if order.shown else [quote_path(path, order.size, buying=order.buying)]
        expected = order.make_expected_result(
            order.shown or initial_quotes[0], names, session.ledger.height
        )
    sats = (
        order.size
        if names[-1 if order.buying else 0] == labels.format_token(session.zkbtc.token)
        else 0
    )
    limits = order.make_limits(FeeLimit(fee_limit, sats), expected)
    actions = [(app, sale.method.name) for app, sale in zip(apps_with_classes, sales, strict=True)]
    if fee_rate is None and order.shown is not None:
        fee_rate = order.shown.fee_rate
    sender = StepSender(wallet, "swap", identity, actions, build_steps, limits, order.deadline)
    sender.signer_note = lambda: describe_last_quote(order, quotes)
    sender.remainder = lambda _: size.describe_remainder(order.size - quotes[-1].paid)
    with size.explain_missed_limit():
        receipt = await sender.send(once, patience, fee_rate)
    amount_in = -receipt.steps[0].gets[names[0]]
    amount_out = receipt.steps[-1].gets[names[-1]]
    fee = TradeFee(0)
    if len(apps) == 1:
        # After a conflict, only the last quote has the state in which the swap was made.
        [(market, side)] = quotes[-1].hops if quotes else path
        fee = report_trade_fee(market, side, amount_in, amount_out, is_repeat=receipt.earlier)
    swap_receipt = SwapReceipt(  # type: ignore[call-arg]  # mypy misses the InitVar
        **{name: getattr(receipt, name) for name in TogetherReceipt.__dataclass_fields__},
        amount_in=amount_in,
        amount_out=amount_out,
        overtaken=()
        if receipt.earlier
        else order.list_superseded_outputs([*initial_quotes, *quotes]),
        pool_fee=fee.units,
        _trade_fee=fee,
        _offered=0 if order.buying else order.size,
        names=(names[0], names[-1]),
    )
    check_repeated_swap(order, swap_receipt, labels)
    return swap_receipt
