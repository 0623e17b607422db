"""Each paying route's own part of a card: its quote, its limits and its request."""

from __future__ import annotations

import math
import secrets
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from fractions import Fraction
from typing import Annotated, Any

from msgspec import UNSET, Meta, structs

from grail.apps.pool.price_impact import format_loss
from grail.client.chain.liquidity.providers import read_provider
from grail.client.chain.max_amount.chain_search import FEE_RESERVE
from grail.client.chain.max_amount.whole_balance import QUOTE_INTENT, WholeBalance
from grail.client.chain.peg_outs import draft_peg_outs
from grail.client.chain.rosters import read_reserves as fetch_reserves
from grail.client.liquidity.prices import format_significant
from grail.client.liquidity.results import LiquidityQuote
from grail.client.liquidity.terms import LiquidityTerms
from grail.client.max_amount.remainders import make_empty_error
from grail.display import format_amount
from grail.display.key_figures import disambiguate_figure
from grail.draft.assembled import Assembled
from grail.draft.fee_limit import SHARE, FeeLimit
from grail.errors import InvalidInput
from grail.page.api import (
    actions,
    liquidity,
    liquidity_calls,
    orders,
    pending,
    swaps,
    together,
    wallets,
)
from grail.page.api.balance_rows import Row, make_reader
from grail.page.api.values import (
    AmountOrMax,
    Paying,
    RequireUnits,
    SlippagePercent,
    TokenName,
    WalletName,
    open_local_wallet,
    read_slippage,
)
from grail.payments.pending_calls import list_pending_calls
from grail.protocol.charms.app import App
from grail.user_input.basis_points import PER_WHOLE
from grail.user_input.quantities import MAX, SLIPPAGE, is_max_word
from grail.web.api import ApiCall
from grail.web.error_texts import ErrorReader

FEE_MARGIN_DIVISOR = 4
"""The fee may grow by a quarter before the call is sent, as when a swap crosses further ranges."""

HIGH_IMPACT_PERCENT = 3

RATE_DIGITS = 5

ACCEPT_LOSS = "Accept this loss and send"
ACCEPT_RISK = "Accept this risk and send"


@dataclass
class RouteOffer:
    """What a route offers, before its transaction is drafted. Tokens go by their names.

    - `request`: the body for the route. It is None for a visitor without a wallet.
    - `unquoted_request`: the same call without the quote, if that makes the wallet trust `request`.
    - `shares_draft`: whether both requests make the same transaction, so one dry run is enough.
    - `consent`: the text of the second press, if the user must confirm the card's warnings.
    - `is_trade`: whether the call is pointless if the miners' fee exceeds its amount.
    - `verb`: begins the button's text. With `names_payment`, the payment follows.
    - `gets`: the quoted amounts, for a card whose transaction cannot be drafted.
    - `limits`: the worst amounts that `request` accepts. Any other amount is fixed by the draft.
    - `rows`: the route's own labels and texts, which stand between the amounts and the miners' fee.
    - `slippage`: the basis points that `limits` allow, or None if the form has no such limit.
    - `numbers`: the units that the form's fields show, where these differ from `gets`.
    - `is_exact`: whether the route accepts only the drafted changes, without a margin for the fee.
    - `drafts`: the transactions, if a dry run would show only the first of several.
    - `max_deducted_fee`: the limit of the miners' fee, if that comes out of a payout.
    - `sat_value`: the name of a token, and the units of it that one sat is worth.
    - `fits`: whether an earlier request still stands for the user's words, such as "50%".
    - `details`: further fields of the card.
    """

    request: Any
    verb: str
    names_payment: bool = False
    unquoted_request: Any = None
    shares_draft: bool = False
    consent: str = ""
    is_trade: bool = False
    gets: Mapping[str, int] = field(default_factory=dict)
    limits: Mapping[str, int] = field(default_factory=dict)
    rows: Sequence[Row] = ()
    slippage: int | None = None
    numbers: Mapping[str, int] = field(default_factory=dict)
    is_exact: bool = False
    drafts: Sequence[Assembled] = ()
    max_deducted_fee: int | None = None
    sat_value: tuple[str, Fraction] | None = None
    fits: Callable[[Any], bool] = lambda _: True
    details: dict[str, Any] = field(default_factory=dict)


def _omit_limits(wish: Paying) -> dict[str, Any]:
    """Return the fields of a call with default limits. A large slippage would accept any loss."""
    no_limits = dict.fromkeys(("slippage", "slippage_percent", "balance_limits"))
    return structs.asdict(wish) | no_limits


