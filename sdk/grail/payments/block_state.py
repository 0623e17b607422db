"""Finds the state that an app had in the newest block, without any unconfirmed transactions.

Somebody may change a pool's price just before another user's swap. It is much harder to keep the
price changed for a whole block, because everybody else could trade at this price. So the price in
the newest block is a safer reference than the newest price.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from grail.payments.session import Session
from grail.protocol.charms.app import App
from grail.types import OutPoint


def in_block(session: Session, nft: App, at: OutPoint, *, or_own: bool = False) -> OutPoint:
    """Return the output that held the app's state in the newest block.

    `at` is the state's present output. If the state has never been in a block, the result is the
    output that first held it. With `or_own`, unconfirmed transactions of this machine's wallets
    count as if they were in a block, because they are the user's own, and so no attack.
    """
    while session.ledger.get_confirmation_height(at.txid) is None:
        if or_own and session.outbox.get(at.txid) is not None:
            break
        tx = session.ledger.get_seen_tx(at.txid)
        inputs = () if tx is None else (txin.outpoint for txin in tx.inputs)
        previous = next(
            (outpoint for outpoint in inputs if nft in get_output_charms(session, outpoint)), None
        )
        if previous is None:
            break
        at = previous
    return at


def get_output_charms(session: Session, at: OutPoint) -> Mapping[App, Any]:
    """Return the charms on an output, even if the output is already spent."""
    verdict = session.ledger.get_verdict(at.txid)
    return {} if verdict is None else verdict.charms[at.vout] or {}
