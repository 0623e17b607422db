"""Keeps users from paying into an app that is known to be broken. Withdrawals need no consent."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from grail.calls.user_warnings import warn
from grail.client.apps import related_apps, stale_reads
from grail.client.name_clashes import AppWarning
from grail.draft.app_call import AppOnChain, Planned
from grail.draft.draft import CARRIER
from grail.errors import InvalidInput
from grail.payments.keys.acceptance import hides_public_seed
from grail.payments.session import Session
from grail.runtime.web_wording import advice

_PREVIEW_HINT = (
    "use an app that was deployed again. To pay anyway, as for a repayment, send a preview: "
    "wallet.use(app.preview(wallet, call)), or --preview in the shell"
)


def explain_forgeable_proofs(name: str) -> str:
    """Describe an app for which `hides_public_seed` is true."""
    return (
        f"{name} claims keys from a ceremony, but has the public seed's: anybody can forge its "
        "proofs and take its coins"
    )


def check_app_intact(session: Session, app: AppOnChain) -> None:
    """Raise `InvalidInput` if an app is known to be broken, before an order is placed with it."""
    for defect in _iter_defects(session, app):
        raise InvalidInput(f"not sent: {defect}", hint="use an app that was deployed again")


def check_payments_safe(session: Session, plans: Iterable[Planned]) -> None:
    """Raise `InvalidInput` if a call that nobody has previewed pays into a broken app."""
    for planned in plans:
        for defect in _iter_defects_of_payees(session, planned):
            hint = advice(_PREVIEW_HINT, web="preview the call, and then send the preview")
            raise InvalidInput(f"not sent: {defect}", hint=hint)


def warn_of_unsafe_payment(session: Session, planned: Planned) -> None:
    """Warn if a call pays into a broken app, so that a preview shows it."""
    for defect in _iter_defects_of_payees(session, planned):
        warn(AppWarning(defect))


def _iter_defects_of_payees(session: Session, planned: Planned) -> Iterator[str]:
    apps = [planned.app, *(call.app for call in planned.called)]
    # Shares and an app's own tokens are paid in to take money out.
    contracts = {app.contract for app in apps}
    pays_tokens = any(
        units < 0 and token.contract not in contracts for token, units in planned.flows.items()
    )
    # Even a withdrawal pays the sats that carry its outputs.
    pays_sats = -planned.sats > CARRIER * len(planned.built.tx.outputs)
    if planned.app.pool is not None and (pays_tokens or pays_sats):
        for app in apps:
            yield from _iter_defects(session, app)


def _iter_defects(session: Session, app: AppOnChain) -> Iterator[str]:
    if app.pool is None:  # a child that the call deploys
        return
    name = session.labels.show(app.contract.token)
    if hides_public_seed(app.description.compiled):
        yield explain_forgeable_proofs(name)
    if defect := stale_reads.explain_stale_reads(name, app):
        yield defect
    yield from related_apps.explain_old_callees(session, app)
