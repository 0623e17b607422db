"""Checks a call's payments: the operators must sign them, and an app must be able to collect them.

A stranger may choose the payee: in a signed message, or as an owner in a coin that they opened.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import NamedTuple

from grail.bitcoin.script import is_payable
from grail.calls.user_warnings import warn
from grail.client.guards.leaf_values import collect_numbers
from grail.client.guards.name_clashes import AppWarning
from grail.contract.datatypes.abi.types import Leaf
from grail.contract.datatypes.own_tokens import identity
from grail.display import format_amount
from grail.display.amounts import Denomination
from grail.draft.assembled import Assembled
from grail.draft.draft import CARRIER
from grail.errors import InvalidInput, SpellIncorrect
from grail.protocol.charms.bundle import Bundle
from grail.protocol.charms.fact_list import OWN, AppRef, FieldRef, Name
from grail.runtime.web_wording import add_web_wording
from grail.types import TxOut

_NO_OWNER_HINT = add_web_wording(
    "check the owner in the app's method first: if self.leader != grail.NOBODY",
    web="tell the app's author that this action pays an owner who is not set",
)


class AppPayment(NamedTuple):
    """Units of one token that a call pays to an app's address, whose number is `owner`.

    - `is_acting`: whether the payee has an action in the same call.
    - `can_receive`: whether its rules allow any payment to it.
    - `is_collected`: whether one of its actions collects this token. False is certain.
    - `is_adapter`: whether the payee passes a trade of this call on.
    """

    app_name: str
    owner: int
    token: Denomination
    units: int
    is_acting: bool
    can_receive: bool
    is_collected: bool
    is_adapter: bool = False


def check_app_payments(
    label: str,
    payments: Sequence[AppPayment],
    list_arguments: Callable[[], Iterable[int]],
    list_stored: Callable[[], Iterable[Leaf]],
) -> None:
    """Reject, or warn of, the payments of a call that their payees can never use.

    `list_arguments` gives the numbers in the call's arguments. `list_stored` gives the leaves of
    the coins that it takes, and of the apps that it uses. Both run only for a lost payment.
    """
    for payment in payments:
        if payment.is_acting and not payment.can_receive:
            raise SpellIncorrect(
                "PortCount",
                f"{label} pays the address of {payment.app_name}, which has no tx.collect",
                got="plain sats",
                expected="none",
                hint="to keep the amount in the app, write to=self, not a field that holds self",
            )
    for payment in payments:
        if payment.units > 0 and not payment.is_collected and not payment.is_adapter:
            is_argument = payment.owner in list_arguments()
            is_user_chosen = is_argument and payment.owner not in collect_numbers(list_stored())
            amount_text = format_amount(payment.units, payment.token)
            report_lost_payment(label, payment.app_name, amount_text, is_user_chosen=is_user_chosen)


def iter_adapter_risks(label: str, payments: Iterable[AppPayment]) -> Iterator[Warning]:
    """Yield a risk for each payment to an adapter. It was meant for the trader, who is the user."""
    for payment in payments:
        if payment.is_adapter and payment.units > 0:
            yield AppWarning(
                f"{label} would lose {format_amount(payment.units, payment.token)}: "
                "the exchange pays "
                f"that `to=` its adapter {payment.app_name}, where it stays for ever"
            )


def make_no_owner_error(app_name: str) -> InvalidInput:
    """Return the error for an app that pays an owner who is not set."""
    return InvalidInput(f"{app_name} would pay NOBODY, who has no address", hint=_NO_OWNER_HINT)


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
    even if an argument of theirs names that payee.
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
