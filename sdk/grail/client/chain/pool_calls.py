"""A wallet's methods for pools: swap tokens, add liquidity, remove liquidity.

`swap` works for every app that declares `Trades`, and the other two need `LiquidityActions` too.
Each computes an action's arguments from the present state, and carries it out like `wallet.use`.
"""

from __future__ import annotations

from grail.runtime.lazy_imports import NON_STANDARD_MODULES

__lazy_modules__ = NON_STANDARD_MODULES

from collections.abc import Sequence
from dataclasses import replace

from grail.apps.pool.quotes import (
    get_pool_port,
)
from grail.calls.name_hints import explain_keywords
from grail.calls.open_payments import tracks_payments
from grail.client.arguments.app_arguments import Arguments
from grail.client.arguments.call_options import SendOptions
from grail.client.async_app import AsyncDeployedApp
from grail.client.chain.exchanges.known_classes import attach_known_class, record_handle_classes
from grail.client.chain.exchanges.markets import (
    build_constant_product_market,
    build_current_market,
    build_swap_call,
    find_exchange,
)
from grail.client.chain.exchanges.routing import swap_along
from grail.client.chain.liquidity.calls import send_request
from grail.client.exchanges.market import Quotes, Run, get_pair_sales
from grail.client.exchanges.paths import PathQuote, build_hops
from grail.client.exchanges.swap_order import describe_last_quote, read_swap_order
from grail.client.exchanges.trade_fees import report_trade_fee
from grail.client.guards.repeats import check_repeated_swap
from grail.client.liquidity.arguments import Position, Prices, check_amount_types
from grail.client.liquidity.receipts import LiquidityReceipt
from grail.client.liquidity.results import LiquidityQuote
from grail.client.liquidity.terms import ADD, REMOVE, LiquidityTerms, Request
from grail.client.together.receipts import StepReceipt, SwapReceipt
from grail.client.together.routes import (
    SLIPPAGE_HINT,
    HasRoute,
    Route,
    reject_forked_pool,
)
from grail.display.amounts import format_short_amount
from grail.draft.fee_limit import FeeLimit
from grail.errors import InvalidInput, LimitMissed
from grail.payments.receipt import Receipt
from grail.payments.send import Payer
from grail.types import OutPoint
from grail.user_input.quantities import (
    has_amount_text,
)
from grail.wallet.named_values import Gets
from grail.wallet.names import Pool, Token

MIN_OUT_HINT = "set the minimum that you accept with min_out= or --min-out"


