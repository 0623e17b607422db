"""Keeps users from paying into an app that is known to be broken. Withdrawals need no consent."""

from __future__ import annotations

from collections.abc import Iterator

from grail.client.chain.apps import related_apps
from grail.client.guards import stale_reads
from grail.client.guards.name_clashes import AppWarning
from grail.client.guards.old_payments import OpenPaymentWarning
from grail.client.results.call_moves import is_deposit
from grail.draft.app_call import AppOnChain, Planned
from grail.errors import InvalidInput
from grail.payments.keys.acceptance import hides_public_seed
from grail.payments.session import Session


def explain_forgeable_proofs(name: str) -> str:
    """Describe an app for which `hides_public_seed` is true."""
    return (
        f"{name} claims keys from a ceremony, but has the public seed's: anybody can forge its "
        "proofs and take its coins"
    )


def check_app_intact(session: Session, app: AppOnChain) -> None:
    """Raise `InvalidInput` if an app is known to be broken, before an order is placed with it."""
    for defect in _iter_defects(session, app):
        error = InvalidInput(f"not sent: {defect}", hint="use an app that was deployed again")
        raise error.with_code("funds_at_risk")


def iter_payment_risks(session: Session, planned: Planned) -> Iterator[Warning]:
    """Yield the defects of the apps into which a call pays. A preview accepts them."""
    if planned.app.pool is not None and is_deposit(planned):
        for app in planned.app, *(call.app for call in planned.called):
            yield from _iter_defects(session, app)


def _iter_defects(session: Session, app: AppOnChain) -> Iterator[Warning]:
    if app.pool is None:  # a child that the call deploys
        return
    name = session.labels.format_token(app.contract.token)
    if hides_public_seed(app.description.compiled):
        yield AppWarning(explain_forgeable_proofs(name))
    if defect := stale_reads.explain_stale_reads(name, app):
        yield AppWarning(defect)
    yield from map(OpenPaymentWarning, related_apps.explain_old_callees(session, app))
