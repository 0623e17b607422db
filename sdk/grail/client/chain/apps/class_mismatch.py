"""The errors for a class that does not compile to a deployed app's id.

Nothing falls back to the deployed description, because an edited class or a look-alike would then
pass for the app. Each error says how to open the app without the class instead.
"""

from __future__ import annotations

import json

from grail.errors import InvalidInput
from grail.payments.checks.stored_apps import RESTORE_HINT
from grail.payments.session import Session
from grail.protocol.charms.app import Contract


def make_rejected_class_error(
    session: Session, contract: Contract, app: type, rejection: InvalidInput
) -> InvalidInput:
    """Return the error for a class that the compiler rejects."""
    label = session.labels.format_token(contract.token)
    fix = f". To fix the class: {rejection.hint}" if rejection.hint else ""
    return InvalidInput(
        f"{app.__name__} does not compile, so it cannot open {label}: {rejection.args[0]}",
        hint=f"{format_way_out(session, contract)}{fix}",
    )


def make_other_id_error(session: Session, contract: Contract, app: type) -> InvalidInput:
    """Return the error for a class that compiles to a different id."""
    from grail.contract.app_class.old_swaps import suggest_partial_swaps  # loads the compiler

    label = session.labels.format_token(contract.token)
    upgrade_step = suggest_partial_swaps([app])
    way_out = format_way_out(session, contract)
    if _lacks_bundle(session, contract):
        return InvalidInput(
            f"no host serves the bundle {contract.vk.hex()} of {label}, and {app.__name__} alone "
            "compiles to a different one",
            hint=f"{upgrade_step}pass the unchanged class, with its deploy's inputs: "
            f"{RESTORE_HINT}. If they are unchanged, {way_out}",
        )
    return InvalidInput(
        f"{app.__name__} is not the class that {label} was made of",
        hint=f"{upgrade_step}pass the unchanged class: "
        "a changed rule or error message makes a different app. "
        "In a notebook, restart the kernel and run all cells, which may have run out of order. "
        "If this error persists, the app's rules differ from your source, as after a correction "
        f"of the compiler: {way_out}",
    )


def format_way_out(session: Session, contract: Contract) -> str:
    """Return the hint on how to use an app that no class compiles to."""
    name = json.dumps(session.labels.format_token(contract.token), ensure_ascii=False)
    without_class = f"without the class, as net.app({name}), or omit --class in a command"
    if _lacks_bundle(session, contract):
        return (
            "open the app with its class in the version of Grail Pro that deployed it, or in "
            f"0.14.0 if that is older, which uploads its files. Then open it here {without_class}"
        )
    return f"open the app {without_class}. It then runs by the rules that were deployed"


def _lacks_bundle(session: Session, contract: Contract) -> bool:
    return contract.vk in session.ledger.find_missing_bundles()