@tracks_payments
@explain_keywords
async def swap(
    wallet: Payer,
    pool: Pool | Sequence[Pool] | Route | HasRoute,
    give: Token | None = None,
    amount: int | str | None = None,
    *,
    get: Token | Sequence[Token] | None = None,
    min_out: int | str | None = None,
    buy: int | str | None = None,
    max_in: int | str | None = None,
    slippage: int | str | None = None,
    deadline: int | None = None,
    patience: float = 0,
    fee_rate: int | None = None,
    fee_limit: int | None = None,
    once: str | None = None,
) -> SwapReceipt:
    """Pay units of `give` into a pool, for at least `min_out` units of the pool's other token.

    A pool is any app that declares `grail.Trades`. With a list of pools, each gets what the one
    before it gave, all in one transaction. A route or a quote needs no `give` and no `amount`. With
    `buy` in place of `amount`, the swap pays as little as gives `buy` units, and at most `max_in`.
    It gives more than `buy` only if one unit less would give too few.

    The amount "max" offers all units that the wallet can spend now, and warns of any that stay.

    A pool of more than two tokens needs `get`: the token to get, or a list with one for each pool.

    Without `min_out`, or if it is 0 (unlike in Uniswap), the minimum is half a percent below the
    quote. The swap is then also refused if others' unconfirmed trades have made the result a tenth
    worse. `slippage` replaces that half percent, in basis points: 100, or "1%".

    A large swap moves the price, so it gets less than it would at the pool's present price. It is
    rejected (PriceUnfair) if this, or a fee above a tenth, costs more than a tenth of the result.
    `min_out`, `max_in` or a `slippage` above the loss accept that. An exchange's quote accepts up
    to three quarters. `min_out=1` accepts any price.

    The result is rounded down to whole units, so a part of the payment may buy nothing. If this
    part is more than a tenth of the payment, it stays in the wallet.

    If the pool has too many unconfirmed uses, this waits up to `patience` seconds for a block, and
    then raises `ChainFull`. Raises `Refused` (StaleTip) if the result would be below `min_out`, or
    after the height `deadline`.
    """
    options = SendOptions.read(once, fee_rate, fee_limit, patience)
    if has_amount_text(amount, buy, min_out, max_in):
        await wallet.session.refresh()
    reject_forked_pool(pool)
    order = read_swap_order(
        wallet.labels,
        pool,
        give,
        amount,
        buy,
        min_out,
        max_in,
        deadline,
        get,
        slippage,
    )
    session = wallet.session
    record_handle_classes(session, pool)
    if not order.is_direct:
        return await swap_along(wallet, order, options)
    contract = order.pools[0]
    token = order.give
    amount = order.size
    min_out = order.bound
    app = await find_exchange(session, contract)
    market = _build_swap_market(app, wallet.account.script)
    if market.siblings:
        return await swap_along(wallet, order, options)
    [(_, side)] = build_hops([market], token, order.gets)
    name_in = market.names[side]
    name_out = market.names[1 - side]
    sale = get_pair_sales(app.description, app.name)[side]
    action = sale.method.name
    quotes = list[PathQuote]()
    last_state, quoted_outpoints = app.get_chain_state(), list[OutPoint]()

    def quote_arguments() -> Arguments:
        nonlocal last_state, market
        if (
            chain := app.get_chain_state()
        ) != last_state or sale.prices:  # an oracle needs no transaction
            last_state, market = chain, _build_swap_market(app, wallet.account.script)
        assert chain.pool is not None
        try:
            quotes.append(order.quote([market], session.ledger.height, quotes))
        except LimitMissed as exc:
            if quoted_outpoints and (spender := session.ledger.get_spender(quoted_outpoints[-1])):
                quoted = format_short_amount(quotes[-1].taken, market.get_denomination(1 - side))
                message = f"{exc.args[0]}; {spender} was faster, the quote was {quoted}"
                exc.args = (message, *exc.args[1:])
            raise
        quoted_outpoints.append(chain.pool.outpoint)
        return build_swap_call(app, side, token, quotes[-1].fills[0].offered, market)[1]

    operation = await attach_known_class(app).operation(
        wallet,
        action,
        "swap",
        # These values identify a repeated call. They are stored, so the None must stay.
        [bytes(contract), str(token), amount, None],
        quote_arguments,
        fee_limit=FeeLimit(options.fee_limit, amount if token == session.zkbtc.token else 0),
        slippage=order.slippage if min_out is None else None,
        hint=f"{SLIPPAGE_HINT}; or {MIN_OUT_HINT}",
    )
    operation = replace(
        operation, deadline=order.deadline, signer_note=lambda: describe_last_quote(order, quotes)
    )
    receipt = await app.send(
        wallet, operation, once=once, patience=options.patience, fee_rate=options.fee_rate
    )
    amount_in = -receipt.gets.get(name_in, -amount)
    amount_out = receipt.gets.get(name_out, 0)
    flows = Gets(receipt.gets, wallet.labels)
    members = "opened", "paid", "returned", "called", "wrote", "events"
    display_members = "_entry_labels", "_changes", "_has_decimals", "_formatter"
    details = {member: getattr(receipt, member) for member in (*members, *display_members)}
    fee = report_trade_fee(market, side, amount_in, amount_out, is_repeat=receipt.earlier)
    swap_receipt = SwapReceipt(  # type: ignore[call-arg]  # mypy misses the InitVar
        **{name: getattr(receipt, name) for name in Receipt.__dataclass_fields__},
        gets=flows,
        steps=(StepReceipt(app.name, action, flows, **details),),
        amount_in=amount_in,
        amount_out=amount_out,
        overtaken=() if receipt.earlier else order.list_superseded_outputs(quotes),
        pool_fee=fee.units,
        _trade_fee=fee,
        _offered=order.size,
        names=(name_in, name_out),
    )
    check_repeated_swap(order, swap_receipt, wallet.labels)
    return swap_receipt


