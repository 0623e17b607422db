"""Each paying route's own part of a card: its quote, its limits and its request."""

from __future__ import annotations

import math
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from fractions import Fraction
from typing import Annotated, Any

from msgspec import UNSET, Meta, structs

from grail.apps.zkbtc.peg_out_parts import check_total_fee
from grail.client.chain.max_amount.whole_balance import WholeBalance
from grail.client.chain.peg_outs import draft_peg_outs
from grail.client.liquidity.prices import format_significant
from grail.client.liquidity.results import LiquidityQuote
from grail.client.liquidity.terms import LiquidityTerms
from grail.display import amount
from grail.display.key_figures import disambiguate_figure
from grail.draft.assembled import Assembled
from grail.draft.fee_limit import SHARE
from grail.errors import InvalidInput
from grail.page.api import actions, liquidity_calls, orders, pending, swaps, wallets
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
from grail.user_input.basis_points import PER_WHOLE
from grail.user_input.quantities import MAX, SLIPPAGE, is_max_word
from grail.web.api import ApiCall
from grail.web.error_texts import Reader

FEE_MARGIN_DIVISOR = 4
"""The fee may grow by a quarter before the call is sent, as when a swap crosses further ranges."""

HIGH_IMPACT_PERCENT = 3

RATE_DIGITS = 5

_NO_INTENT = b""
"""With this intent, a `WholeBalance` counts only the coins that can be spent now."""

_PLACEHOLDER_INTENT = b"card"
"""The intent of no real call. With it, a play wallet also counts the coins that it would await."""


