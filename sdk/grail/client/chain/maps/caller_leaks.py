"""Finds out from a chain if a transaction would show who makes a private call."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import replace
from functools import partial

from grail.bitcoin.tx import Tx
from grail.client.chain.apps.payee_checks import find_payee_script
from grail.client.guards.leaf_values import flatten_inputs, iter_field_leaves, iter_row_leaves
from grail.client.guards.privacy import (
    PrivateCall,
)
from grail.client.maps.reads import reads_existing_hash_key
from grail.client.maps.secret_trials import list_plain_results, vary_secrets
from grail.contract.compiled.private_calls import classify_outcome
from grail.contract.datatypes.bytes32.halves import join_field_pieces
from grail.draft.app_call import AppCall, Planned, draft_app_calls
from grail.draft.draft import Purse
from grail.errors import GrailError
from grail.payments.session import Session
from grail.protocol.charms.app import script_fe
from grail.types import OutPoint, Txid


def read_private_call(
    session: Session, planned: Planned, what: str, *, any_note: bool = False
) -> PrivateCall | None:
    """Return what a planned transaction shows of a private call, or None for any other call.

    With `any_note`, each call counts that takes a note and ignores its sender.
    """
    description = planned.app.description
    caller = classify_outcome(description, planned.asked.method, planned.outcome)
    if not (caller.is_private or (any_note and caller.has_note)):
        return None
    return PrivateCall(
        caller,
        pays_in=planned.sats < 0 or any(units < 0 for units in planned.flows.values()),
        pays_others=bool(planned.outcome.way.payments),
        reads_hash_key=reads_existing_hash_key(planned.outcome, description.maps),
        spends_coin=any(spend.guarded is None for spend in planned.built.spends),
        shares_transaction=len(planned.built.acts) > 1,
        pays_used_address=lambda: bool(_find_uses(session, _find_caller_chosen_payees(planned))),
        accepts_other_secrets=partial(_accepts_other_secrets, session, planned, what),
    )


def _accepts_other_secrets(session: Session, planned: Planned, what: str) -> bool:
    inputs = vary_secrets(planned.asked.method, planned.asked.private)
    call = AppCall(
        replace(planned.app, transit=None),
        replace(planned.asked, private=inputs),
        partial(find_payee_script, session, what),
    )
    try:
        [trial] = draft_app_calls([call], Purse((), planned.sender, 1), on_credit=True)
    except GrailError:
        return False
    return _summarize_results(trial) == _summarize_results(planned)


def _summarize_results(planned: Planned) -> object:
    outcome = planned.outcome
    coin_class = planned.app.description.coins[0]
    pieces = map(outcome.evaluate_terms, outcome.way.main_utxo_after.fields)
    leaves = list(iter_field_leaves(coin_class, join_field_pieces(coin_class.means, pieces)))
    for write in outcome.writes:
        leaves += iter_row_leaves(write.shape.values, write.new)
    return list_plain_results(leaves), planned.flows, planned.sats


def _find_caller_chosen_payees(planned: Planned) -> set[bytes]:
    """Return the scripts that a call pays, and that its caller chose: not the app's own payees."""
    arguments = flatten_inputs(planned.asked.method.types, planned.asked.private)
    caller_values = {script_fe(planned.sender), *arguments.values()}
    return {
        out.script for out in planned.built.tx.outputs if script_fe(out.script) in caller_values
    }


def _find_uses(session: Session, scripts: Collection[bytes]) -> set[Txid]:
    """Return the transactions that pay these scripts, or spend their coins.

    A devnet's faucet pays every new wallet, so its payments say nothing about an owner.
    """
    ledger = session.ledger
    txids = set()
    for tx in ledger.iter_newest_first():
        for vout, output in enumerate(tx.outputs):
            if output.script in scripts:
                if not _is_from_faucet(session, tx):
                    txids.add(tx.txid)
                if spender := ledger.get_spender(OutPoint(tx.txid, vout)):
                    txids.add(spender)
    return txids


def _is_from_faucet(session: Session, tx: Tx) -> bool:
    outpoint = tx.inputs[0].outpoint
    parent = session.ledger.get_seen_tx(outpoint.txid)
    if parent is None or not session.mines:
        return False
    return parent.outputs[outpoint.vout].script == session.load_faucet().script
