"""The API's endpoints for an exchange's market and limit orders.

Each path names the exchange and never a desk, since a lookalike could keep the tokens (threat L17).
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import replace
from functools import partial
from itertools import islice
from typing import Annotated

from msgspec import Meta, Struct

from grail.client.async_app import AsyncDeployedApp
from grail.client.chain.apps.deployed_list import format_app_name
from grail.client.chain.find_app import find_app
from grail.client.chain.max_amount.whole_balance import QUOTE_INTENT, WholeBalance
from grail.client.chain.orders.async_desk import AsyncOrderDesk
from grail.client.chain.orders.chosen_desks import find_chosen_desk, read_desk_orders
from grail.client.orders.limits import find_order_loss, quote_whole_order
from grail.client.orders.listing import DeskOrders
from grail.client.orders.terms import OrderTerms
from grail.client.orders.views import PlacedOrder, State
from grail.display import format_amount
from grail.errors import GrailError, InvalidInput
from grail.page.api.balance_rows import make_reader
from grail.page.api.values import (
    Amount,
    AmountInput,
    AmountOrMax,
    BalanceLimits,
    InBtc,
    Input,
    Payee,
    Paying,
    Receipt,
    RequireUnits,
    Slippage,
    TokenName,
    WalletName,
    open_local_wallet,
    open_payer,
    parse_amount_field,
    resolve_contract,
    to_api_receipt,
)
from grail.payments.operation import CoinPolicy
from grail.payments.prepared_call import SignatureNeeded
from grail.payments.session import Session
from grail.protocol.charms.app import App, Contract
from grail.user_input.quantities import MAX, is_max_word, keep_unit
from grail.web.api import ApiCall, NotFound

FINISHED_ORDERS = 10
"""The default number of finished orders in a list."""


class OrderWish(Input):
    """A sale of `amount` of the token `give`, for the exchange's other token.

    Its limit is `min_out`, a `price` such as "70000 USD", or else `slippage` below the quote.
    It can be filled for `blocks`, and taken back after `delay`. The keeper gets `tip` sats.
    """

    give: TokenName
    amount: AmountOrMax
    min_out: AmountInput | None = None
    price: Annotated[str, Meta(max_length=400)] | None = None
    slippage: Slippage | None = None
    blocks: int | None = None
    delay: int | None = None
    tip: AmountInput | None = None
    require_units: RequireUnits = False
    in_btc: InBtc = False


class OrderToPreview(OrderWish, kw_only=True):
    """An `OrderWish`. Only the amount "max" needs a `wallet`."""

    wallet: WalletName | None = None


class NewOrder(OrderWish, kw_only=True):
    """An `OrderWish` that a wallet pays. `fee_rate` is in sats per virtual byte."""

    wallet: WalletName
    fee_rate: int | None = None
    balance_limits: BalanceLimits = None


class OrderPreview(Struct):
    """An order's limit and expiry. `amount_out` is what the exchange would pay for it now."""

    amount_in: Amount
    min_out: Amount
    amount_out: Amount
    expires: int
    warnings: list[str] = []


class OrdersQuery(Input):
    """The owner, by default everybody, and the number of finished orders to list."""

    owner: Payee = ""
    finished: Annotated[int, Meta(ge=0, le=1_000)] = FINISHED_ORDERS


class DeskOrder(Struct):
    """An order. `amount_out` is what its fill has paid. Fills end with the block `expires`.

    The heights `cancel_until` and `take_back_at` are null while the order is in no block.
    An open order has the exchange's present `quote` for it, and the `reason` why it waits.
    """

    id: str
    owner: str
    state: State
    sells: str
    buys: str
    amount_in: Amount
    min_out: Amount
    amount_out: Amount
    tip: Amount
    expires: int
    cancel_until: int | None
    take_back_at: int | None
    quote: Amount | None
    reason: str


class OfOrder(Paying):
    """One of the wallet's orders, by its id."""

    wallet: WalletName
    order: str


async def _find_desk(session: Session, exchange: Contract) -> AsyncOrderDesk | None:
    desk = await find_chosen_desk(session, exchange)
    return None if desk is None else AsyncOrderDesk(await find_app(session, desk))


async def find_usable_desk(session: Session, exchange: Contract) -> AsyncOrderDesk | None:
    """Return this machine's desk for an exchange. One that fails to open must not stop swaps."""
    with suppress(GrailError):
        return await _find_desk(session, exchange)
    return None


async def _open_requested_desk(call: ApiCall) -> AsyncOrderDesk:
    await call.session.refresh()
    exchange = resolve_contract(call.session, call.path_params["app"])
    if (desk := await _find_desk(call.session, exchange)) is None:
        raise NotFound(
            f"{format_app_name(call.session, exchange)} has no order desk here",
            hint="choose an exchange whose order desk was deployed or saved on this server",
        )
    return desk


async def _write_order(desk: AsyncOrderDesk, wish: OrderWish) -> OrderTerms:
    labels = desk.app.labels
    parse = partial(parse_amount_field, labels, require_units=wish.require_units)

    def parse_optional(name: str, value: str | int | None, token: App | None) -> int | None:
        return None if value is None else parse(name, value, [token])

    sold = labels.resolve_token(wish.give)
    bought = next(token for token in desk.pair if token != sold)
    terms = await desk.sell(
        sold,
        MAX if is_max_word(wish.amount) else parse("amount", wish.amount, [sold]),
        min_out=keep_unit(wish.min_out, parse_optional("min_out", wish.min_out, bought)),
        price=wish.price,
        slippage=wish.slippage,
        blocks=wish.blocks,
        delay=wish.delay,
        tip=parse_optional("tip", wish.tip, None),
    )
    return replace(terms, direction=terms.direction.with_btc()) if wish.in_btc else terms


