"""Checks a call's payments: the operators must sign them, and an app must be able to collect them.

A stranger may choose the payee: in a signed message, or as an owner in a coin that he has opened.
"""

from __future__ import annotations

from collections.abc import Collection

from grail import native
from grail.bitcoin.script import PAYABLE, ScriptType, classify
from grail.calls.user_warnings import warn
from grail.client.name_clashes import AppWarning
from grail.display import amount
from grail.draft.app_call import Called, Planned
from grail.draft.assembled import Assembled
from grail.draft.draft import CARRIER
from grail.errors import InvalidInput
from grail.payments.session import Session
from grail.protocol.charms.app import App, Contract, script_fe
from grail.protocol.charms.bundle import Bundle
from grail.protocol.charms.fact_list import FieldRef, Name
from grail.protocol.charms.state import element, kind_of
from grail.wallet.app_addresses import receiving_apps
from grail.wallet.ledger import Ledger


def check_payees(built: Assembled) -> None:
    """Raise `InvalidInput` for an unpayable script, and `SpellIncorrect` for a guarded one."""
    scripts = [built.tx.outputs[at].script for act in built.acts for at in act.pays]
    for script in scripts:
        if not _is_payable(script):
            raise InvalidInput(
                f"the action would pay the script {script[:8].hex()}.., which is no address that "
                "the operators pay",
                hint="ask whoever has named this owner to name an ordinary address",
            )
    if scripts:
        built.check_unproven()


def _is_payable(script: bytes) -> bool:
    if (kind := classify(script)) is ScriptType.P2TR:
        try:
            native.xonly_check(script[2:])
        except InvalidInput:
            return False
    return kind in PAYABLE


def check_collected(session: Session, planned: Planned, what: str, given: Collection[int]) -> None:
    """Refuse, or warn of, a payment to an app that never collects its token. See `report_loss`.

    `given` has the numbers of the call's arguments.
    """
    acting: list[Planned | Called] = [planned, *planned.called]
    paying = [each for each in acting if each.outcome.way.payments]
    apps = receiving_apps(session.ledger) if paying else {}
    scripts, show = {script_fe(script): script for script in apps}, session.labels.show
    for each in paying:
        outcome = each.outcome
        pool = [outcome.value(terms) for terms in outcome.way.coins[0].fields]
        for payment in outcome.way.payments:
            if (script := scripts.get(owner := outcome.value(payment.to))) is None:
                continue
            paid: dict[App | None, int] = {None: outcome.value(payment.sats) - CARRIER}
            paid.update(each.app.units(outcome, payment.units, pool).items())
            for token, units in paid.items():
                if units > 0 and not _collects(session.ledger, apps[script], script, token):
                    lost = amount(units, "sats" if token is None else show(token))
                    report_loss(what, show(apps[script].token), lost, is_given=owner in given)


def check_plain_payment(session: Session, script: bytes, token: App | None, units: int) -> None:
    """Raise `InvalidInput` if `script` is the address of an app that never collects this token."""
    app, show = receiving_apps(session.ledger).get(script), session.labels.show
    if app is not None and not _collects(session.ledger, app, script, token):
        paid = amount(units, "sats" if token is None else show(token))
        report_loss("this wallet", show(app.token), paid, is_given=True)


def collected_fields(bundle: Bundle) -> frozenset[str | None]:
    """Return the names of the pool's fields whose tokens an action collects. None means sats."""
    facts = (fact for action in bundle.actions.values() for fact in action.facts)
    refs = (fact.refs[0] if fact.refs else None for fact in facts if fact.number == Name.RECEIVED)
    fields = bundle.kinds[0].fields
    return frozenset(fields[ref.field][0] if isinstance(ref, FieldRef) else None for ref in refs)


def _collects(ledger: Ledger, app: Contract, script: bytes, token: App | None) -> bool:
    """Whether an app collects a token, or sats for None. True if the ledger lacks its pool."""
    bundle = ledger.bundles[app.vk]
    names = collected_fields(bundle)
    if token is None:
        return None in names
    for coin in ledger.coins(script):
        if kind_of(state := coin.charms.get(app.nft)) == 0 and state is not None:
            fields = zip(bundle.kinds[0].fields, state[1:], strict=True)
            return token.fe in {element(type_, v) for (name, type_), v in fields if name in names}
    return True


def report_loss(what: str, app: str, paid: str, *, is_given: bool) -> None:
    """Raise `InvalidInput` if the payee of a lost payment is an argument of the call, or else warn.

    A stored payee, such as a pool's keeper, must not block the calls of other users.
    """
    said = f"{what} pays {paid} to {app}, which has no tx.collect for that: the payment"
    if is_given:
        raise InvalidInput(
            f"{said} would be lost", hint="nothing was sent: give a wallet, or an app that collects"
        )
    warn(AppWarning(f"{said} is lost"))
