"""The endpoints `card/...`: a paying route's offer, completed by a dry run of that route.

A card's amounts come from the transaction that its route has drafted. Its `terms` have the worst
change of each balance, against which the wallet checks the transaction that it sends.
"""

from __future__ import annotations

import inspect
from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import Annotated, Any, get_type_hints

import msgspec
from msgspec import UNSET, Meta, Struct, UnsetType

from grail.display import format_amount
from grail.draft.assembled import Assembled
from grail.draft.draft import CARRIER
from grail.errors import GrailError
from grail.page.api.balance_rows import (
    Row,
    format_sats_change,
    iter_amount_rows,
    iter_sats_rows,
    make_reader,
)
from grail.page.api.cards import offers
from grail.page.api.cards.consents import add_fee_warning, add_wallet_rejection
from grail.page.api.cards.dry_runs import draft_request
from grail.page.api.cards.offers import FEE_MARGIN_DIVISOR, RouteOffer
from grail.page.api.pending import list_cancelled
from grail.page.api.values import Change, Rows, open_local_wallet, read_balance_limits
from grail.payments.balance_change import ALL_SATS, SATS, BalanceBounds, BalanceChange
from grail.user_input.quantities import MAX
from grail.wallet.coins import INPUT_VSIZE
from grail.web.api import ApiCall, Endpoint, Max
from grail.web.error_texts import ErrorReader

OFFERS: Mapping[str, Callable[[ApiCall, Any], Awaitable[RouteOffer]]] = {
    "pay": offers.offer_payment,
    "deposit": offers.offer_deposit,
    "peg-in": offers.offer_peg_in,
    "recover": offers.offer_recovery,
    "peg-out": offers.offer_peg_out,
    "cancel": offers.offer_cancellation,
    "swap": offers.offer_swap,
    "together": offers.offer_steps,
    "apps/{app}/use/{action}": offers.offer_action,
    "apps/{app}/place": offers.offer_escrow,
    "apps/{app}/take-back": offers.offer_escrow_return,
    "apps/{app}/liquidity/add": offers.offer_liquidity_deposit,
    "apps/{app}/liquidity/remove": offers.offer_liquidity_removal,
    "apps/{app}/liquidity/collect": offers.offer_fee_collection,
    "apps/{app}/orders/place": offers.offer_order,
    "apps/{app}/orders/cancel": offers.offer_order_cancellation,
}
"""The offer of each route that spends from a user's wallet."""

HIGH_SLIPPAGE = 500
"""Above these basis points, the user must confirm the slippage."""

SPARE_INPUTS = 2
"""The fee may always grow by that of so many inputs, since the wallet's coins may change."""

_LIMIT_FIELDS = "min_out", "terms", "balance_limits"
"""The fields of a request that follow the market."""

_SIZE_FIELDS = "amount", "terms"

Terms = dict[str, Any]


class Card(Struct, kw_only=True):
    """What a paying route would do now, as texts, and the `terms` that hold it to them.

    POST `terms` to the route, with an action's `arguments` or the `steps` added. They are null if
    the call cannot be sent, and `button` then says why. `balance_changes` is what the wallet
    expects by token, with its spendable `sats`. `rows` ends with the miners' fee, and `sats_rows`
    follow it. `numbers` has the amounts without their units, for fields. If there is a `consent`,
    ask the user with it first. `has_worsened` says that the `accepted` terms can no longer be
    met.
    """

    terms: Terms | None = None
    button: str
    rows: Rows
    sats_rows: Rows = []
    balance_changes: dict[str, Change] = {}
    numbers: dict[str, str] = {}
    summary: str = ""
    consent: str = ""
    has_worsened: bool = False
    has_slippage: bool = False
    has_high_slippage: bool = False
    warnings: list[str] = []
    notes: list[str] = []
    notices: list[str] = []
    limit_warnings: list[str] = []
    bad_rows: list[str] = []
    metric_rows: Rows = []
    change_rows: Rows = []
    cancels: list[str] = []
    order_blocks: int | UnsetType = UNSET
    max: Max | UnsetType = UNSET