async def preview_order(call: ApiCall, body: OrderToPreview) -> OrderPreview:
    """The limit and the warnings that an order would have. Nothing is sent."""
    terms, amount_out, loss = await quote_order(call, body)
    call.warnings.extend(filter(None, [loss]))
    units = terms.request.amount_in
    return OrderPreview(str(units), str(terms.least), str(amount_out), terms.expires)


async def quote_order(call: ApiCall, body: OrderToPreview) -> tuple[OrderTerms, int, str]:
    """Return an order, what the exchange would pay for it now, and a warning of a large loss."""
    desk = await _open_requested_desk(call)
    terms = await _write_order(desk, body)
    if terms.request.is_max:
        if not body.wallet:
            raise InvalidInput('got the amount "max", expected a wallet too', hint='send "wallet"')
        wallet = open_local_wallet(call.session, body.wallet)
        balance = WholeBalance(wallet, terms.direction.token, QUOTE_INTENT, CoinPolicy.UNCONFIRMED)
        terms = desk.reader.complete_order(terms, balance.initial_units or balance.measure())
        call.warnings.extend(filter(None, [balance.describe_remainder()]))
    terms.check_price()
    units = terms.request.amount_in
    market = desk.reader.build_market()
    amount_out = quote_whole_order(market, terms.direction.side, units)
    loss = find_order_loss(terms, market)
    return terms, amount_out, loss.describe() if loss else ""


@contextmanager
def _name_prompt(desk: AsyncDeployedApp, action: str) -> Iterator[None]:
    """Reword a request for a signature. It would name the desk, which may have only an id."""
    try:
        yield
    except SignatureNeeded as needed:
        if needed.action.startswith(desk.name):  # and not a split of coins before the call
            needed.action = action
        raise


async def place_order(call: ApiCall, body: NewOrder) -> Receipt:
    """Place an order, which a keeper fills later. The receipt's `escrow` is the order's id."""
    wallet = open_payer(call, body.wallet, body.balance_limits)
    desk = await _open_requested_desk(call)
    terms = await _write_order(desk, body)
    with _name_prompt(desk.app, "place an order"):
        receipt = await wallet.place(terms, once=call.once, fee_rate=body.fee_rate)
    api_receipt = await to_api_receipt(wallet, receipt, in_btc=body.in_btc)
    with suppress(GrailError):  # it has paid, so it must get its receipt
        # A repeat has the first call's limit, and not that of `terms`.
        if (order := (await desk.status(receipt)).order) is not None:
            reader = make_reader(call, in_btc=body.in_btc)
            sold_unit, bought_unit = (
                reader.get_unit(token.name) if body.in_btc else token
                for token in (terms.direction.sold, terms.direction.bought)
            )
            sold = format_amount(order.amount_in, sold_unit)
            bought = format_amount(order.least, bought_unit)
            api_receipt.summary = f"an order to sell {sold} for at least {bought}"
            expiry = f"with block {order.expires:,}"
            api_receipt.rows = [
                ("expires", expiry),
                ("tip", format_amount(order.tip)),
                *api_receipt.rows,
            ]
    return api_receipt


def collect_orders(orders: DeskOrders, owner: str | None, finished: int) -> list[PlacedOrder]:
    """Return all open orders and then some finished ones, each with the newest first."""
    open_orders = [*orders.iter_open(owner)]
    finished_orders = (order for order in orders.iter_all(owner) if order.state != "open")
    return [*reversed(open_orders), *islice(finished_orders, finished)]


async def list_orders(call: ApiCall, query: OrdersQuery) -> list[DeskOrder]:
    """An exchange's open orders and then the finished ones, each with the newest first."""
    desk = await _open_requested_desk(call)
    orders = collect_orders(
        await read_desk_orders(desk.reader), query.owner or None, query.finished
    )
    return [*map(_to_api_order, orders)]


def _to_api_order(order: PlacedOrder) -> DeskOrder:
    fields = order.as_dict()
    for name in ("amount_in", "min_out", "amount_out", "tip", "quote"):
        fields[name] = None if fields[name] is None else str(fields[name])
    return DeskOrder(**{name: fields[name] for name in DeskOrder.__struct_fields__})


async def read_requested_order(call: ApiCall, order_id: str) -> PlacedOrder:
    """Return an order of the exchange that the path names. Raises `InvalidInput`."""
    desk = await _open_requested_desk(call)
    return (await read_desk_orders(desk.reader)).read_order(order_id)[1]


async def cancel_order(call: ApiCall, body: OfOrder) -> Receipt:
    """Get an order's tokens and tip back. After its delay, this needs no operators."""
    wallet = open_payer(call, body.wallet, body.balance_limits)
    desk = await _open_requested_desk(call)
    order_desk, _ = (await read_desk_orders(desk.reader)).read_order(body.order)
    with _name_prompt(order_desk, "cancel an order"):
        receipt = await wallet.use(desk.cancel(body.order), once=call.once, fee_rate=body.fee_rate)
    return await to_api_receipt(wallet, receipt, in_btc=body.in_btc)
