"""Reads from a transaction on the chain which of its apps called which."""

from __future__ import annotations

from dataclasses import dataclass
from typing import cast

from grail.bitcoin.tx import Tx
from grail.payments.block_state import charms_at
from grail.payments.session import Session
from grail.protocol.charms.app import App, Contract
from grail.protocol.charms.fact_list import Name
from grail.protocol.charms.spell import Spell
from grail.protocol.charms.state import kind_of


def find_callers(session: Session, tx: Tx, tx_spell: Spell) -> dict[Contract, Contract]:
    """Return the caller of each app that another app called."""
    caller_of: dict[Contract, Contract] = {}
    for proof in tx_spell.proofs:
        caller = tx_spell.contracts[proof.contract]
        bundle = session.ledger.bundles.get(caller.vk)
        facts = () if bundle is None else bundle.actions[proof.action].facts
        for fact in facts:
            if fact.number == Name.INVOKE:
                main_input = tx.inputs[tx_spell.inputs(caller).args[cast(int, fact.args[0])]]
                charms = charms_at(session, main_input.outpoint)
                caller_of |= {c: caller for c in tx_spell.contracts if c.nft in charms}
            elif fact.number == Name.CREATED and bundle is not None:
                vk = bundle.children[cast(int, fact.args[0])]
                spent_apps = {
                    app for txin in tx.inputs for app in charms_at(session, txin.outpoint)
                }
                acting_contracts = (
                    tx_spell.contracts[other_proof.contract] for other_proof in tx_spell.proofs
                )
                caller_of |= {
                    c: caller for c in acting_contracts if c.vk == vk and c.nft not in spent_apps
                }
        for fact in (fact for fact in facts if fact.number == Name.CALL):
            states = (charms_at(session, txin.outpoint).get(caller.nft) for txin in tx.inputs)
            callee_ids = [s[1 + cast(int, fact.args[0])] for s in states if s and kind_of(s) == 0]
            caller_of |= {
                c: caller for c in tx_spell.contracts if c.token.fe.to_bytes(32) in callee_ids
            }
    return caller_of


@dataclass(frozen=True)
class CallFootprint:
    """What an action and its callees, at all depths, did in a transaction.

    `scripts` are their guarded addresses, `tokens` their own tokens, and `payment_indices` their
    payments.
    """

    nfts: frozenset[App]
    tokens: frozenset[App]
    scripts: frozenset[bytes]
    payment_indices: frozenset[int]

    @classmethod
    def from_tx(
        cls, session: Session, tx: Tx, tx_spell: Spell, contract: Contract
    ) -> CallFootprint:
        """Return the footprint of one contract's action."""
        apps = [contract]
        caller_of = find_callers(session, tx, tx_spell)
        for app in apps:
            apps += [callee for callee, caller in caller_of.items() if caller == app]
        record = session.ledger.record
        network = session.network
        return cls(
            frozenset(app.nft for app in apps),
            frozenset(app.token for app in apps),
            frozenset(script for app in apps for script in record.guarded(app, network)),
            frozenset(vout for app in apps for vout in tx_spell.inputs(app).pays),
        )