@dataclass(frozen=True)
class _Deal:
    """A request with the transactions that it would send, and the worst change of each balance."""

    request: Any
    drafts: Sequence[Assembled]
    change: BalanceChange
    limits: Mapping[str, int]


def make_card_endpoint(route: Endpoint) -> Endpoint:
    """Return the endpoint that makes the cards of a paying route."""
    make_offer = OFFERS[route.path]
    wish_type = get_type_hints(make_offer)["body"]
    accepted_type = Annotated[
        Terms | None,
        Meta(description="The `terms` on display. They are kept while they can be met."),
    ]
    name = make_offer.__name__.removeprefix("offer_")
    input_type = msgspec.defstruct(
        f"{name.title().replace('_', '')}CardRequest",
        [("accepted", accepted_type, None)],
        bases=(wish_type,),
        kw_only=True,
    )

    async def handle(call: ApiCall, body: Any) -> Card:
        wish = wish_type(**{name: getattr(body, name) for name in wish_type.__struct_fields__})
        return await _make_card(call, route, await make_offer(call, wish), body)

    handle.__name__ = f"get_{name}_card"
    handle.__doc__ = f"{inspect.getdoc(make_offer)} Nothing is sent."
    handle.__annotations__ = {"call": ApiCall, "body": input_type, "return": Card}
    return Endpoint("POST", f"card/{route.path}", handle)


async def _make_card(call: ApiCall, route: Endpoint, offer: RouteOffer, body: Any) -> Card:
    reader = make_reader(call, in_btc=body.in_btc)
    payer = "" if reader.is_visitor else body.wallet or ""
    if offer.request is None:
        return _describe_offer(offer, payer, reader)
    if shortfall := _describe_shortfall(call, offer, payer, reader):
        return msgspec.structs.replace(_describe_offer(offer, payer, reader), button=shortfall)
    drafts = offer.drafts or await add_wallet_rejection(call, route, offer, reader)
    deal = _make_deal(call, offer, drafts or await draft_request(call, route, offer.request))
    has_worsened = False
    if body.accepted is not None and _may_be_worse(deal, body.accepted):
        kept_deal = await _keep_accepted(call, route, offer, deal, body.accepted)
        has_worsened = kept_deal is None
        deal = kept_deal or deal
    add_fee_warning(call, offer, deal.change)
    card = _describe_offer(offer, payer, reader)
    card.has_worsened = has_worsened
    _describe_deal(card, offer, deal, payer, reader)
    spent = {spend.coin.outpoint for draft in deal.drafts for spend in draft.spends}
    script = open_local_wallet(call.session, body.wallet).script
    card.cancels = list_cancelled(call.session, script, spent)
    return card


# ---- the transaction and its limits


def _measure(call: ApiCall, request: Any, drafts: Sequence[Assembled]) -> BalanceChange:
    script = open_local_wallet(call.session, request.wallet).script
    return BalanceChange.from_drafts(drafts, script, call.session.labels)


def _make_deal(call: ApiCall, offer: RouteOffer, drafts: Sequence[Assembled]) -> _Deal:
    change = _measure(call, offer.request, drafts)
    limits, _, all_sats = _compute_limits(change, offer, sum(draft.vsize for draft in drafts))
    balance = open_local_wallet(call.session, offer.request.wallet).get_known_balance()[SATS]
    if limits[SATS] < -balance <= change.sats:  # a margin must not promise more than there is
        limits = {**limits, SATS: -balance}
    labels = call.session.labels
    # A name can pass to a newer token before the card is sent.
    by_id = {
        name if name == SATS else str(labels.resolve_token(name)): n for name, n in limits.items()
    }
    if offer.drafts:  # the wallet checks each transaction alone, and only the fee as a sum
        part_limits = {name: str(min(units, 0)) for name, units in by_id.items()}
        request = msgspec.structs.replace(offer.request, balance_limits=part_limits)
        return _Deal(request, drafts, change, limits)
    texts = {name: str(units) for name, units in {**by_id, ALL_SATS: all_sats}.items()}
    request = msgspec.structs.replace(offer.request, balance_limits=texts)
    return _Deal(request, drafts, change, limits)