async def _measure_balance(call: ApiCall, wallet_name: str, token: App) -> int:
    """Return what "max" stands for, and warn of what it leaves."""
    if not wallet_name:
        raise InvalidInput('"max" needs a wallet', hint="connect or choose one")
    await call.session.refresh()
    balance = WholeBalance(open_local_wallet(call.session, wallet_name), token, QUOTE_INTENT)
    units = balance.initial_units or balance.measure()
    call.warnings.extend(filter(None, [balance.describe_remainder()]))
    return units


# ---- payments and the peg


async def offer_payment(call: ApiCall, body: wallets.Payment) -> RouteOffer:
    """The card of a payment."""
    offer = RouteOffer(body, "Pay", names_payment=True, rows=[("to", body.to)])
    offer.is_exact = is_max_word(body.amount)
    if call.session.resolve_payee(body.to) == open_local_wallet(call.session, body.wallet).script:
        offer.details["notices"] = ["This pays the wallet itself, so the amount stays in it."]
    return offer


async def offer_deposit(call: ApiCall, body: wallets.NewDeposit) -> RouteOffer:
    """The card of a deposit, the first step of a peg-in."""
    reserves = await fetch_reserves(call.session)
    if (shortfall := reserves.supply - reserves.vault) > 0:
        call.warnings.append(
            f"A theft has left the vault {format_amount(shortfall)} short. "
            "Other holders of zkBTC may peg "
            "out this deposit's bitcoin before you do."
        )
    note = "The peg-in pays its own fee and a token output from this deposit."
    return RouteOffer(body, "Deposit", names_payment=True, details={"notes": [note]})


async def offer_peg_in(_: ApiCall, body: wallets.OfDeposit) -> RouteOffer:
    """The card of a peg-in."""
    return RouteOffer(
        body, "Send", details={"notes": ["The deposit pays the fee and the token output."]}
    )


async def offer_recovery(_: ApiCall, body: wallets.OfDeposit) -> RouteOffer:
    """The card for taking back a deposit."""
    return RouteOffer(body, "Send")


