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


def callers(session: Session, tx: Tx, acted: Spell) -> dict[Contract, Contract]:
    """Return the caller of each app that another app called."""
    found: dict[Contract, Contract] = {}
    for proof in acted.proofs:
        caller = acted.contracts[proof.contract]
        bundle = session.ledger.bundles.get(caller.vk)
        facts = () if bundle is None else bundle.actions[proof.action].facts
        for fact in facts:
            if fact.number == Name.INVOKE:
                pool = tx.inputs[acted.inputs(caller).args[cast(int, fact.args[0])]]
                held = charms_at(session, pool.outpoint)
                found |= {c: caller for c in acted.contracts if c.nft in held}
            elif fact.number == Name.CREATED and bundle is not None:
                vk = bundle.children[cast(int, fact.args[0])]
                old = {app for txin in tx.inputs for app in charms_at(session, txin.outpoint)}
                acting = (acted.contracts[each.contract] for each in acted.proofs)
                found |= {c: caller for c in acting if c.vk == vk and c.nft not in old}
        for fact in (each for each in facts if each.number == Name.CALL):
            states = (charms_at(session, txin.outpoint).get(caller.nft) for txin in tx.inputs)
            named = [s[1 + cast(int, fact.args[0])] for s in states if s and kind_of(s) == 0]
            found |= {c: caller for c in acted.contracts if c.token.fe.to_bytes(32) in named}
    return found


@dataclass(frozen=True)
class Part:
    """What an action and its callees, at all depths, did in a transaction.

    `scripts` are their guarded addresses, `tokens` their own tokens, and `pays` their payments.
    """

    nfts: frozenset[App]
    tokens: frozenset[App]
    scripts: frozenset[bytes]
    pays: frozenset[int]

    @classmethod
    def of(cls, session: Session, tx: Tx, acted: Spell, contract: Contract) -> Part:
        """Return the part of one contract's action."""
        apps, called = [contract], callers(session, tx, acted)
        for each in apps:
            apps += [callee for callee, caller in called.items() if caller == each]
        record, network = session.ledger.record, session.network
        return cls(
            frozenset(each.nft for each in apps),
            frozenset(each.token for each in apps),
            frozenset(script for each in apps for script in record.guarded(each, network)),
            frozenset(at for each in apps for at in acted.inputs(each).pays),
        )
