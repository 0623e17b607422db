"""What all see: the rosters by epoch, the requests that there are, and the blocks."""

from __future__ import annotations

import hashlib
from collections.abc import Iterable
from dataclasses import dataclass, field
from functools import lru_cache

from fakes import simulator
from fakes.simulator import CONFIGURATION, NETWORK, outpoint
from simulation.mempools import Mempools
from simulation.schedule import Schedule

from grail.bitcoin.tx import Tx, TxIn
from grail.codec import decode, encode
from grail.errors import InvalidInput, Refused
from grail.protocol.rounds.certificates import Proposal, family_of
from grail.protocol.rounds.messages import Scope
from grail.types import OutPoint, Txid, TxOut

FORGED = "forged"
"""How the names of requests begin that no enclave may take."""

OPAQUE = "opaque"
"""How the names of requests begin that enclaves read, and hosts and coordinators do not."""

FIRST = 99
"""The output index of the coins that exist before a schedule begins."""


def first_coin(name: str) -> OutPoint:
    """A coin that exists before a schedule begins. The guarded ones are named by a letter."""
    return OutPoint(Txid(hashlib.sha256(name.encode()).digest()), FIRST)


@lru_cache(maxsize=4_096)
def tx_of(body: bytes) -> Tx:
    """The transaction of a request. Raises `InvalidInput`.

    It spends guarded coins, and last a coin of its user. Output i follows the coin of input i.
    """
    match decode(body):
        case [str() as name, list() as coins] if coins:
            guarded = [TxIn(OutPoint(Txid(txid), vout)) for txid, vout in coins]
        case _:
            raise InvalidInput("no simulated request")
    inputs = (*guarded, TxIn(first_coin(f"coin of {name}"), witness=(b"signed",)))
    return Tx(2, inputs, (TxOut(1_000, b"\x51"),) * len(inputs), 0)


@lru_cache(maxsize=4_096)
def read(body: bytes) -> Proposal:
    """What a request asks for. Raises `InvalidInput`."""
    tx = tx_of(body)
    inputs = tuple(txin.outpoint for txin in tx.inputs)
    return Proposal(family_of(NETWORK, tx), inputs[:-1], tx.txid, body, inputs)


def request(name: str, coins: Iterable[OutPoint]) -> Proposal:
    """The request of this name for these guarded coins."""
    return read(encode([name, [[bytes(each.txid), each.vout] for each in sorted(coins)]]))


def is_opaque(body: bytes) -> bool:
    """Whether only enclaves can read a request."""
    return OPAQUE.encode() in body


@dataclass
class Rosters:
    """Operators by number. Those of an epoch are so many in a row, so their ranks are in that order."""

    size: int
    quorum: int
    scopes: list[Scope] = field(default_factory=list)
    changes: int = 2

    def __post_init__(self) -> None:
        self.keys = simulator.keys(self.size + self.changes)
        self.follow()

    @property
    def operators(self) -> int:
        """How many there are in all epochs."""
        return self.size + self.changes

    def members(self, epoch: int = -1) -> range:
        """The operators of an epoch, by rank."""
        first = epoch % len(self.scopes)
        return range(first, first + self.size)

    def follow(self) -> None:
        """Another roster rules from now on: the first member leaves, and a newcomer is there."""
        epoch = len(self.scopes)
        keys = tuple(pair.public for pair in self.keys[epoch : epoch + self.size])
        roster = outpoint(f"roster {epoch}")
        self.scopes.append(Scope(NETWORK, roster, CONFIGURATION, keys, self.quorum, epoch=epoch))

    def scope_of(self, roster: OutPoint) -> Scope:
        """The epoch of this id. Raises `Refused`."""
        for scope in self.scopes:
            if scope.roster == roster:
                return scope
        raise Refused("ViewStale", "no such roster")


class Blocks:
    """The transactions in each block of the best chain, and the mempools."""

    def __init__(self, schedule: Schedule, hosts: int) -> None:
        self.best: list[list[Tx]] = []
        self.mempools = Mempools(schedule, hosts, self.unspent)
        self.ever: dict[Txid, Tx] = {}
        """What any block ever had."""
        self._confirmed: set[Txid] = set()
        self._spenders: dict[OutPoint, Tx] = {}

    @property
    def height(self) -> int:
        """The height of the best chain."""
        return simulator.TIP.height + len(self.best)

    def unspent(self, coin: OutPoint) -> bool:
        """Whether the best chain has this coin, and no spend of it."""
        made = coin.vout == FIRST or coin.txid in self._confirmed
        return made and coin not in self._spenders

    def newest(self, letter: str, *, waiting: bool = True) -> OutPoint:
        """The guarded coin that has followed a first one, with `waiting` also in the mempool."""
        coin, mempool = first_coin(letter), self.mempools.miners.spenders if waiting else {}
        while (tx := self._spenders.get(coin) or mempool.get(coin)) is not None:
            coin = tx.outpoint([txin.outpoint for txin in tx.inputs].index(coin))
        return coin

    def mine(self, *first: Tx, empty: bool = False) -> None:
        """A block with these, and with what the miners have, as far as their inputs are unspent."""
        self.best.append([])
        for tx in () if empty else (*first, *self.mempools.miners.txs.values()):
            if all(self.unspent(txin.outpoint) for txin in tx.inputs):
                self.best[-1].append(tx)
                self.ever[tx.txid] = tx
                self._confirmed.add(tx.txid)
                self._spenders.update((txin.outpoint, tx) for txin in tx.inputs)
        self.mempools.follow()

    def reorganise(self, depth: int, *, empty: bool) -> None:
        """Replace the last blocks by as many and one more."""
        depth = min(depth, len(self.best))
        undone = [tx for block in self.best[len(self.best) - depth :] for tx in block]
        del self.best[len(self.best) - depth :]
        for tx in undone:
            self._confirmed.remove(tx.txid)
            for txin in tx.inputs:
                del self._spenders[txin.outpoint]
        self.mempools.follow(undone)
        for _ in range(depth + 1):
            self.mine(empty=empty)


def elsewhere(of: Proposal, which: int) -> Tx:
    """A transaction by which a user spends the coin that he paid with."""
    return Tx(2, tx_of(of.body).inputs[-1:], (TxOut(900 - which, b"\x51"),), 0)