def _build_swap_market(app: AsyncDeployedApp, sender: bytes) -> Quotes:
    """As `build_current_market`, but try the shipped pool's quicker formula before its action."""
    market = build_current_market(app, sender)
    if app.contract.vk != app.session.apps.pool.vk:
        return market
    formula = build_constant_product_market(
        get_pool_port(app.session, app.contract), market.name, market.names, market.denominations
    )

    def simulate_trade(side: int, units: int) -> Run:
        try:
            return formula.run(side, units)
        except InvalidInput:
            return market.run(side, units)

    return replace(market, run=simulate_trade)


@tracks_payments
async def add_liquidity(
    wallet: Payer,
    pool: Pool | LiquidityQuote | LiquidityTerms,
    a: int | str | None = None,
    b: int | str | None = None,
    *,
    prices: Prices = None,
    position: Position = None,
    slippage: int | str | None = None,
    min_out: int | str | None = None,
    deadline: int | None = None,
    fee_rate: int | None = None,
    fee_limit: int | None = None,
    once: str | None = None,
) -> LiquidityReceipt:
    """Pay at most `a` and `b` into a pool, for shares or for a range of prices.

    With one amount, such as "0.5 BTC", the other follows. "max" takes the most that both balances
    allow. A pool with ranges needs `prices`: two such as "60_000 USD", with None for an open end,
    or "full". Or `position` names a range to enlarge. A quote needs none of these.

    Raises `LimitMissed` if the result is worse than the quote by more than `slippage` (by default
    "0.5%"), if it is fewer than `min_out` shares, or after the height `deadline`. Without a quote,
    it is also raised if others' unconfirmed calls have moved the price by a tenth.

    A pool's price may be false. So a call without a quote raises `Refused` (PriceUnfair) unless
    two amounts fit that price, or the pool is deep and others have not just moved it. It is also
    raised if the deposit loses over a tenth to its own price impact, unless `slippage` is higher.
    Two amounts with `min_out` accept any price within these limits.
    """
    request = Request(ADD, (a, b), prices, position)
    check_amount_types(request)
    return await send_request(
        wallet,
        pool,
        request,
        slippage=slippage,
        min_out=min_out,
        deadline=deadline,
        fee_rate=fee_rate,
        fee_limit=fee_limit,
        once=once,
    )


@tracks_payments
async def remove_liquidity(
    wallet: Payer,
    pool: Pool | LiquidityQuote | LiquidityTerms,
    shares: int | str | None = None,
    *,
    position: Position = None,
    slippage: int | str | None = None,
    min_out: tuple[int | str, int | str] | None = None,
    deadline: int | None = None,
    fee_rate: int | None = None,
    fee_limit: int | None = None,
    once: str | None = None,
) -> LiquidityReceipt:
    """Remove a part such as "50%", all with "max", or a number of shares, for both tokens.

    A wallet with several ranges names its `position`. A range also pays its fees. A quote needs
    neither argument.

    Raises `LimitMissed` if the result is worse than the quote by more than `slippage` (by default
    "0.5%"), if it is below `min_out`, or after the height `deadline`. Without a quote, it is also
    raised if others' unconfirmed calls have moved the price by a tenth. `min_out` has a minimum for
    each token. If both are above 0, they replace the default slippage and that tenth.

    Raises `Refused` (PriceUnfair) if rounding would cost over a tenth, unless the call has a quote,
    `min_out` or a higher `slippage`.
    """
    request = Request(REMOVE, (shares,), position=position)
    check_amount_types(request)
    return await send_request(
        wallet,
        pool,
        request,
        slippage=slippage,
        min_out=min_out,
        deadline=deadline,
        fee_rate=fee_rate,
        fee_limit=fee_limit,
        once=once,
    )