def _compute_limits(change: BalanceChange, offer: RouteOffer, vsize: int) -> BalanceBounds:
    limits = {name: units for name, units in offer.limits.items() if name != SATS}
    limits = {**change.tokens, **limits}
    margin = token_output_margin = 0
    if change.sats and not offer.is_exact:
        spare_input_fee = SPARE_INPUTS * INPUT_VSIZE * change.fee // vsize
        margin = max(change.fee // FEE_MARGIN_DIVISOR, spare_input_fee)
        if offer.max_deducted_fee is not None:
            margin = min(margin, offer.max_deducted_fee - change.fee)
        # The draft may merge coins, but a block or another call changes which ones can be merged.
        # At worst, each token that is not paid gets a new output, and no other output is freed.
        new_outputs = sum(change.tokens.get(name, 0) >= 0 for name in limits)
        token_output_margin = max(new_outputs * CARRIER - change.own_token_output_sats, 0)
    if SATS in offer.limits:
        margin += offer.gets[SATS] - offer.limits[SATS]
    limits[SATS] = change.sats - margin - token_output_margin
    return BalanceBounds(limits, all_sats=change.all_sats - margin)


def _to_terms(request: Any) -> Terms:
    """Return a request as JSON. Browsers store terms, and an action's arguments may be secret."""
    values = msgspec.structs.asdict(request)
    values.pop("arguments", None)
    values.pop("steps", None)
    return {name: value for name, value in values.items() if value not in (None, UNSET)}


def _read_limits(terms: Terms) -> dict[str, int]:
    """Raises `msgspec.ValidationError`."""
    return msgspec.convert(terms.get("balance_limits"), dict[str, int], strict=False)


def _may_be_worse(deal: _Deal, accepted: Terms) -> bool:
    terms = _to_terms(deal.request)
    # Paying less is not better for "max", nor at another price of a range.
    if terms.get("amount") == MAX or any(
        terms.get(key) != accepted.get(key) for key in _SIZE_FIELDS
    ):
        return True
    with suppress(msgspec.ValidationError):
        old, new = _read_limits(accepted), _read_limits(terms)
        return any(new.get(name, 0) < old.get(name, 0) for name in {*old, *new})
    return False


async def _keep_accepted(
    call: ApiCall, route: Endpoint, offer: RouteOffer, fresh: _Deal, accepted: Terms
) -> _Deal | None:
    """Return the deal of the terms that the user has read, if they can still be met.

    Otherwise the limits would sink with each update, and one could arrive just before a click.
    """

    def without_limits(request: Any) -> Terms:
        terms = _to_terms(request)
        return {name: terms[name] for name in terms if name not in _LIMIT_FIELDS}

    with suppress(GrailError, msgspec.ValidationError):
        request = msgspec.convert(accepted, type(fresh.request))
        is_same_call = without_limits(request) == without_limits(fresh.request)
        if is_same_call and offer.fits(request) and not offer.drafts:
            drafts = await draft_request(call, route, request)
            limits = read_balance_limits(call.session.labels, request.balance_limits or {}).limits
            if SATS in limits:
                return _Deal(request, drafts, _measure(call, request, drafts), limits)
    return None


# ---- texts


def _describe_offer(offer: RouteOffer, payer: str, reader: ErrorReader) -> Card:
    """Return a card without a transaction."""
    rows = [*iter_amount_rows(payer, offer.gets, offer.limits, reader), *offer.rows]
    card = Card(button=offer.verb, rows=rows, consent=offer.consent, **offer.details)
    card.numbers = _format_numbers({**offer.gets, **offer.numbers}, reader)
    card.has_slippage = offer.slippage is not None
    if offer.slippage is not None and offer.slippage > HIGH_SLIPPAGE:
        percent = f"{offer.slippage / 100:g} %"
        card.has_high_slippage = True
        card.warnings = [
            f"With a slippage limit of {percent}, others can trade first and take that much."
        ]
        if card.consent:
            card.consent += f", with up to {percent} of slippage on top"
        else:
            card.consent = f"Accept up to {percent} of slippage and send"
    return card


def _describe_shortfall(call: ApiCall, offer: RouteOffer, payer: str, reader: ErrorReader) -> str:
    holdings = open_local_wallet(call.session, offer.request.wallet).get_known_balance()
    for name, units in offer.gets.items():
        if units < 0 and (balance := holdings[name]) < -units:
            subject = f"{payer} has" if payer else "you have"
            return f"{subject} only {reader.format_amount(balance, name)}"
    return ""


def _describe_deal(
    card: Card, offer: RouteOffer, deal: _Deal, payer: str, reader: ErrorReader
) -> None:
    """Replace a card's quoted amounts with those of its transaction."""
    change = deal.change
    gets = {name: change.tokens.get(name, 0) for name in deal.limits if name != SATS}
    gets[SATS] = change.transferred_sats
    limits = {**deal.limits, SATS: gets[SATS]}
    if SATS in offer.limits:
        limits[SATS] -= offer.gets[SATS] - offer.limits[SATS]
    is_fee_deducted = offer.max_deducted_fee is not None and gets[SATS] > 0
    if is_fee_deducted:
        gets[SATS] -= change.fee
        limits[SATS] = max(limits[SATS] - (offer.max_deducted_fee or 0), 0)
    card.terms = _to_terms(deal.request)
    amount_rows = [*iter_amount_rows(payer, gets, limits, reader)]
    is_in_token_output = 0 < gets[SATS] <= change.token_output_sats  # as from a cancelled order
    if is_fee_deducted or is_in_token_output:
        sats = format_amount(gets[SATS])
        remark = "after the fee" if is_fee_deducted else "in a token output"
        amount_rows = [
            (label, f"{text}, {remark}" if text == sats else text) for label, text in amount_rows
        ]
    card.rows = [
        *amount_rows,
        *offer.rows,
        _format_fee_row(change.fee, offer, reader),
    ]
    if not offer.drafts and (splits := deal.drafts[:-1]):
        note = (
            "The wallet's coins hold too many different tokens for this call, so it first "
            "separates them. "
            f"That takes {format_amount(sum(split.fee for split in splits))} of the "
            "miners' fee, even if the call then fails."
        )
        card.notes = [*card.notes, note]
    sats_rows = [*iter_sats_rows(change)]
    if deal.limits[SATS] != change.sats:
        sats_rows.append(("at worst", format_sats_change(deal.limits[SATS])))
    card.sats_rows = sats_rows
    card.balance_changes = {name: str(units) for name, units in change.balances.items()}
    card.numbers = _format_numbers({**offer.gets, **gets, **offer.numbers}, reader)
    paid = [reader.format_amount(-n, name) for name, n in gets.items() if n < 0]
    least = [reader.format_amount(n, name) for name, n in limits.items() if n > 0]
    card.summary = " → at least ".join([*paid[:1], *least[:1]])
    card.button = " ".join([offer.verb, *paid[: offer.names_payment]])


def _format_numbers(units_by_name: Mapping[str, int], reader: ErrorReader) -> dict[str, str]:
    return {name: reader.get_unit(name).format_number(abs(n)) for name, n in units_by_name.items()}


def _format_fee_row(fee: int, offer: RouteOffer, reader: ErrorReader) -> Row:
    text = format_amount(fee)
    if offer.sat_value is not None:
        name, units_per_sat = offer.sat_value
        text += f" ({reader.format_amount(round(fee * units_per_sat), name)})"
    return "miners' fee", text
