"""Reads from a chain whether the apps that a call pays can collect those payments."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from functools import partial

from grail.client.guards.leaf_values import (
    iter_field_leaves,
    iter_row_leaves,
    read_state_fields,
)
from grail.client.guards.payees import (
    AppPayment,
    check_app_payments,
    find_collected_tokens,
    iter_adapter_risks,
    make_no_owner_error,
    report_lost_payment,
)
from grail.contract.compiled.adapters import looks_like_adapter
from grail.contract.datatypes.abi.types import Leaf
from grail.display import format_amount
from grail.display.amounts import SATS_DENOMINATION
from grail.draft.app_call import AppOnChain, Called, Planned
from grail.draft.draft import CARRIER
from grail.errors import InvalidInput
from grail.payments.session import Session
from grail.protocol.charms.app import App, Contract, script_fe
from grail.protocol.charms.fact_list import OWN, ZKBTC, AppRef, FieldRef
from grail.protocol.charms.state import kind_of
from grail.wallet.app_addresses import find_payable_apps
from grail.wallet.coins import Coin
from grail.wallet.ledger import Ledger
from grail.wallet.payee import owner_here


def find_payee_script(session: Session, app_name: str, owner: int) -> bytes:
    """Return the script of an owner whom an app pays. Raises `InvalidInput` if there is none."""
    if not owner:
        raise make_no_owner_error(app_name)
    if script := session.ledger.find_owner_script(owner):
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
    """Run `check_app_payments`. `arguments` has the numbers of the call's arguments."""
    calls: list[Planned | Called] = [planned, *planned.called]
    if any(call.outcome.way.payments for call in calls):
        payments = list(_iter_app_payments(session, calls))
        list_stored = partial(_iter_stored_leaves, planned.app, calls)
        check_app_payments(label, payments, lambda: arguments, list_stored)


def iter_payment_risks(session: Session, planned: Planned, label: str) -> Iterator[Warning]:
    """Run `iter_adapter_risks` for a call."""
    if any(call.outcome.way.payments for call in planned.called):
        payments = _iter_app_payments(session, [planned, *planned.called])
        yield from iter_adapter_risks(label, payments)


def _iter_app_payments(session: Session, calls: Sequence[Planned | Called]) -> Iterator[AppPayment]:
    ledger = session.ledger
    labels = session.labels
    acting_apps = {call.app.contract for call in calls}
    adapters = {call.app.contract for call in calls if looks_like_adapter(call.app.description)}
    apps = dict(find_payable_apps(ledger))
    for app in acting_apps:
        if (bundle := ledger.bundles.get(app.vk)) is not None and not bundle.receives:
            apps |= dict.fromkeys(ledger.record.guarded(app, ledger.network), app)
    scripts = {script_fe(script): script for script in apps}
    for call in calls:
        for owner, token, units in iter_payments(call):
            if (script := scripts.get(owner)) is not None:
                app = apps[script]
                yield AppPayment(
                    labels.format_token(app.token),
                    owner,
                    SATS_DENOMINATION if token is None else labels.get_denomination(token),
                    units,
                    is_acting=app in acting_apps,
                    can_receive=ledger.bundles[app.vk].receives,
                    is_collected=_can_collect(ledger, app, script, token),
                    is_adapter=app in adapters,
                )


def iter_payments(call: Planned | Called) -> Iterator[tuple[int, App | None, int]]:
    """Yield the owner, the token and the units of each payment. None stands for sats."""
    outcome = call.outcome
    main_fields = [outcome.evaluate_terms(terms) for terms in outcome.way.main_utxo_after.fields]
    for payment in outcome.way.payments:
        owner = outcome.evaluate_terms(payment.to)
        yield owner, None, outcome.evaluate_terms(payment.sats) - CARRIER
        for token, units in call.app.evaluate_units(outcome, payment.units, main_fields).items():
            yield owner, token, units


def _iter_stored_leaves(app: AppOnChain, calls: Sequence[Planned | Called]) -> Iterator[Leaf]:
    for call in calls:
        for coin in call.asked.coins:
            yield from _iter_coin_leaves(call.app, coin)
    yield from _iter_state_leaves(app)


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
    show = session.labels.format_token
    if app is not None and not _can_collect(session.ledger, app, script, token):
        amount_text = format_amount(
            units, "sats" if token is None else session.labels.get_denomination(token)
        )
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
    states = (coin.charms.get(app.nft) for coin in ledger.list_coins(script))
    main_state = next((state for state in states if kind_of(state) == 0), None)
    if main_state is None or any(ref.kind for ref in fields):  # another coin may name any token
        return True
    return any(main_state[1 + ref.field] == token.fe.to_bytes(32) for ref in fields)
