"""Warns if a transaction would show who makes a private call, such as a withdrawal with a note."""

from __future__ import annotations

from grail.bitcoin.tx import Tx
from grail.calls.user_warnings import PrivacyWarning as PrivacyWarning  # noqa: PLC0414 -- exports it
from grail.calls.user_warnings import warn
from grail.client.leaf_values import flatten_inputs
from grail.client.maps.reads import reads_existing_hash_key
from grail.contract.compiled.private_calls import classify_outcome
from grail.draft.app_call import Planned
from grail.payments.block_state import charms_at
from grail.payments.session import Session
from grail.protocol.charms.app import script_fe
from grail.protocol.charms.state import kind_of


def warn_of_foreign_note(label: str) -> None:
    """Warn that the call `label` has got a note that was derived for another app."""
    warn(
        PrivacyWarning(
            f"{label}: the note was derived for another app. A search of this app's notes will not "
            "find it, and its hashes link your calls in both apps: use wallet.note(app, n) with "
            "this app"
        )
    )


def warn_of_reused_seal(label: str, coin_class: str) -> None:
    """Warn that the call `label` has got a seal that a coin of `coin_class` stores."""
    warn(
        PrivacyWarning(
            f"{label}: another {coin_class} has the same sealed secret. Revealing the secret for "
            "one of the two reveals it for both: use a new grail.Secret(..)"
        )
    )


def format_coin_leak(*, pays_in: bool, pays_others: bool, avoids_coins: bool = True) -> str:
    """Return why a private call spends a coin of its wallet, and what to do."""
    if not (avoids_coins or pays_in or pays_others):
        return (
            "spends a coin of this wallet for its fee. Everybody can see whose coin that is. A "
            "payout of sats pays the fee instead if the wallet has no coins, or if the app "
            "declares its Merkle path as grail.Private[..]"
        )
    reason = "pays out too few sats for its fee"
    if pays_others:
        reason = "cannot take its fee out of a payment with `to=`"
    elif pays_in:
        reason = "takes a payment from the sender"
    return (
        f"{reason}, so it spends a coin of this wallet. Everybody can see whose coin that is: use "
        "a new wallet, with sats that do not come from yours"
    )


def format_address_leak(*, pays_a_payer: bool, pays_a_payee: bool) -> str:
    """Return how a private call pays an address that an earlier call has used; else ""."""
    if pays_a_payer:
        return (
            "pays an address that has paid for an earlier call of this app. Everybody can see "
            "that: use a new wallet, which needs no coins"
        )
    if pays_a_payee:
        return (
            "pays an address that an earlier call of this app has paid. Everybody can see that "
            "the two calls belong together: use a new wallet for each, which needs no coins"
        )
    return ""


def warn_of_leak(label: str, leak: str, *, needs_acceptance: bool = True) -> None:
    """Warn of the result of `format_coin_leak` or `format_address_leak`, unless it is empty."""
    if leak:
        warning = PrivacyWarning(f"{label} is a private call, but it {leak}")
        warning.needs_acceptance = needs_acceptance
        warn(warning)


def warn_if_named(session: Session, planned: Planned, what: str) -> None:
    """Warn before a private call spends a user's coin, or pays somebody who has used the app."""
    pays_in = planned.sats < 0 or any(units < 0 for units in planned.flows.values())
    description = planned.app.description
    caller = classify_outcome(description, planned.asked.method, planned.outcome)
    if not caller.is_private:
        return
    if pays_in and not (
        caller.has_private_path or reads_existing_hash_key(planned.outcome, description.maps)
    ):
        return  # a deposit, which has no earlier call to hide
    spends_a_coin = any(spend.guarded is None for spend in planned.built.spends)
    if spends_a_coin and len(planned.built.acts) > 1:
        leak = (
            "shares its transaction with a coin of this wallet, which the fee or another step "
            "needs. Everybody can see whose coin that is: send the private call by itself"
        )
    elif spends_a_coin:
        leak = format_coin_leak(
            pays_in=pays_in,
            pays_others=bool(planned.outcome.way.payments),
            avoids_coins=caller.avoids_coins,
        )
    else:
        payers, payees = _collect_past_participants(session, planned)
        leak = format_address_leak(
            pays_a_payer=any(out.script in payers for out in planned.built.tx.outputs),
            pays_a_payee=bool(payees & _find_caller_chosen_payees(planned)),
        )
    warn_of_leak(what, leak, needs_acceptance=caller.avoids_coins)


def _find_caller_chosen_payees(planned: Planned) -> set[bytes]:
    """Return the scripts that a call pays, and that its caller chose: not the app's own payees."""
    arguments = flatten_inputs(planned.asked.method.types, planned.asked.private)
    caller_values = {script_fe(planned.sender), *arguments.values()}
    return {
        out.script for out in planned.built.tx.outputs if script_fe(out.script) in caller_values
    }


def _collect_past_participants(session: Session, planned: Planned) -> tuple[set[bytes], set[bytes]]:
    """Return the scripts that have paid for earlier calls of the app, and those they paid."""
    assert planned.app.pool is not None  # a deployment is never private
    ledger = session.ledger
    nft = planned.app.contract.nft
    payers = set[bytes]()
    payees = set[bytes]()
    tx: Tx | None = ledger.ever_seen(planned.app.pool.outpoint.txid)
    while tx is not None:
        payees.update(out.script for out in tx.outputs)
        inputs = tx.inputs
        tx = None
        for outpoint in (txin.outpoint for txin in inputs):
            parent = ledger.ever_seen(outpoint.txid)
            state = charms_at(session, outpoint).get(nft)
            if kind_of(state) == 0:
                tx = parent
            elif parent is not None and state is None:
                payers.add(parent.outputs[outpoint.vout].script)
    return payers, payees
