"""The API's endpoints that quote, add and remove liquidity, and collect its fees."""

from __future__ import annotations

from dataclasses import replace
from typing import Annotated, Any, Literal

from msgspec import Meta, Struct

from grail.calls.deferred import discard_deferred_callbacks
from grail.client.async_app import AsyncDeployedApp
from grail.client.chain.liquidity.providers import read_provider
from grail.client.liquidity import results
from grail.client.liquidity.prices import format_price_range, invert_range
from grail.client.liquidity.quoting import quote_request
from grail.client.liquidity.receipts import LiquidityReceipt
from grail.client.liquidity.steps import run_yielding
from grail.client.liquidity.terms import ADD, LiquidityTerms, Request
from grail.client.wallet import AsyncWallet
from grail.display import format_amount
from grail.errors import InvalidInput
from grail.page.api.balance_rows import make_reader
from grail.page.api.liquidity import (
    PositionId,
    PriceRange,
    PriceUnit,
    RangeInput,
    choose_direction,
    open_requested_pool,
    read_position_id,
    to_api_fields,
)
from grail.page.api.rejections import explain_rejections
from grail.page.api.swaps import Deadline
from grail.page.api.values import (
    Amount,
    AmountInput,
    Change,
    Decimals,
    Paying,
    Receipt,
    RequireUnits,
    Rows,
    Slippage,
    SlippagePercent,
    TokenName,
    WalletName,
    open_local_wallet,
    open_payer,
    parse_amount_field,
    read_slippage,
    to_api_receipt,
)
from grail.user_input.quantities import MAX
from grail.web.api import ApiCall

Terms = Annotated[
    str | None, Meta(description="A quote's `terms`, instead of amounts and a position.")
]


class _LiquidityWish(Paying, kw_only=True):
    position: PositionId = None
    price_unit: PriceUnit = ""
    slippage: Slippage | None = None
    slippage_percent: SlippagePercent = None
    require_units: RequireUnits = False


class DepositWish(_LiquidityWish, kw_only=True):
    """The most to pay of each token, or of one, which the other follows.

    "max" is the most that both balances allow. A pool with ranges needs the `prices` of a new
    position, or a `position` to enlarge. A quote needs no `wallet` for a new position.
    """

    wallet: WalletName = ""
    amounts: Annotated[dict[TokenName, AmountInput], Meta(max_length=2)] | Literal["max"] = {}  # noqa: RUF012 -- msgspec copies it
    prices: RangeInput = None


class LiquidityDeposit(DepositWish, kw_only=True):
    """A `DepositWish`; or the `terms` of its quote, to which it is held within the `slippage`."""

    wallet: WalletName
    terms: Terms = None
    deadline: Deadline | None = None


class RemovalWish(_LiquidityWish, kw_only=True):
    """The `part` of a position to remove: a percentage such as "50%", "max", or shares."""

    wallet: WalletName
    part: Annotated[str, Meta(max_length=400)] | None = None


class LiquidityRemoval(RemovalWish, kw_only=True):
    """A `RemovalWish`; or the `terms` of its quote, to which it is held within the `slippage`."""

    terms: Terms = None
    deadline: Deadline | None = None


class FeeCollection(Paying):
    """A position whose fees are collected. A wallet's only position needs no id."""

    wallet: WalletName
    position: PositionId = None
    price_unit: PriceUnit = ""


class LiquidityQuote(Struct):
    """What adding or removing would do now. `returns` is what leaving at once would pay back.

    `size` counts shares, or the pool's own measure of a range. A call with these `terms` trusts the
    pool's `price`, which may be false: show it to the user, and the `warnings` too. It also accepts
    the loss that a `loss_warning` states, so let the user confirm that. A deposit never pays more
    than `max_in`. It has a `price_impact`, from 0 to 1, if it differs from the pool's mix.
    """

    gets: dict[str, Change]
    size: Amount
    position: Amount | None
    share: float | None
    prices: PriceRange
    in_range: bool | None
    price: float | None
    price_unit: str
    returns: dict[str, Amount] | None
    max_in: dict[str, Amount] | None
    price_impact: float | None
    loss_warning: str
    terms: str
    rows: Rows
    decimals: Decimals
    warnings: list[str]


