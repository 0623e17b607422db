"""Checks a call's payments: the operators must sign them, and an app must be able to collect them.

A stranger may choose the payee: in a signed message, or as an owner in a coin that he has opened.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from typing import NoReturn

from grail.bitcoin.script import is_payable
from grail.calls.user_warnings import warn
from grail.client.name_clashes import AppWarning
from grail.contract.own_tokens import identity
from grail.display import amount
from grail.draft.app_call import AppOnChain, Called, Planned
from grail.draft.assembled import Assembled
from grail.draft.draft import CARRIER
from grail.errors import InvalidInput, SpellIncorrect
from grail.payments.session import Session
from grail.protocol.charms.app import App, Contract, script_fe
from grail.protocol.charms.bundle import Bundle
from grail.protocol.charms.fact_list import OWN, ZKBTC, AppRef, FieldRef, Name
from grail.protocol.charms.state import kind_of
from grail.types import TxOut
from grail.wallet.app_addresses import receiving_apps
from grail.wallet.ledger import Ledger
from grail.wallet.payee import owner_here


def script_of(session: Session, app: str, owner: int) -> bytes:
    """Return the script of an owner whom an app pays. Raises `InvalidInput` if there is none."""
    if not owner:
        raise InvalidInput(
            f"{app} would pay NOBODY, who has no address",
            hint="the app's method must test the owner first: if self.leader != grail.NOBODY",
        )
    if script := session.ledger.owner_script(owner):
        return script
    if script := owner_here(owner, session.store, session.network.chain):
        return script
    why = "this wallet has not seen it" if session.ledger.is_partial else "it was never used"
    raise InvalidInput(
        f"{app} would pay an owner whose address is unknown: {why}, and the app has only "
        f"its hash, {owner:064x}",
        hint="ask the owner for the address, and pay something to it: "
        "alice.pay(1_000, address). The address is then on the chain, and the action works",
    )


def check_payees(built: Assembled) -> None:
    """Raise `InvalidInput` for an unpayable script, and `SpellIncorrect` for a guarded one."""
    scripts = [built.tx.outputs[at].script for act in built.acts for at in act.pays]
    for script in scripts:
        if not is_payable(TxOut(CARRIER, script)):
            raise InvalidInput(
                f"the action would pay the script {script[:8].hex()}.., which is no address that "
                "the operators pay",
                hint="ask whoever has named this owner to name an ordinary address",
            )
    if scripts:
        built.check_unproven()


def check_collected(session: Session, planned: Planned, what: str, given: Collection[int]) -> None:
    """Refuse, or warn of, a payment to an app that never collects its token. See `report_loss`.

    `given` has the numbers of the call's arguments.
    """
    acting: list[Planned | Called] = [planned, *planned.called]
    paying = [each for each in acting if each.outcome.way.payments]
    if paying:
        _check_can_receive(session, acting, what)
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
                    is_given = owner in given and not _is_stored(owner, planned.app, acting)
                    report_loss(what, show(apps[script].token), lost, is_given=is_given)


def _check_can_receive(session: Session, acting: Sequence[Planned | Called], what: str) -> None:
    """Explain the rule that a payment to one of the call's own apps would break."""
    ledger = session.ledger
    outcomes = [each.outcome for each in acting]
    payees = {each.value(payment.to) for each in outcomes for payment in each.way.payments}
    for contract in (each.app.contract for each in acting):
        bundle = ledger.bundles.get(contract.vk)
        if bundle is not None and not bundle.receives:
            scripts = ledger.record.guarded(contract, ledger.network)
            if not payees.isdisjoint(map(script_fe, scripts)):
                reject_payment_to_app(what, session.labels.show(contract.token))


def reject_payment_to_app(what: str, app: str) -> NoReturn:
    """Raise `SpellIncorrect` for a payment to an app of the call that cannot receive payments."""
    raise SpellIncorrect(
        "PortCount",
        f"{what} pays the address of {app}, which has no tx.collect",
        got="plain sats",
        expected="none",
        hint="to keep the amount in the pool, write to=self, and not a field that holds self",
    )


def _is_stored(owner: int, app: AppOnChain, acting: Sequence[Planned | Called]) -> bool:
    """Whether an owner is in a coin that the call takes, or in the state of an app that it uses."""
    states = (coin.charms[each.app.contract.nft] for each in acting for coin in each.asked.coins)
    return any(owner.to_bytes(32) in state for state in states) or _has(app, owner)


def _has(app: AppOnChain, owner: int) -> bool:
    entries = (entry for tree in app.trees_at(app.pool) for entry in tree.entries.items())
    return (
        owner in app.pool_fields
        or any(owner in key or owner in value for key, value in entries)
        or any(_has(other, owner) for other in app.peers.values())
    )


def check_plain_payment(session: Session, script: bytes, token: App | None, units: int) -> None:
    """Raise `InvalidInput` if `script` is the address of an app that never collects this token."""
    app, show = receiving_apps(session.ledger).get(script), session.labels.show
    if app is not None and not _collects(session.ledger, app, script, token):
        paid = amount(units, "sats" if token is None else show(token))
        report_loss("this wallet", show(app.token), paid, is_given=True)


def _collected(bundle: Bundle) -> set[AppRef | None]:
    """Return the tokens that any action collects. None means sats."""
    facts = (fact for action in bundle.actions.values() for fact in action.facts)
    return {fact.refs[0] if fact.refs else None for fact in facts if fact.number == Name.RECEIVED}


def collected_fields(bundle: Bundle) -> frozenset[str | None]:
    """Return the names of the fields whose tokens a compiled class collects. None means sats.

    The app's own token has the name `identity.TOKEN`.
    """
    fields, refs = bundle.kinds[0].fields, _collected(bundle)
    named = (fields[ref.field][0] for ref in refs if isinstance(ref, FieldRef))
    return frozenset({*named, *[identity.TOKEN] * (OWN in refs), *[None] * (None in refs)})


def _collects(ledger: Ledger, app: Contract, script: bytes, token: App | None) -> bool:
    """Whether an app may collect a token, or sats for None. A stranger has written its bundle."""
    refs = _collected(ledger.bundles[app.vk])
    named: dict[AppRef, App] = {OWN: app.token, ZKBTC: ledger.record.zkbtc.token}
    if token in {None if ref is None else named.get(ref, ref) for ref in refs}:
        return True
    fields = [ref for ref in refs if isinstance(ref, FieldRef)]
    if token is None or not fields:
        return False
    states = (coin.charms.get(app.nft) for coin in ledger.coins(script))
    pool = next((state for state in states if kind_of(state) == 0), None)
    if pool is None or any(ref.kind for ref in fields):  # another coin may name any token
        return True
    return any(pool[1 + ref.field] == token.fe.to_bytes(32) for ref in fields)


def report_loss(what: str, app: str, paid: str, *, is_given: bool) -> None:
    """Raise `InvalidInput` if the user has chosen the payee of a lost payment, or else warn.

    A payee whom the app has stored, such as a borrower, must not block the calls of other users,
    even if they name him in an argument.
    """
    said = f"{what} pays {paid} to {app}, which has no tx.collect for that: the payment"
    if is_given:
        raise InvalidInput(
            f"{said} would be lost", hint="nothing was sent: give a wallet, or an app that collects"
        )
    warn(AppWarning(f"{said} is lost"))