async def offer_peg_out(call: ApiCall, body: wallets.PegOut) -> RouteOffer:
    """The card of a peg-out, with the sums for all its transactions."""
    wallet = open_local_wallet(call.session, body.wallet)
    payee = wallet.script if body.to is None else call.session.resolve_payee(body.to)
    units = wallets.read_peg_out_amount(wallet, body)
    fee_limit = FeeLimit(body.fee_limit)
    if units == MAX:
        units = await _measure_balance(call, body.wallet, call.session.zkbtc.token)
    burn, drafts = await draft_peg_outs(wallet, units, payee, body.fee_rate, fee_limit)
    body = structs.replace(body, amount=str(burn), sats=UNSET)
    # The fee comes out of the payout, so only `fee_limit` binds it if another wallet is paid.
    # That limit replaces the default one, so it must not allow more.
    fee = sum(draft.fee for draft in drafts)
    allowed_fee = burn // SHARE if body.fee_limit is None else body.fee_limit
    body = structs.replace(body, fee_limit=min(fee + fee // FEE_MARGIN_DIVISOR, allowed_fee))
    offer = RouteOffer(body, "Peg out", names_payment=True, max_deducted_fee=body.fee_limit)
    if len(drafts) > 1:
        offer.rows, offer.drafts = [("transactions", f"{len(drafts):,}")], drafts
    return offer


async def offer_cancellation(call: ApiCall, body: pending.CancelRequest) -> RouteOffer:
    """The card for cancelling a pending call."""
    reader = make_reader(call, in_btc=body.in_btc or call.in_btc)
    script = open_local_wallet(call.session, body.wallet).script
    rows = [
        ("cancels", pending.summarize_pending(call.session, each, reader))
        for each in list_pending_calls(call.session)
        if each.is_made_by(script) and str(each.txid) in (body.txid, *body.affects)
    ]
    note = "This cancels the pending call, by spending one of its coins back to the wallet."
    return RouteOffer(body, "Cancel the call", rows=rows, details={"notes": [note]})


# ---- swaps and orders


class SwapWish(Paying, kw_only=True):
    """A swap of `amount` of the token `give` for the token `get`. Only "max" needs a `wallet`."""

    wallet: WalletName = ""
    give: TokenName
    get: TokenName
    amount: AmountOrMax
    pool: Annotated[str, Meta(description="The pool to use. By default, the best route.")] = ""
    slippage_percent: SlippagePercent = None
    require_units: RequireUnits = False


async def offer_swap(call: ApiCall, body: SwapWish) -> RouteOffer:
    """The card of a swap."""
    size = body.amount
    if is_max_word(size):
        await call.session.refresh()  # the token may be new
        token = call.session.labels.resolve_token(body.give)
        size = f"{await _measure_balance(call, body.wallet, token)} units"
    slippage = read_slippage(None, body.slippage_percent)
    options: dict[str, Any] = {"require_units": body.require_units, "in_btc": body.in_btc}
    wish = swaps.Wish(body.give, body.get, size, pool=body.pool, slippage=slippage, **options)
    quote = await swaps.quote(call, wish)
    reader = make_reader(call, in_btc=body.in_btc)
    gets = {quote.give: -int(quote.amount_in), quote.get: int(quote.amount_out)}
    request = swaps.Swap(
        body.wallet,
        body.give,
        quote.pool_ids,
        amount=quote.amount_in,
        min_out=f"{quote.min_out} units",
        tokens=quote.token_ids,
        fee_rate=body.fee_rate,
        in_btc=body.in_btc,
    )
    rows = [
        *([] if body.pool else [("route", " → ".join(quote.pools))]),
        ("rate", _format_rate(gets, reader)),
        ("price impact", f"{quote.price_impact_percent} %"),
        ("swap fee", ", then ".join(quote.pool_fees)),
    ]
    offer = RouteOffer(request if body.wallet else None, "Swap", names_payment=True, gets=gets)
    offer.rows, offer.slippage = rows, slippage
    offer.is_trade = True
    offer.unquoted_request = structs.replace(request, min_out=None)
    offer.shares_draft = True
    offer.limits = {quote.get: int(quote.min_out)}
    call.warnings.extend(filter(None, [quote.warning]))
    if quote.has_high_cost:
        offer.consent = f"Accept a loss of {quote.cost_percent} % and swap"
    if float(quote.price_impact_percent) >= HIGH_IMPACT_PERCENT:
        offer.details["bad_rows"] = ["price impact"]
    else:  # the swap's own rate values the miners' fee, so it must be near the market's
        offer.sat_value = _find_sat_value(gets)
    if quote.order_blocks is not UNSET:
        offer.details["order_blocks"] = quote.order_blocks
    return offer


def _find_sat_value(equal_amounts: Mapping[str, int | Fraction]) -> tuple[str, Fraction] | None:
    """Return an offer's `sat_value`, from amounts of two tokens that are worth the same."""
    if len(equal_amounts) != 2 or "zkBTC" not in equal_amounts or not all(equal_amounts.values()):
        return None
    [other] = equal_amounts.keys() - {"zkBTC"}
    return other, abs(Fraction(equal_amounts[other], equal_amounts["zkBTC"]))


def _find_pool_sat_value(names: Iterable[str], price: float | None) -> tuple[str, Fraction] | None:
    """`price` is in units of the pool's second token per unit of its first."""
    first, second = names
    return _find_sat_value({first: 1, second: Fraction(price or 0)})


def _format_rate(gets: Mapping[str, int], reader: ErrorReader) -> str:
    """Return a rounded price of the more valuable token."""
    wholes = {
        name: Fraction(abs(units), reader.get_unit(name).scale) for name, units in gets.items()
    }
    base, other = sorted(wholes, key=wholes.__getitem__)
    if not wholes[base]:
        return ""
    rate = wholes[other] / wholes[base]
    number = disambiguate_figure(format_significant(float(rate), RATE_DIGITS), rate)
    base_label, other_label = (reader.get_unit(name).symbol for name in (base, other))
    return f"1 {base_label.replace('sats of', 'sat of')} = {number} {other_label}"


async def offer_order(call: ApiCall, body: orders.OrderToPreview) -> RouteOffer:
    """The card of an order."""
    terms, amount_out, loss = await orders.quote_order(call, body)
    units, sold, bought = terms.request.amount_in, terms.direction.sold, terms.direction.bought
    reader = make_reader(call, in_btc=body.in_btc)
    fields = structs.asdict(body)
    fields["amount"] = f"{units} units"
    if body.price is None:
        fields |= {"min_out": f"{terms.least} units", "slippage": None}
    outlook = "can be filled at the current price"
    if amount_out < terms.least:
        outlook = "waits for a better price"
    note = (
        f"After its fee, the exchange pays {reader.format_amount(amount_out, bought.name)} "
        f"now, so this order {outlook}. The keeper's tip is {format_amount(terms.request.tip)}."
    )
    call.warnings.extend(filter(None, [loss]))
    return RouteOffer(
        orders.NewOrder(**fields) if body.wallet else None,
        "Place order",
        gets={sold.name: -units},
        rows=[
            ("when filled, at least", reader.format_amount(terms.least, bought.name)),
        ],
        numbers={bought.name: terms.least},
        consent=ACCEPT_LOSS if loss else "",
        is_trade=True,
        sat_value=_find_sat_value({sold.name: units, bought.name: max(amount_out, terms.least)}),
        details={"notes": [note]},
    )


async def offer_order_cancellation(call: ApiCall, body: orders.OfOrder) -> RouteOffer:
    """The card for cancelling an order."""
    order = await orders.read_requested_order(call, body.order)
    reader = make_reader(call, in_btc=body.in_btc)
    direction = order.direction.with_btc() if body.in_btc else order.direction
    sold = reader.format_amount(order.amount_in, direction.sold.name)
    bought = reader.format_amount(order.least, direction.bought.name)
    rows = [
        ("order", f"sell {sold} for at least {bought}"),
        ("limit price", replace(order, direction=direction).format_limit_price()),
    ]
    note = "This cancels the order, and returns its tip and the sats of its token output."
    return RouteOffer(body, "Cancel the order", rows=rows, details={"notes": [note]})


# ---- liquidity


def _offer_liquidity(
    call: ApiCall, quote: LiquidityQuote, request: Any, slippage: int
) -> RouteOffer:
    limits = quote.compute_worst_gets(slippage)
    has_shares = quote.prices is None
    is_deposit = quote.max_in is not None
    if has_shares and is_deposit:
        shares = call.session.labels.format_token(quote.pool.token)
        limits[shares] = math.floor(quote.size * (1 - Fraction(slippage, PER_WHOLE)))
    offer = RouteOffer(request, "Add liquidity", gets=quote.gets, limits=limits, slippage=slippage)
    offer.rows = quote.format_card_rows(slippage)
    offer.is_trade = is_deposit
    if not quote.loss_warning:
        offer.sat_value = _find_pool_sat_value(quote.gets, quote.terms.price)
    elif quote.loss_bps is None:
        offer.consent = ACCEPT_RISK
    else:
        offer.consent = f"Accept a loss of {format_loss(quote.loss_bps)} and send"
    return offer


async def _has_unconfirmed_calls(call: ApiCall) -> bool:
    """Whether others have just used the pool. A quote has all guards but that against them."""
    return (await liquidity.open_requested_pool(call)).find_main_utxo_before_others() is not None


def _read_liquidity_slippage(
    body: liquidity_calls.DepositWish | liquidity_calls.RemovalWish,
) -> int:
    return read_slippage(body.slippage, body.slippage_percent, SLIPPAGE)


async def offer_liquidity_deposit(call: ApiCall, body: liquidity_calls.DepositWish) -> RouteOffer:
    """The card for adding liquidity."""
    try:
        quote = await liquidity_calls.make_deposit_quote(call, body)
    except InvalidInput as error:
        if body.amounts != MAX or error.error_code != "amount_needed":
            raise
        # No typed amount would help, since the wallet has none of this token.
        unit = make_reader(call, in_btc=body.in_btc).get_unit(error.details["token"])
        raise make_empty_error(unit) from error
    slippage = _read_liquidity_slippage(body)
    request = liquidity_calls.LiquidityDeposit(
        wallet=body.wallet,
        price_unit=body.price_unit,
        terms=quote.terms.encode(),
        slippage=slippage,
        fee_rate=body.fee_rate,
        in_btc=body.in_btc,
    )
    offer = _offer_liquidity(call, quote, request if body.wallet else None, slippage)
    if await _has_unconfirmed_calls(call):
        offer.unquoted_request = liquidity_calls.LiquidityDeposit(**_omit_limits(body))
    # A position's fees may exceed the payment, and what the wallet gets is no amount to add.
    offer.numbers = {name: 0 for name, units in quote.gets.items() if units > 0}

    def is_still_max(earlier: liquidity_calls.LiquidityDeposit) -> bool:
        pairs = zip(_decode_terms(earlier.terms).gets, quote.terms.gets, strict=True)
        # A balance limits only one of the tokens, and the other follows the pool's price.
        return any(_is_paid_without_increase(old, new) for old, new in pairs)

    if body.amounts == MAX:
        offer.fits = is_still_max
    return offer


def _is_paid_without_increase(old_units: int, new_units: int) -> bool:
    """Whether a new quote pays a token, and no more than the old one. Payments are negative."""
    return old_units <= new_units < 0


def _decode_terms(text: str | None) -> LiquidityTerms:
    return LiquidityTerms.decode(text or "")


async def offer_liquidity_removal(call: ApiCall, body: liquidity_calls.RemovalWish) -> RouteOffer:
    """The card for removing liquidity."""
    quote = await liquidity_calls.make_removal_quote(call, body)
    slippage = _read_liquidity_slippage(body)
    request = liquidity_calls.LiquidityRemoval(
        wallet=body.wallet,
        price_unit=body.price_unit,
        terms=quote.terms.encode(),
        slippage=slippage,
        fee_rate=body.fee_rate,
        in_btc=body.in_btc,
    )
    offer = _offer_liquidity(call, quote, request, slippage)
    if await _has_unconfirmed_calls(call):
        offer.unquoted_request = liquidity_calls.LiquidityRemoval(**_omit_limits(body))
    part = (body.part or "").replace("%", " %")
    offer.verb = f"Remove {part}"
    offer.fits = lambda earlier: _decode_terms(earlier.terms).size == quote.size
    offer.rows = [("part to remove", part), *offer.rows]
    return offer


async def offer_fee_collection(call: ApiCall, body: liquidity_calls.FeeCollection) -> RouteOffer:
    """The card for collecting a position's fees."""
    rows = [] if body.position is None else [("position", str(body.position))]
    provider = read_provider(await liquidity.open_requested_pool(call))
    sat_value = _find_pool_sat_value(provider.market.names, provider.price)
    return RouteOffer(body, "Collect fees", rows=rows, sat_value=sat_value)


# ---- other apps


async def offer_action(call: ApiCall, body: actions.Trial) -> RouteOffer:
    """The card of an action."""
    preview, rows = await actions.preview_with_effect_rows(call, body)
    details = {
        "notices": preview.notices,
        "metric_rows": preview.metric_rows,
        "change_rows": preview.change_rows,
        "limit_warnings": preview.limit_warnings,
        "max": preview.max,
    }
    paid_tokens = [name for name, units in preview.gets.items() if int(units) < 0]
    if preview.max is not UNSET and preview.max.payment == "in" and paid_tokens == ["sats"]:
        details["notes"] = [f"Max leaves at least {format_amount(FEE_RESERVE)}, for later fees."]
    return RouteOffer(
        actions.Use(**structs.asdict(body), preview=preview.id),
        "Send",
        unquoted_request=actions.Use(**_omit_limits(body)),
        consent=ACCEPT_LOSS if preview.loss_warning else ACCEPT_RISK if preview.risks else "",
        gets={name: int(units) for name, units in preview.gets.items()},
        limits={name: int(units) for name, units in preview.limits.items()},
        rows=rows,
        slippage=read_slippage(body.slippage, body.slippage_percent) if preview.limits else None,
        details=details,
    )


async def offer_steps(call: ApiCall, body: together.StepsWish) -> RouteOffer:
    """The card of several steps in one transaction."""
    # A card is sent with a new key, so it is never the repeat of an interrupted block.
    new_key = secrets.token_hex(16)
    preview, rows = await together.preview_with_step_rows(call, body, once=new_key)
    unquoted_request = structs.replace(together.StepsRequest(**_omit_limits(body)), at_least={})
    return RouteOffer(
        together.StepsRequest(**structs.asdict(body), preview=preview.id),
        "Send",
        unquoted_request=unquoted_request,
        consent=ACCEPT_RISK if preview.risks else "",
        gets={name: int(units) for name, units in preview.gets.items()},
        limits={name: int(units) for name, units in preview.limits.items() if name in preview.gets},
        rows=rows,
        slippage=read_slippage(body.slippage, body.slippage_percent),
    )


async def offer_escrow(_: ApiCall, body: actions.Escrow) -> RouteOffer:
    """The card for placing an escrow."""
    return RouteOffer(body, "Place", names_payment=True)


async def offer_escrow_return(_: ApiCall, body: actions.OfEscrow) -> RouteOffer:
    """The card for taking back an escrow."""
    return RouteOffer(body, "Send")
