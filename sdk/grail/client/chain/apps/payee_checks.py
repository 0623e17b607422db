"""Reads from a chain whether the apps that a call pays can collect those payments."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence

from grail.client.guards.leaf_values import (
    collect_numbers,
    iter_field_leaves,
    iter_row_leaves,
    read_state_fields,
)
from grail.client.guards.payees import (
    find_collected_tokens,
    reject_payment_to_app,
    report_lost_payment,
)
from grail.contract.datatypes.abi.types import Leaf
from grail.display import amount
from grail.draft.app_call import AppOnChain, Called, Planned
from grail.draft.draft import CARRIER
from grail.errors import InvalidInput
from grail.payments.session import Session
from grail.protocol.charms.app import App, Contract, script_fe
from grail.protocol.charms.fact_list import OWN, ZKBTC, AppRef, FieldRef
from grail.protocol.charms.state import kind_of
from grail.runtime.web_wording import advice
from grail.wallet.app_addresses import find_payable_apps
from grail.wallet.coins import Coin
from grail.wallet.ledger import Ledger
from grail.wallet.payee import owner_here

_NO_OWNER_HINT = advice(
    "the app's method must test the owner first: if self.leader != grail.NOBODY",
    web="tell the app's author that this action pays an owner who is not set",
)


def find_payee_script(session: Session, app_name: str, owner: int) -> bytes:
    """Return the script of an owner whom an app pays. Raises `InvalidInput` if there is none."""
    if not owner:
        raise InvalidInput(
            f"{app_name} would pay NOBODY, who has no address",
            hint=_NO_OWNER_HINT,
        )
    if script := session.ledger.owner_script(owner):
        return script
    if script := owner_here(owner, session.store, session.network.chain):
        return script
    reason = "this wallet has not seen it" if session.ledger.is_partial else "it was never used"
    raise InvalidInput(
        f"{app_name} would pay an owner whose address is unknown: {reason}, and the app has only "
        f"its hash, {owner:064x}",
        hint="ask the owner for the address, and pay something to it: "
        "alice.pay(1_000, address). The address is then on the chain, and the action works",
    )


def check_payments_collectable(
    session: Session, planned: Planned, label: str, arguments: Collection[int]
) -> None:
    """Reject, or warn of, a payment to an app that never collects its token.

    `arguments` has the numbers of the leaves of the call's arguments.
    """
    calls: list[Planned | Called] = [planned, *planned.called]
    paying_calls = [call for call in calls if call.outcome.way.payments]
    if paying_calls:
        _check_apps_can_receive(session, calls, label)
    apps = find_payable_apps(session.ledger) if paying_calls else {}
    scripts = {script_fe(script): script for script in apps}
    show = session.labels.show
    for call in paying_calls:
        outcome = call.outcome
        main_fields = [outcome.value(terms) for terms in outcome.way.main_utxo_after.fields]
        for payment in outcome.way.payments:
            if (script := scripts.get(owner := outcome.value(payment.to))) is None:
                continue
            amounts: dict[App | None, int] = {None: outcome.value(payment.sats) - CARRIER}
            amounts.update(call.app.units(outcome, payment.units, main_fields).items())
            for token, units in amounts.items():
                if units > 0 and not _can_collect(session.ledger, apps[script], script, token):
                    lost_amount = amount(
                        units, "sats" if token is None else session.labels.denomination(token)
                    )
                    is_user_chosen = owner in arguments and not _is_stored_owner(
                        owner, planned.app, calls
                    )
                    report_lost_payment(
                        label, show(apps[script].token), lost_amount, is_user_chosen=is_user_chosen
                    )


def _check_apps_can_receive(
    session: Session, calls: Sequence[Planned | Called], label: str
) -> None:
    """Explain the rule that a payment to one of the call's own apps would break."""
    ledger = session.ledger
    outcomes = [call.outcome for call in calls]
    payees = {outcome.value(payment.to) for outcome in outcomes for payment in outcome.way.payments}
    for contract in (call.app.contract for call in calls):
        bundle = ledger.bundles.get(contract.vk)
        if bundle is not None and not bundle.receives:
            scripts = ledger.record.guarded(contract, ledger.network)
            if not payees.isdisjoint(map(script_fe, scripts)):
                reject_payment_to_app(label, session.labels.show(contract.token))


def _is_stored_owner(owner: int, app: AppOnChain, calls: Sequence[Planned | Called]) -> bool:
    """Whether an owner is in a coin that the call takes, or in the state of an app that it uses."""
    for call in calls:
        for coin in call.asked.coins:
            if owner in collect_numbers(_iter_coin_leaves(call.app, coin)):
                return True
    return any(leaf.number == owner for leaf in _iter_state_leaves(app))


def _iter_coin_leaves(app: AppOnChain, coin: Coin) -> Iterator[Leaf]:
    state = coin.charms[app.contract.nft]
    coin_class = app.description.coins[state[0]]
    return iter_field_leaves(coin_class, read_state_fields(coin_class, state))


def _iter_state_leaves(app: AppOnChain) -> Iterator[Leaf]:
    """Yield the leaves of an app's main UTXO and maps, and those of the apps that it names."""
    if app.pool is not None:
        yield from _iter_coin_leaves(app, app.pool)
    for tree in app.trees_at(app.pool):
        for key, value in tree.entries.items():
            yield from iter_row_leaves(tree.shape.columns, (*key, *value))
    for peer in app.peers.values():
        yield from _iter_state_leaves(peer)


def check_plain_payment(session: Session, script: bytes, token: App | None, units: int) -> None:
    """Raise `InvalidInput` if `script` is the address of an app that never collects this token."""
    app = find_payable_apps(session.ledger).get(script)
    show = session.labels.show
    if app is not None and not _can_collect(session.ledger, app, script, token):
        amount_text = amount(units, "sats" if token is None else session.labels.denomination(token))
        report_lost_payment("this wallet", show(app.token), amount_text, is_user_chosen=True)


def _can_collect(ledger: Ledger, app: Contract, script: bytes, token: App | None) -> bool:
    """Whether an app may collect a token, or sats for None. Its bundle is untrusted."""
    refs = find_collected_tokens(ledger.bundles[app.vk])
    fixed_tokens: dict[AppRef, App] = {OWN: app.token, ZKBTC: ledger.record.zkbtc.token}
    if token in {None if ref is None else fixed_tokens.get(ref, ref) for ref in refs}:
        return True
    fields = [ref for ref in refs if isinstance(ref, FieldRef)]
    if token is None or not fields:
        return False
    states = (coin.charms.get(app.nft) for coin in ledger.coins(script))
    main_state = next((state for state in states if kind_of(state) == 0), None)
    if main_state is None or any(ref.kind for ref in fields):  # another coin may name any token
        return True
    return any(main_state[1 + ref.field] == token.fe.to_bytes(32) for ref in fields)
