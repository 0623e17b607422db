"""What a card states before it is sent, and asks its user to confirm with a second press."""

from __future__ import annotations

import math
from collections.abc import Sequence
from dataclasses import replace
from fractions import Fraction

from grail.calls.user_warnings import redirect_warnings
from grail.display import format_amount
from grail.draft.assembled import Assembled
from grail.errors import InvalidInput, LimitMissed, Refused
from grail.page.api.cards.dry_runs import draft_request
from grail.page.api.cards.offers import ACCEPT_RISK, RouteOffer
from grail.page.api.values import open_local_wallet
from grail.payments.balance_change import SATS, BalanceChange
from grail.web.api import ApiCall, Endpoint
from grail.web.error_texts import ErrorReader, describe_error


async def add_wallet_rejection(
    call: ApiCall, route: Endpoint, offer: RouteOffer, reader: ErrorReader
) -> Sequence[Assembled]:
    """State why the wallet would reject an offer's call without its quote, and ask for consent.

    The form's request has a quote, a preview or a minimum, so the wallet skips its guards. This
    drafts the request without them, and turns a rejection into a warning that needs consent.

    Returns the drafted transactions if the form's request would make the same, and otherwise none.
    """
    if offer.unquoted_request is None:
        return ()
    # The offer has already reported the call's warnings, and its search for "max" has already
    # counted against the server's limit.
    quiet_call = replace(call, warnings=[], charge_search=lambda: None)
    try:
        if offer.shares_draft:
            drafts = await draft_request(call, route, offer.unquoted_request)
            # An app can pay this wallet less than its quote. The quoted request then says so.
            return drafts if _meets_limits(call, offer, drafts) else ()
        with redirect_warnings(lambda _: None):
            await draft_request(quiet_call, route, offer.unquoted_request)
    except LimitMissed as error:
        message = describe_error(error, reader).message
        call.warnings.append(f"Others have changed this since the latest block. {message}")
        offer.consent = offer.consent or "Accept this change and send"
    except (InvalidInput, Refused) as error:
        if not offer.consent:  # otherwise, the offer's quote has stated it
            call.warnings.append(
                call.session.labels.replace_ids_with_names(describe_error(error, reader).message)
            )
            offer.consent = ACCEPT_RISK
    return ()


def _meets_limits(call: ApiCall, offer: RouteOffer, drafts: Sequence[Assembled]) -> bool:
    script = open_local_wallet(call.session, offer.request.wallet).script
    change = BalanceChange.from_drafts(drafts, script, call.session.labels)
    return all(change.tokens.get(name, 0) >= units for name, units in offer.limits.items())


def add_fee_warning(call: ApiCall, offer: RouteOffer, change: BalanceChange) -> None:
    """Point out a miners' fee above the worth of what a call moves. A trade then needs consent."""
    worth = _estimate_worth(offer, change)
    if worth is None or worth >= change.fee:
        return
    call.warnings.append(
        f"The miners' fee of {format_amount(change.fee)} is more than this call moves, "
        f"which is worth about {format_amount(math.ceil(worth))}."
    )
    if offer.is_trade:
        offer.consent = offer.consent or "Accept this fee and send"


def _estimate_worth(offer: RouteOffer, change: BalanceChange) -> Fraction | None:
    """Return the sats that a call's payments or its receipts are worth, if that is known."""
    sats_per_unit = {SATS: Fraction(1), "zkBTC": Fraction(1)}
    if offer.sat_value is not None:
        name, units_per_sat = offer.sat_value
        sats_per_unit[name] = 1 / units_per_sat
    # If tokens move, the sats are ignored: they are only a tip or the like.
    gets = change.tokens or {SATS: change.transferred_sats}
    sides = ({name: n * sign for name, n in gets.items() if n * sign > 0} for sign in (-1, 1))
    worths = (
        sum((units * sats_per_unit[name] for name, units in side.items()), Fraction())
        for side in sides
        if side and side.keys() <= sats_per_unit.keys()
    )
    return max(worths, default=None)
