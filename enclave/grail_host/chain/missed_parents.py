"""Submits a signing request's unconfirmed ancestors to the operator's node, if it lacks them.

Nodes do not exchange their mempools. So a node that was down has missed the transactions of that
time, and its host would refuse their children until the next block. The node checks each ancestor
as if a peer had relayed it. No transaction in the mempool is replaced.
"""

from __future__ import annotations

from collections.abc import Mapping

from grail.bitcoin.tx import Tx
from grail.errors import NodeError
from grail.node.node import Node
from grail.types import Txid


class MissedParents:
    """One attempt for one request. It looks up at most `max_lookups` outputs (threat S33)."""

    def __init__(self, node: Node, ancestors: Mapping[Txid, Tx], max_lookups: int) -> None:
        self._node = node
        self._untried = dict(ancestors)
        self._submitted: set[Txid] = set()
        self._lookups_left = max_lookups

    async def submit_ancestors(self, tx: Tx) -> bool:
        """Submit the missing ancestors of `tx`, parents first. Returns whether it has all inputs.

        Raises `Unavailable` if the node is down.
        """
        outpoints = [txin.outpoint for txin in tx.inputs]
        self._lookups_left -= len(outpoints)
        if self._lookups_left < 0:
            return False
        coins = await self._node.gettxouts(outpoints)
        missing_outpoints = [
            outpoint for outpoint, coin in zip(outpoints, coins, strict=True) if coin is None
        ]
        if await self._node.spenders(missing_outpoints):
            return False
        for txid in dict.fromkeys(outpoint.txid for outpoint in missing_outpoints):
            if not await self._submit_parent(txid):
                return False
        return True

    async def _submit_parent(self, txid: Txid) -> bool:
        if txid in self._submitted:
            return True
        parent = self._untried.pop(txid, None)
        if parent is None or not all(txin.witness or txin.script_sig for txin in parent.inputs):
            return False
        if not await self.submit_ancestors(parent):
            return False
        try:
            # Not `sendrawtransaction`, which only queues it on a node with -privatebroadcast.
            await self._node.submitpackage([parent.serialize()])
        except NodeError:
            return False
        self._submitted.add(txid)
        return True