@dataclass
class Offer:
    """What a route offers, before its transaction is drafted. Tokens go by their names.

    - `request`: the body for the route. It is None for a visitor without a wallet.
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


# ---- payments and the peg


async def offer_payment(call: ApiCall, body: wallets.Payment) -> Offer:
    """The card of a payment."""
    offer = Offer(body, "Pay", names_payment=True, rows=[("to", body.to)])
    offer.is_exact = is_max_word(body.amount)
    if call.session.payee(body.to) == open_local_wallet(call.session, body.wallet).script:
        offer.details["notices"] = ["This pays the wallet itself, so the amount stays in it."]
    return offer


async def offer_deposit(_: ApiCall, body: wallets.NewDeposit) -> Offer:
    """The card of a deposit, the first step of a peg-in."""
    note = "The peg-in pays its own fee and a token output from this deposit."
    return Offer(body, "Deposit", names_payment=True, details={"notes": [note]})


async def offer_peg_in(_: ApiCall, body: wallets.OfDeposit) -> Offer:
    """The card of a peg-in."""
    return Offer(
        body, "Send", details={"notes": ["The deposit pays the fee and the token output."]}
    )


async def offer_recovery(_: ApiCall, body: wallets.OfDeposit) -> Offer:
    """The card for taking back a deposit."""
    return Offer(body, "Send")


async def offer_peg_out(call: ApiCall, body: wallets.PegOut) -> Offer:
    """The card of a peg-out, with the sums for all its transactions."""
    wallet = open_local_wallet(call.session, body.wallet)
    payee = wallet.script if body.to is None else call.session.payee(body.to)
    units = wallets.read_peg_out_amount(wallet, body)
    burn, drafts = await draft_peg_outs(wallet, units, payee, body.fee_rate)
    if units == MAX:
        balance = WholeBalance(wallet, call.session.zkbtc.token, _NO_INTENT)
        call.warnings.extend(filter(None, [balance.describe_remainder()]))
    body = structs.replace(body, amount=str(burn), sats=UNSET)
    # The fee comes out of the payout, so only `fee_limit` binds it if another wallet is paid.
    # That limit replaces the default one, so it must not allow more.
    check_total_fee(drafts, burn, body.fee_limit)
    fee = sum(draft.fee for draft in drafts)
    allowed_fee = burn // SHARE if body.fee_limit is None else body.fee_limit
    body = structs.replace(body, fee_limit=min(fee + fee // FEE_MARGIN_DIVISOR, allowed_fee))
    offer = Offer(body, "Peg out", names_payment=True, max_deducted_fee=body.fee_limit)
    if len(drafts) > 1:
        offer.rows, offer.drafts = [("transactions", f"{len(drafts):,}")], drafts
    return offer


async def offer_cancellation(_: ApiCall, body: pending.CancelRequest) -> Offer:
    """The card for cancelling a pending call."""
    note = "This cancels the pending call, by spending one of its coins back to the wallet."
    return Offer(body, "Send", details={"notes": [note]})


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


async def _measure_balance(call: ApiCall, wish: SwapWish) -> str:
    if not wish.wallet:
        raise InvalidInput('"max" needs a wallet', hint="connect or choose one")
    await call.session.refresh()
    wallet = open_local_wallet(call.session, wish.wallet)
    balance = WholeBalance(wallet, call.session.labels.token(wish.give), _PLACEHOLDER_INTENT)
    units = balance.initial_units or balance.measure()
    call.warnings.extend(filter(None, [balance.describe_remainder()]))
    return f"{units} units"


async def offer_swap(call: ApiCall, body: SwapWish) -> Offer:
    """The card of a swap."""
    size = await _measure_balance(call, body) if is_max_word(body.amount) else body.amount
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
    offer = Offer(request if body.wallet else None, "Swap", names_payment=True, gets=gets)
    offer.rows, offer.slippage = rows, slippage
    offer.limits = {quote.get: int(quote.min_out)}
    call.warnings.extend(filter(None, [quote.warning]))
    if quote.has_high_cost:
        offer.details["consent"] = f"Accept a loss of {quote.cost_percent} % and swap"
    if float(quote.price_impact_percent) >= HIGH_IMPACT_PERCENT:
        offer.details["bad_rows"] = ["price impact"]
    elif gets.get("zkBTC"):
        # The swap's own rate values the miners' fee, so it must be near the market's.
        [other] = gets.keys() - {"zkBTC"}
        offer.sat_value = other, abs(Fraction(gets[other], gets["zkBTC"]))
    if quote.order_blocks is not UNSET:
        offer.details["order_blocks"] = quote.order_blocks
    return offer


def _format_rate(gets: Mapping[str, int], reader: Reader) -> str:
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


async def offer_order(call: ApiCall, body: orders.OrderToPreview) -> Offer:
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
        f"now, so this order {outlook}. The keeper's tip is {amount(terms.request.tip)}."
    )
    call.warnings.extend(filter(None, [loss]))
    return Offer(
        orders.NewOrder(**fields) if body.wallet else None,
        "Place order",
        gets={sold.name: -units},
        rows=[
            ("when filled, at least", reader.format_amount(terms.least, bought.name)),
        ],
        numbers={bought.name: terms.least},
        details={"notes": [note], "consent": "Accept this loss and send" if loss else ""},
    )


async def offer_order_cancellation(_: ApiCall, body: orders.OfOrder) -> Offer:
    """The card for cancelling an order."""
    note = "This cancels the order, and returns its tip and the sats of its token output."
    return Offer(body, "Send", details={"notes": [note]})


# ---- liquidity


def _offer_liquidity(call: ApiCall, quote: LiquidityQuote, request: Any, slippage: int) -> Offer:
    limits = quote.compute_worst_gets(slippage)
    has_shares = quote.prices is None
    is_deposit = quote.max_in is not None
    if has_shares and is_deposit:
        shares = call.session.labels.show(quote.pool.token)
        limits[shares] = math.floor(quote.size * (1 - Fraction(slippage, PER_WHOLE)))
    offer = Offer(request, "Add liquidity", gets=quote.gets, limits=limits, slippage=slippage)
    offer.rows = quote.format_card_rows(slippage)
    if quote.loss_warning:
        offer.details["consent"] = "Accept this loss and send"
    return offer


def _read_liquidity_slippage(
    body: liquidity_calls.DepositWish | liquidity_calls.RemovalWish,
) -> int:
    return read_slippage(body.slippage, body.slippage_percent, SLIPPAGE)


async def offer_liquidity_deposit(call: ApiCall, body: liquidity_calls.DepositWish) -> Offer:
    """The card for adding liquidity."""
    quote = await liquidity_calls.make_deposit_quote(call, body)
    slippage = _read_liquidity_slippage(body)
    request = liquidity_calls.LiquidityDeposit(
        wallet=body.wallet,
        terms=quote.terms.encode(),
        slippage=slippage,
        fee_rate=body.fee_rate,
        in_btc=body.in_btc,
    )
    offer = _offer_liquidity(call, quote, request if body.wallet else None, slippage)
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


async def offer_liquidity_removal(call: ApiCall, body: liquidity_calls.RemovalWish) -> Offer:
    """The card for removing liquidity."""
    quote = await liquidity_calls.make_removal_quote(call, body)
    slippage = _read_liquidity_slippage(body)
    request = liquidity_calls.LiquidityRemoval(
        wallet=body.wallet,
        terms=quote.terms.encode(),
        slippage=slippage,
        fee_rate=body.fee_rate,
        in_btc=body.in_btc,
    )
    offer = _offer_liquidity(call, quote, request, slippage)
    part = (body.part or "").replace("%", " %")
    offer.verb = f"Remove {part}"
    offer.fits = lambda earlier: _decode_terms(earlier.terms).size == quote.size
    offer.rows = [("part to remove", part), *offer.rows]
    return offer


async def offer_fee_collection(_: ApiCall, body: liquidity_calls.FeeCollection) -> Offer:
    """The card for collecting a position's fees."""
    rows = [] if body.position is None else [("position", str(body.position))]
    return Offer(body, "Send", rows=rows)


# ---- other apps


async def offer_action(call: ApiCall, body: actions.Trial) -> Offer:
    """The card of an action."""
    preview, rows = await actions.preview_with_effect_rows(call, body)
    details = {
        "notices": preview.notices,
        "metric_rows": preview.metric_rows,
        "change_rows": preview.change_rows,
        "limit_warnings": preview.limit_warnings,
        "consent": "Accept this loss and send" if preview.loss_warning else "",
        "max": preview.max,
    }
    return Offer(
        actions.Use(**structs.asdict(body), preview=preview.id),
        "Send",
        gets={name: int(units) for name, units in preview.gets.items()},
        limits={name: int(units) for name, units in preview.limits.items()},
        rows=rows,
        slippage=read_slippage(body.slippage, body.slippage_percent) if preview.limits else None,
        details=details,
    )


async def offer_escrow(_: ApiCall, body: actions.Escrow) -> Offer:
    """The card for placing an escrow."""
    return Offer(body, "Place", names_payment=True)


async def offer_escrow_return(_: ApiCall, body: actions.OfEscrow) -> Offer:
    """The card for taking back an escrow."""
    return Offer(body, "Send")
