"""Checks a call's payments: the operators must sign them, and an app must be able to collect them.

A stranger may choose the payee: in a signed message, or as an owner in a coin that he has opened.
"""

from __future__ import annotations

from typing import NoReturn

from grail.bitcoin.script import is_payable
from grail.calls.user_warnings import warn
from grail.client.guards.name_clashes import AppWarning
from grail.contract.datatypes.own_tokens import identity
from grail.draft.assembled import Assembled
from grail.draft.draft import CARRIER
from grail.errors import InvalidInput, SpellIncorrect
from grail.protocol.charms.bundle import Bundle
from grail.protocol.charms.fact_list import OWN, AppRef, FieldRef, Name
from grail.types import TxOut


def check_payees(built: Assembled) -> None:
    """Raise `InvalidInput` for an unpayable script, and `SpellIncorrect` for a guarded one."""
    scripts = [built.tx.outputs[vout].script for act in built.acts for vout in act.pays]
    for script in scripts:
        if not is_payable(TxOut(CARRIER, script)):
            raise InvalidInput(
                f"the action would pay the script {script[:8].hex()}.., which is not an address "
                "that the operators pay",
                hint="ask the user who set this owner to use a standard address",
            )
    if scripts:
        built.check_unproven()


def reject_payment_to_app(label: str, app_name: str) -> NoReturn:
    """Raise `SpellIncorrect` for a payment to an app of the call that cannot receive payments."""
    raise SpellIncorrect(
        "PortCount",
        f"{label} pays the address of {app_name}, which has no tx.collect",
        got="plain sats",
        expected="none",
        hint="to keep the amount in the app, write to=self, and not a field that holds self",
    )


def find_collected_tokens(bundle: Bundle) -> set[AppRef | None]:
    """Return the tokens that any action collects. None means sats."""
    facts = (fact for action in bundle.actions.values() for fact in action.facts)
    return {fact.refs[0] if fact.refs else None for fact in facts if fact.number == Name.RECEIVED}


def find_collected_fields(bundle: Bundle) -> frozenset[str | None]:
    """Return the names of the fields whose tokens a compiled class collects. None means sats.

    The app's own token has the name `identity.TOKEN`.
    """
    fields = bundle.main_kind.fields
    refs = find_collected_tokens(bundle)
    field_names = (fields[ref.field][0] for ref in refs if isinstance(ref, FieldRef))
    return frozenset({*field_names, *[identity.TOKEN] * (OWN in refs), *[None] * (None in refs)})


def report_lost_payment(
    label: str, app_name: str, amount_text: str, *, is_user_chosen: bool
) -> None:
    """Raise `InvalidInput` if the user has chosen the payee of a lost payment, or else warn.

    A payee whom the app has stored, such as a borrower, must not block the calls of other users,
    even if they name him in an argument.
    """
    message = (
        f"{label} pays {amount_text} to {app_name}, which has no tx.collect for that: the payment"
    )
    if is_user_chosen:
        raise InvalidInput(
            f"{message} would be lost",
            hint="nothing was sent: pass a wallet, or an app that collects",
        )
    warn(AppWarning(f"{message} is lost"))