def _read_amounts(app: AsyncDeployedApp, wish: DepositWish) -> tuple[Any, Any]:
    """Return the two amounts of a wallet's call."""
    if isinstance(wish.amounts, str):
        return MAX, None
    if not wish.amounts and getattr(wish, "terms", None) is None:
        raise InvalidInput("the amount to add is missing", hint="enter an amount of either token")
    labels = app.labels
    texts = []
    for name, value in wish.amounts.items():
        token = labels.resolve_token(name)
        units = parse_amount_field(
            labels, labels.format_token(token), value, [token], require_units=wish.require_units
        )
        texts.append(format_amount(units, labels.get_denomination(token)))
    first, second, *_ = *texts, None, None
    return first, second


def _read_part(wish: RemovalWish) -> Any:
    part = wish.part
    if part is None and getattr(wish, "terms", None) is None:
        raise InvalidInput(
            "the part of the liquidity to remove is missing",
            hint='send a "part" such as "50%", or "max"',
        )
    return int(part) if part and part.isascii() and part.isdecimal() else part


def _read_pool_or_terms(app: AsyncDeployedApp, text: str | None) -> Any:
    if text is None:
        return app
    terms = LiquidityTerms.decode(text)
    if terms.pool != app.contract:
        raise InvalidInput(
            f"terms: the quote is for a different pool, not {app.name}", hint="request a new quote"
        )
    return terms


def _read_slippage(wish: _LiquidityWish) -> int | None:
    if wish.slippage_percent is None:
        return wish.slippage
    return read_slippage(None, wish.slippage_percent)


def _adapt_quote(
    call: ApiCall, app: AsyncDeployedApp, quote: results.LiquidityQuote, wish: _LiquidityWish
) -> results.LiquidityQuote:
    """Return a quote in the units that its wish names, and report its warning."""
    _read_slippage(wish)  # a preview reports a mistyped limit, before the user sends it
    if wish.price_unit:
        unit = choose_direction(read_provider(app), wish.price_unit).unit
        quote = quote if quote.price_unit == unit else quote.flip()
    if wish.in_btc:
        reader = make_reader(call, in_btc=True)
        quote = replace(quote, _tokens=tuple(map(reader.get_unit, quote.gets)))
    if quote.warning:
        call.warnings.append(quote.warning)
    return quote


def _to_api_quote(call: ApiCall, quote: results.LiquidityQuote) -> LiquidityQuote:
    names = LiquidityQuote.__struct_fields__[:-3]
    return LiquidityQuote(
        **to_api_fields(quote.as_dict(), *names),
        rows=[(str(label), str(text)) for label, text in quote._rows()],  # noqa: SLF001
        decimals=dict(call.session.labels.denominations.select(quote.gets).decimals),
        warnings=[],  # `add_call_report` adds them
    )


async def _to_api_receipt(
    wallet: AsyncWallet, receipt: LiquidityReceipt, body: _LiquidityWish | FeeCollection
) -> Receipt:
    api_receipt = await to_api_receipt(wallet, receipt, in_btc=body.in_btc)
    rows = receipt.liquidity_rows
    if receipt.prices is not None and body.price_unit:
        is_flipped = body.price_unit != receipt.price_unit
        prices = invert_range(receipt.prices) if is_flipped else receipt.prices
        rows = [("range", format_price_range(prices, body.price_unit, is_typable=True))]
    api_receipt.rows = [*rows, *api_receipt.rows]
    return api_receipt


async def _open_pool(call: ApiCall, body: _LiquidityWish | FeeCollection) -> AsyncDeployedApp:
    """Open the pool of a paying call, and reject a unit that its receipt could not have."""
    app = await open_requested_pool(call)
    if body.price_unit:
        choose_direction(read_provider(app), body.price_unit)
    return app


