"""Says why an exchange cannot have an adapter, before one is paid for."""

from __future__ import annotations

from grail.client.exchanges.market import Quotes
from grail.client.orders.deploying import iter_trial_runs
from grail.errors import InvalidInput


def check_trial_trades(market: Quotes) -> None:
    """Raise `InvalidInput` if a trade moves more than its two tokens, or pays `to=` its sender."""
    for run in iter_trial_runs(market):
        if run.pays_to_sender:
            raise make_lost_payment_error(market.name)
        if run.is_costly:
            raise _make_extra_transfer_error(market.name, "costs sats or a third token")
        if extras := [*run.other_tokens, *(["sats"] if run.rebate else [])]:
            raise _make_extra_transfer_error(market.name, f"pays {' and '.join(extras)}")


def make_lost_payment_error(name: str) -> InvalidInput:
    """Return the error for an exchange that may pay `to=` its sender."""
    return InvalidInput(
        f"tx.swap cannot trade on {name}: it pays with to=tx.sender, and such a payment would "
        "stay at its adapter for ever",
        hint="write tx.pay_out(token, amount) without to=, and deploy the exchange again",
    )


def _make_extra_transfer_error(name: str, transfer: str) -> InvalidInput:
    return InvalidInput(
        f"tx.swap cannot trade on {name}: a trade also {transfer}, and tx.swap moves only two "
        "tokens",
        hint="declare a field of the exchange's class, and use tx.call",
    )
