"""Nodes for a `grail.local()` that refuse, miss and lose transactions, and a miner who picks his own.

Wallets and miners share the network's node. Each host gets a node of its own: it has the same chain,
and a mempool that may lack transactions, or have others in their place.
"""

from __future__ import annotations

import copy
import secrets
from collections import Counter
from collections.abc import Callable, Iterable, Sequence
from contextlib import ExitStack, suppress
from typing import Any, Self
from unittest.mock import patch

from grail.bitcoin.script import op_return
from grail.bitcoin.tx import Tx
from grail.types import OutPoint, Txid
from grail_devnet.local.network import LocalNetwork
from grail_devnet.local.node.bitcoin import Bitcoin
from grail_devnet.local.node.relay import Accepted, Relay
from grail_devnet.local.node.rules import Rejected
from grail_devnet.local.node.transport import MemoryNodeTransport, NodeHere
from grail_devnet.local.operators import LocalOperator

JUDGE = Relay.judge

SENDING = ("sendrawtransaction", "submitpackage")


class HostLine:
    """The line to one host's node.

    Its mempool lacks the transactions in `missed` until the host sends them. It never takes
    those in `instead`, where each may have a conflicting transaction that the mempool has.
    """

    def __init__(self, line: MemoryNodeTransport) -> None:
        self.url, self.block, self.blocks = line.url, line.block, line.blocks
        self.missed: set[Txid] = set()
        self.instead: dict[Txid, Tx | None] = {}
        self._line = line

    async def aclose(self) -> None:
        """The network closes its own line."""

    async def ask(self, method: str, request: Any, patience: float | None = None) -> object:
        """The node's answer."""
        if method in SENDING:
            sent = request["params"][0]
            for raw in [sent] if isinstance(sent, str) else sent:
                self.missed.discard(Tx.parse(bytes.fromhex(raw)).txid)
        if method in (*SENDING, "waitfornewblock"):
            return await self._line.ask(method, request, patience)
        return self._line.use(
            lambda all_: self._line._handle_request(method, self._own(all_), request)
        )

    def spenders(self) -> dict[OutPoint, Tx]:
        """The transactions in this node's mempool, by the outputs that they spend."""
        mempool = self._line.use(self._own).mempool
        return {at: mempool.entries[txid].tx for at, txid in mempool.spenders.items()}

    def _own(self, shared: Bitcoin) -> Bitcoin:
        lacks = (self.missed | self.instead.keys()) & shared.mempool.entries.keys()
        if not lacks:
            return shared
        own = copy.copy(shared)
        own.mempool = shared.mempool.copy()
        own.mempool.remove(own.mempool.find_descendants(lacks))
        for other in filter(None, map(self.instead.get, lacks)):
            with suppress(Rejected):
                own.relay.enter(JUDGE(own.relay, other))
        return own


class Nodes:
    """All nodes of a network. Hosts that start within the `with` block get their own.

    No node ever takes the next `refusing` new transactions. Use `change` to call the methods that
    change a node from another thread.
    """

    def __init__(self, network: LocalNetwork) -> None:
        self.line = network.line
        self.hosts = [HostLine(self.line) for _ in network.operators]
        self.refusing = 0
        self.counts = Counter[str]()
        self._operators = network.operators
        self._signed: dict[Txid, Tx] = {}
        self._refused: set[Txid] = set()
        self._patches = ExitStack()

    def __enter__(self) -> Self:
        operators, start = self._operators, self._operators.start_host

        async def start_host(operator: LocalOperator) -> None:
            own: Any = self.hosts[list(operators).index(operator)]
            with patch.object(operators, "_node", NodeHere(own)):
                await start(operator)

        def judge(relay: Relay, tx: Tx, *, undone: bool = False) -> Accepted:
            self.note(tx)
            if tx.txid in self._refused:
                raise Rejected("no-reason-given")
            return JUDGE(relay, tx, undone=undone)

        self._patches.enter_context(patch.object(operators, "start_host", start_host))
        self._patches.enter_context(patch.object(Relay, "judge", judge))
        return self

    def __exit__(self, *_: object) -> None:
        self._patches.close()

    async def change(self, method: Callable[..., None], *arguments: Any) -> None:
        """Call a method in the hosts' event loop, so not between a host's check and its enclave."""
        method(*arguments)

    def note(self, tx: Tx) -> None:
        """Remember a signed transaction, for the miner of `reorganise`."""
        if tx.txid not in self._signed and self.refusing:
            self.refusing -= 1
            self._refused.add(tx.txid)
            self.counts["refused by the nodes"] += 1
        self._signed.setdefault(tx.txid, tx)

    def forget(self) -> None:
        """Forget the transactions that were noted."""
        self._signed.clear()

    # Mempools

    def _waiting(self) -> set[Txid]:
        return self.line.use(lambda bitcoin: set(bitcoin.mempool.entries))

    def lose(self, for_good: bool) -> None:
        """Empty all mempools. With `for_good`, no node takes these transactions again."""
        self.counts["lost by all nodes"] += len(self._waiting())
        if for_good:
            self._refused |= self._waiting()
        self.line.use(Bitcoin.forget)

    def miss(self, hosts: Iterable[int]) -> None:
        """Empty the mempools of these hosts."""
        for host in hosts:
            self.counts["lost by a host's node"] += len(self._waiting())
            self.hosts[host].missed |= self._waiting()

    def evict(self, hosts: Iterable[int]) -> None:
        """Empty the mempools of these hosts. Their nodes do not take these transactions again."""
        for host in hosts:
            self.counts["evicted by a host's node"] += len(self._waiting())
            self.hosts[host].instead |= dict.fromkeys(self._waiting())

    def split(self, tx: Tx, other: Tx, hosts: Iterable[int]) -> None:
        """While `tx` waits, these hosts' nodes have the conflicting transaction `other` instead."""
        for host in hosts:
            self.hosts[host].instead[tx.txid] = other

    def differ(self) -> bool:
        """Whether any host's node has lacked a transaction."""
        return any(host.missed or host.instead for host in self.hosts)

    def descendants(self, outpoint: OutPoint) -> set[Txid]:
        """The unconfirmed transactions that depend on a spend of this output."""
        mempool = self.line.use(lambda bitcoin: bitcoin.mempool.copy())
        first = mempool.spenders.get(outpoint)
        return mempool.find_descendants([] if first is None else [first])

    # Blocks

    def mine(self, txs: Sequence[Tx] = ()) -> None:
        """Mine a block with these transactions, as far as their inputs are unspent."""

        def mine(bitcoin: Bitcoin) -> None:
            unspent, chosen = set(bitcoin.chain.coins), []
            for tx in txs:
                if unspent >= (spent := {txin.outpoint for txin in tx.inputs}):
                    unspent = unspent - spent | set(map(tx.outpoint, range(len(tx.outputs))))
                    chosen.append(tx)
            bitcoin.mine_only(op_return(secrets.token_bytes(8)), chosen)

        self.line.use(mine)

    def reorganise(self, depth: int) -> None:
        """Replace the last blocks by empty ones, and one with the oldest signed transactions."""
        self.line.use(lambda bitcoin: bitcoin.invalidate(bitcoin.chain.blocks[-depth].hash))
        for _ in range(depth):
            self.mine()
        self.mine(list(self._signed.values()))

    def confirmed_to(self, script: bytes) -> list[Txid]:
        """The confirmed transactions that have an unspent output to this script."""
        coins = self.line.use(lambda bitcoin: dict(bitcoin.chain.coins))
        return sorted({at.txid for at, coin in coins.items() if coin.output.script == script})
