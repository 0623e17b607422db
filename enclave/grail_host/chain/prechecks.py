"""Checks requests with the host's own node before the enclave votes for them or locks them.

A vote or a lock keeps other users from the same coins until the next block. So the host refuses a
transaction that cannot confirm: because an input is spent, or because no node would take it. It
also refuses a request that lacks the data for signing, which only its user could complete.

After the next block, the mempool is the lock: the host refuses a rival of a transaction that waits
there. The enclave alone decides whether a transaction is correct (protocol.md section 12).
"""

from __future__ import annotations

import hashlib
from collections.abc import Collection, Mapping
from dataclasses import dataclass
from functools import lru_cache

from grail.bitcoin.sizes import KEY_PATH, vsize_with
from grail.bitcoin.tx import Tx
from grail.errors import Incorrect, InvalidInput, NodeError, Refused, RuleBroken
from grail.node import clusters
from grail.node.node import NOT_FOUND, Coin, MempoolEntry, Node
from grail.protocol.charms.user_signatures import check_compressed
from grail.protocol.requests.configuration import Configuration
from grail.protocol.requests.evidence import SigningRequest
from grail.protocol.requests.signing_job import quorum_roots, spent_outputs
from grail.protocol.rounds.certificates import family_of
from grail.runtime.lru import Bounded
from grail.types import OutPoint, Txid
from grail_host.chain.missed_parents import MissedParents
from grail_host.runtime.off_loop import off_loop

REMEMBERED = 64
"""Number of checked requests to remember. The same request arrives again in later steps."""


LOOKED_AT = 16
"""Maximum number of outputs to look up at once, so that invented inputs cause little work."""

MAX_TRACED = 256
"""Maximum number of inputs to look up for the ancestors of a transaction that the node lacks."""

NETWORK = bytes(32)
"""A dummy network id for `family_of`. Any id works: the results are only compared to each other."""


@dataclass(frozen=True, slots=True)
class Asked:
    """The transaction of a request, its fee, and its virtual size with all signatures.

    `ancestors` are the earlier transactions that the request shows, unless it proves their blocks.
    """

    tx: Tx
    fee: int
    vsize: int
    ancestors: Mapping[Txid, Tx]