async def quote_add_liquidity(call: ApiCall, body: DepositWish) -> LiquidityQuote:
    """What a deposit would pay and get now. Nothing is sent."""
    return _to_api_quote(call, await make_deposit_quote(call, body))


async def make_deposit_quote(call: ApiCall, body: DepositWish) -> results.LiquidityQuote:
    """Quote a deposit. Raises `InvalidInput` and `Refused`."""
    app = await open_requested_pool(call)
    amounts = _read_amounts(app, body)
    position = read_position_id(body.position)
    with explain_rejections(app), discard_deferred_callbacks():
        if body.wallet:
            wallet = open_local_wallet(call.session, body.wallet)
            quote = await wallet.quote_add_liquidity(
                app, *amounts, prices=body.prices, position=position
            )
        elif MAX in amounts or position is not None:
            raise InvalidInput('"max" and a position need a wallet', hint="connect or choose one")
        else:
            request = Request(ADD, amounts, body.prices)
            quote = await run_yielding(quote_request(read_provider(app), request))
    return _adapt_quote(call, app, quote, body)


async def quote_remove_liquidity(call: ApiCall, body: RemovalWish) -> LiquidityQuote:
    """What a removal would pay now, with the position's fees. Nothing is sent."""
    return _to_api_quote(call, await make_removal_quote(call, body))


async def make_removal_quote(call: ApiCall, body: RemovalWish) -> results.LiquidityQuote:
    """Quote a removal. Raises `InvalidInput` and `Refused`."""
    wallet = open_local_wallet(call.session, body.wallet)
    app = await open_requested_pool(call)
    position = read_position_id(body.position)
    with explain_rejections(app), discard_deferred_callbacks():
        quote = await wallet.quote_remove_liquidity(app, _read_part(body), position=position)
    return _adapt_quote(call, app, quote, body)


async def add_liquidity(call: ApiCall, body: LiquidityDeposit) -> Receipt:
    """Add liquidity to a pool, for shares or for a range of prices."""
    wallet = open_payer(call, body.wallet, body.balance_limits)
    app = await _open_pool(call, body)
    with explain_rejections(app), discard_deferred_callbacks():
        receipt = await wallet.add_liquidity(
            _read_pool_or_terms(app, body.terms),
            *_read_amounts(app, body),
            prices=body.prices,
            position=read_position_id(body.position),
            slippage=_read_slippage(body),
            deadline=body.deadline,
            fee_rate=body.fee_rate,
            once=call.once,
        )
    api_receipt = await _to_api_receipt(wallet, receipt, body)
    # Only the pool's author knows what its action returns. `returned` still has it.
    api_receipt.rows = [row for row in api_receipt.rows if row[0] != "result"]
    return api_receipt


async def remove_liquidity(call: ApiCall, body: LiquidityRemoval) -> Receipt:
    """Remove a part of a position, and receive its tokens and its fees."""
    wallet = open_payer(call, body.wallet, body.balance_limits)
    app = await _open_pool(call, body)
    with explain_rejections(app), discard_deferred_callbacks():
        receipt = await wallet.remove_liquidity(
            _read_pool_or_terms(app, body.terms),
            _read_part(body),
            position=read_position_id(body.position),
            slippage=_read_slippage(body),
            deadline=body.deadline,
            fee_rate=body.fee_rate,
            once=call.once,
        )
    return await _to_api_receipt(wallet, receipt, body)


async def collect_fees(call: ApiCall, body: FeeCollection) -> Receipt:
    """Receive the unpaid fees of a range, and leave its liquidity in the pool."""
    wallet = open_payer(call, body.wallet, body.balance_limits)
    app = await _open_pool(call, body)
    with explain_rejections(app), discard_deferred_callbacks():
        receipt = await wallet.collect_fees(
            app, position=read_position_id(body.position), fee_rate=body.fee_rate, once=call.once
        )
    return await _to_api_receipt(wallet, receipt, body)