class Prechecks:
    """Checks signing requests, which may have up to `most` unconfirmed ancestors."""

    def __init__(self, node: Node, most: int = Configuration.max_unconfirmed) -> None:
        self._node = node
        self._most = most
        self._valid: Bounded[bytes, Asked | None] = Bounded(REMEMBERED)

    async def check(self, request: bytes) -> None:
        """Raise `Refused` if the transaction of a request cannot confirm or cannot be signed.

        The rule is InputSpent, OutpointTaken, FeeTooLow, LeafMissing or WitnessInvalid. Raises
        `Unavailable` if the node is down.

        The fee has to reach the current minimum of the node's mempool. A cheaper transaction could
        lock the outputs that it spends again after each block, at no cost.

        A chain of unconfirmed transactions has a maximum length. Once it is full, no child can be
        added to raise its fee. So the transaction that fills the chain must pay as much in fees as
        all its ancestors together, which makes miners include the whole chain.
        """
        key = hashlib.sha256(request).digest()
        if key not in self._valid:
            self._valid.put(key, await off_loop(len(request), readable, request))
        asked = self._valid.get(key)
        if asked is None:
            return
        try:
            confirmed = await self._unspent(asked)
        except Refused as exc:
            missed = MissedParents(self._node, asked.ancestors, MAX_TRACED)
            if exc.rule != "InputSpent" or not await missed.submit(asked.tx):
                raise
            confirmed = await self._unspent(asked)
        await self._pays(asked, confirmed)

    async def cluster(self, body: bytes) -> bytes:
        """Show a caller the rival that `check` has named, with its unconfirmed relatives."""
        return await clusters.serve_cluster_request(self._node, body)

    def spent(self, request: bytes) -> tuple[OutPoint, ...]:
        """The outpoints that a checked request spends. Empty if the request could not be read."""
        asked = self._valid.get(hashlib.sha256(request).digest())
        return () if asked is None else tuple(txin.outpoint for txin in asked.tx.inputs)

    async def _unspent(self, asked: Asked) -> set[Txid]:
        """Raise `Refused` if another transaction spends an input. Returns the confirmed parents."""
        tx, confirmed = asked.tx, set[Txid]()
        found: list[Coin | None] = []
        unknown: list[OutPoint] = []
        locks_a_coin = False
        for index, txin in enumerate(tx.inputs):
            if index == len(found):
                some = [each.outpoint for each in tx.inputs[index : index + LOOKED_AT]]
                found += await self._node.gettxouts(some)
            if (coin := found[index]) is not None:
                if coin.confirmations:
                    confirmed.add(txin.outpoint.txid)
            elif (other := await self._spender(txin.outpoint)) is None:
                if await self._node.has(tx, LOOKED_AT):
                    return confirmed  # the transaction itself is in a block
                if txin.witness:
                    raise _spent(txin.outpoint)
                unknown.append(txin.outpoint)
                continue
            elif not _same_family(other, tx):  # a version with another fee is no rival (threat G9)
                raise _spent(txin.outpoint) if txin.witness else _taken(txin.outpoint, other)
            locks_a_coin = locks_a_coin or not txin.witness
        if unknown and (locks_a_coin or not await self._may_confirm(asked, unknown)):
            raise _spent(unknown[0])
        return confirmed

    async def _may_confirm(self, asked: Asked, outpoints: Collection[OutPoint]) -> bool:
        """Whether the parents of these outputs can still confirm, although this node lacks them.

        Other hosts may then have the parents, and refuse all their rivals. If this host refused the
        child, nobody could raise the parents' fee, and nobody could spend their coins (threat S23).
        """
        queue, seen, traced = [each.txid for each in outpoints], set[Txid](), 0
        while queue:
            if (txid := queue.pop()) in seen:
                continue
            seen.add(txid)
            parent = asked.ancestors.get(txid)
            if parent is None or (traced := traced + len(parent.inputs)) > MAX_TRACED:
                return False
            spent = [txin.outpoint for txin in parent.inputs]
            for outpoint, coin in zip(spent, await self._node.gettxouts(spent), strict=True):
                if coin is not None:
                    continue
                if (other := await self._spender(outpoint)) is None:
                    queue.append(outpoint.txid)
                elif _same_family(other, parent):
                    return False  # a version with a higher fee has replaced the parent
        return True

    async def _pays(self, asked: Asked, confirmed: Collection[Txid]) -> None:
        least = -((await self._node.getmempoolinfo()).least * asked.vsize // -1_000)
        if asked.fee < least and not await self._node.has(asked.tx, LOOKED_AT):
            raise Refused(
                "FeeTooLow",
                "the node's mempool takes only transactions with a higher fee now",
                got=f"{asked.fee} sats for {asked.vsize} vB",
                expected=f"at least {least} sats",
                hint="build the transaction again with a higher fee",
            )
        parents = {txin.outpoint.txid for txin in asked.tx.inputs if not txin.witness}
        due = await self._price_of_last_place(parents.difference(confirmed))
        if asked.fee < due and not await self._node.has(asked.tx, LOOKED_AT):
            raise Refused(
                "FeeTooLow",
                "the last transaction in an unconfirmed chain has to pay as much as all others",
                got=f"{asked.fee} sats",
                expected=f"at least {due} sats",
                hint="wait for a block, or build the transaction again with a higher fee",
            )

    async def _price_of_last_place(self, parents: Collection[Txid]) -> int:
        """The fee that a child of all these transactions owes. It is 0 if it leaves a place free.

        A child of several parents joins their chains, so this counts the union of their ancestors.
        """
        found: dict[Txid, MempoolEntry] = {}
        for parent in parents:
            if (entry := await self._waiting(parent)) is not None:
                found[parent] = entry
        if sum(entry.ancestors for entry in found.values()) < self._most:
            return 0
        if len(found) == 1:
            return next(iter(found.values())).ancestor_fees
        queue = [txid for entry in found.values() for txid in entry.depends]
        while queue and len(found) <= self._most:  # the enclave refuses more
            txid = queue.pop()
            if txid not in found and (entry := await self._waiting(txid)) is not None:
                found[txid] = entry
                queue += entry.depends
        return sum(entry.fee for entry in found.values()) if len(found) >= self._most else 0

    async def _spender(self, outpoint: OutPoint) -> Tx | None:
        """The transaction in the mempool that spends an output, if there is one."""
        txid = (await self._node.spenders([outpoint])).get(outpoint)
        try:
            return None if txid is None else Tx.parse(await self._node.getrawtransaction(txid))
        except NodeError as exc:
            if exc.code != NOT_FOUND:
                raise
            return None  # it has just left the mempool

    async def _waiting(self, txid: Txid) -> MempoolEntry | None:
        try:
            return await self._node.getmempoolentry(txid)
        except NodeError as exc:
            if exc.code != NOT_FOUND:
                raise
            return None


def _same_family(one: Tx, other: Tx) -> bool:
    return family_of(NETWORK, one) == family_of(NETWORK, other)


def _spent(outpoint: OutPoint) -> Refused:
    return Refused(
        "InputSpent",
        f"the node does not know {outpoint} as unspent",
        got="spent or unknown",
        expected="an unspent output, confirmed or in the mempool",
    )


def _taken(outpoint: OutPoint, by: Tx) -> Refused:
    return Refused(
        "OutpointTaken",
        f"{by.txid} spends {outpoint}, and waits for a block",
        got=str(by.txid),
        expected="an output that no transaction in the mempool spends",
    )


@lru_cache(maxsize=4)  # the hosts of a network in one process read the same requests
def readable(request: bytes) -> Asked | None:
    """Read the transaction of a request.

    Returns None if the request cannot be read: the host passes it on, and the enclave refuses it.
    Raises `Refused` LeafMissing if the request does not contain what the quorum needs to sign each
    input, and WitnessInvalid if no node relays a witness.
    """
    try:
        parsed = SigningRequest.parse(request)
        psbt = parsed.read_psbt()
        prevouts = spent_outputs(psbt, parsed)
        ancestors = {item.tx.txid: item.tx for item in parsed.evidence if item.inclusion is None}
    except InvalidInput:
        return None
    for known in psbt.inputs:
        if known.non_witness_utxo is not None:
            ancestors.setdefault(known.non_witness_utxo.txid, known.non_witness_utxo)
    try:
        quorum_roots(psbt, prevouts)
    except (Incorrect, InvalidInput) as exc:
        raise Refused(
            "LeafMissing",
            str(exc),
            got="no signing data, or the data of another output",
            expected="for every input, its final witness, or its internal key and Merkle root",
        ) from exc
    tx = psbt.signed_so_far()
    try:
        check_compressed(tx, prevouts)  # enclaves of release 0.3 lack this check
    except RuleBroken as exc:
        raise Refused(exc.rule, exc.detail, got=exc.got, expected=exc.expected) from exc
    fee = sum(out.sats for out in prevouts) - sum(out.sats for out in tx.outputs)
    vsize = vsize_with(tx, [txin.witness or KEY_PATH for txin in tx.inputs])
    return Asked(tx, fee, vsize, ancestors)
