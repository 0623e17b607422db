"""Checks requests with the host's own node before the enclave votes for them or locks them.

A vote or a lock keeps other users from the same coins until the next block. So the host refuses a
transaction that cannot confirm: because an input is spent, or because no node would take it. It
also refuses a request that lacks the data for signing, which only its user could complete.

After the next block, the mempool is the lock: the host refuses a rival of a transaction that waits
there. The enclave alone decides whether a transaction is correct (protocol.md section 12).
"""

from __future__ import annotations

import hashlib
import math
from collections.abc import Collection, Mapping
from dataclasses import dataclass
from functools import lru_cache

from grail.bitcoin.sizes import KEY_PATH, vsize_with
from grail.bitcoin.tx import Tx
from grail.errors import Incorrect, InvalidInput, NodeError, Refused, RuleBroken
from grail.node import cluster_limits, clusters
from grail.node.cluster_limits import (
    DEFAULT_UNCONFIRMED,
    MAX_CLUSTER_COUNT,
    MAX_CLUSTER_VSIZE,
    ClusterSize,
)
from grail.node.node import NOT_FOUND, MempoolEntry, Node, UnspentOutput
from grail.protocol.charms.user_signatures import check_compressed
from grail.protocol.requests.configuration import Configuration
from grail.protocol.requests.evidence import SigningRequest
from grail.protocol.requests.signing_job import quorum_roots, spent_outputs
from grail.protocol.rounds.certificates import family_of
from grail.runtime.lru import Bounded
from grail.types import OutPoint, Txid
from grail_host.chain.missed_parents import MissedParents
from grail_host.runtime.off_loop import off_loop

MAX_CACHED_REQUESTS = 64
"""Number of checked requests to remember. The same request arrives again in later steps."""


LOOKUP_BATCH_SIZE = 16
"""Maximum number of outputs to look up at once, so that invented inputs cause little work."""

MAX_TRACED = 256
"""Maximum number of inputs to look up for ancestors that the node lacks, per 24 allowed ones."""

DUMMY_NETWORK_ID = bytes(32)
"""A dummy network id for `family_of`. Any id works: the results are only compared to each other."""


@dataclass(frozen=True, slots=True)
class RequestedTx:
    """The transaction of a request, its fee, and its virtual size with all signatures.

    `ancestors` are the earlier transactions that the request shows, unless it proves their blocks.
    """

    tx: Tx
    fee: int
    vsize: int
    ancestors: Mapping[Txid, Tx]


class Prechecks:
    """Checks signing requests, which may have up to `max_unconfirmed` unconfirmed ancestors."""

    def __init__(self, node: Node, max_unconfirmed: int = Configuration.max_unconfirmed) -> None:
        self._node = node
        self._max_unconfirmed = max_unconfirmed
        # A longer chain has more inputs, and a node that was down has missed all of it.
        self._max_traced = MAX_TRACED * math.ceil(max_unconfirmed / DEFAULT_UNCONFIRMED)
        self._parsed_requests: Bounded[bytes, RequestedTx | None] = Bounded(MAX_CACHED_REQUESTS)

    async def check(self, request: bytes) -> None:
        """Raise `Refused` if the transaction of a request cannot confirm or cannot be signed.

        The rule is InputSpent, OutpointTaken, ClusterFull, FeeTooLow, LeafMissing or
        WitnessInvalid. Raises `Unavailable` if the node is down.

        The fee has to reach the current minimum of the node's mempool. A cheaper transaction could
        lock the outputs that it spends again after each block, at no cost.

        A chain of unconfirmed transactions has a maximum length. Once it is full, no child can be
        added to raise its fee. So the transaction that fills the chain must pay as much in fees as
        all its ancestors together, which makes miners include the whole chain.
        """
        key = hashlib.sha256(request).digest()
        if key not in self._parsed_requests:
            self._parsed_requests.put(
                key, await off_loop(len(request), parse_requested_tx, request)
            )
        candidate = self._parsed_requests.get(key)
        if candidate is None:
            return
        try:
            confirmed_parents = await self._check_inputs_unspent(candidate)
        except Refused as exc:
            missed_parents = MissedParents(self._node, candidate.ancestors, self._max_traced)
            if exc.rule != "InputSpent" or not await missed_parents.submit_ancestors(candidate.tx):
                raise
            confirmed_parents = await self._check_inputs_unspent(candidate)
        await self._check_cluster_room(candidate, confirmed_parents)
        await self._check_fee(candidate, confirmed_parents)

    async def fetch_mempool_cluster(self, body: bytes) -> bytes:
        """Return the conflicting transaction that `check` named, with its unconfirmed relatives."""
        return await clusters.serve_cluster_request(self._node, body)

    def get_spent_outpoints(self, request: bytes) -> tuple[OutPoint, ...]:
        """The outpoints that a checked request spends. Empty if the request could not be read."""
        candidate = self._parsed_requests.get(hashlib.sha256(request).digest())
        return () if candidate is None else tuple(txin.outpoint for txin in candidate.tx.inputs)

    async def _check_inputs_unspent(self, candidate: RequestedTx) -> set[Txid]:
        """Raise `Refused` if another transaction spends an input. Returns the confirmed parents."""
        tx = candidate.tx
        confirmed_parents = set[Txid]()
        coins: list[UnspentOutput | None] = []
        unknown: list[OutPoint] = []
        locks_a_coin = False
        for index, txin in enumerate(tx.inputs):
            if index == len(coins):
                batch = [
                    batch_input.outpoint
                    for batch_input in tx.inputs[index : index + LOOKUP_BATCH_SIZE]
                ]
                coins += await self._node.gettxouts(batch)
            if (coin := coins[index]) is not None:
                if coin.confirmations:
                    confirmed_parents.add(txin.outpoint.txid)
            elif (spender := await self._fetch_mempool_spender(txin.outpoint)) is None:
                if await self._node.has(tx, LOOKUP_BATCH_SIZE):
                    return confirmed_parents  # the transaction itself is in a block
                if txin.witness:
                    raise _make_input_spent_error(txin.outpoint)
                unknown.append(txin.outpoint)
                continue
            elif not _is_same_family(spender, tx):
                # a version with another fee is no rival (threat G9)
                raise (
                    _make_input_spent_error(txin.outpoint)
                    if txin.witness
                    else _make_outpoint_taken_error(txin.outpoint, spender)
                )
            locks_a_coin = locks_a_coin or not txin.witness
        if unknown and (locks_a_coin or not await self._can_parents_confirm(candidate, unknown)):
            raise _make_input_spent_error(unknown[0])
        return confirmed_parents

    async def _can_parents_confirm(
        self, candidate: RequestedTx, outpoints: Collection[OutPoint]
    ) -> bool:
        """Whether the parents of these outputs can still confirm, although this node lacks them.

        Other hosts may then have the parents, and refuse all their rivals. If this host refused the
        child, nobody could raise the parents' fee, and nobody could spend their coins (threat S23).
        """
        queue = [outpoint.txid for outpoint in outpoints]
        seen = set[Txid]()
        lookups = 0
        while queue:
            if (txid := queue.pop()) in seen:
                continue
            seen.add(txid)
            parent = candidate.ancestors.get(txid)
            if parent is None or (lookups := lookups + len(parent.inputs)) > self._max_traced:
                return False
            spent = [txin.outpoint for txin in parent.inputs]
            for outpoint, coin in zip(spent, await self._node.gettxouts(spent), strict=True):
                if coin is not None:
                    continue
                if (spender := await self._fetch_mempool_spender(outpoint)) is None:
                    queue.append(outpoint.txid)
                elif _is_same_family(spender, parent):
                    return False  # a version with a higher fee has replaced the parent
        return True

    async def _check_cluster_room(
        self, candidate: RequestedTx, confirmed_parents: Collection[Txid]
    ) -> None:
        """Raise `Refused` if the cluster is full, or if the fee is too low for its last place."""
        tx = candidate.tx
        parents = {txin.outpoint.txid for txin in tx.inputs}.difference(confirmed_parents)
        members = (await clusters.fetch_cluster(self._node, parents, candidate.ancestors)).values()
        cluster = ClusterSize(len(members), sum(member.vsize for member in members))

        has_room = cluster_limits.has_room(cluster, candidate.vsize)
        min_fee = 0
        if cluster_limits.is_last_place(cluster, candidate.vsize):
            min_fee = sum(member.fee for member in members)
        if has_room and candidate.fee >= min_fee:
            return
        # The transaction itself, or the version that it replaces, may have its place already.
        spender = await self._fetch_mempool_spender(tx.inputs[0].outpoint)
        if spender is not None and _is_same_family(spender, tx):
            return
        raise Refused(
            cluster_limits.CLUSTER_FULL,
            "the cluster of unconfirmed transactions has no room for this one",
            got=f"{candidate.fee} sats for {candidate.vsize} vB, after "
            f"{cluster.count} transactions of {cluster.vsize} vB",
            expected=f"at least {min_fee} sats for the last place"
            if has_room
            else f"at most {MAX_CLUSTER_COUNT} transactions and {MAX_CLUSTER_VSIZE} vB in all",
            hint="wait for a block",
        )

    async def _check_fee(self, candidate: RequestedTx, confirmed_parents: Collection[Txid]) -> None:
        min_fee = -((await self._node.getmempoolinfo()).least * candidate.vsize // -1_000)
        if candidate.fee < min_fee and not await self._node.has(candidate.tx, LOOKUP_BATCH_SIZE):
            raise Refused(
                "FeeTooLow",
                "the node's mempool accepts only transactions with a higher fee now",
                got=f"{candidate.fee} sats for {candidate.vsize} vB",
                expected=f"at least {min_fee} sats",
                hint="build the transaction again with a higher fee",
            )
        parents = {txin.outpoint.txid for txin in candidate.tx.inputs if not txin.witness}
        chain_fee = await self._compute_chain_filling_fee(parents.difference(confirmed_parents))
        if candidate.fee < chain_fee and not await self._node.has(candidate.tx, LOOKUP_BATCH_SIZE):
            raise Refused(
                "FeeTooLow",
                "the last transaction in an unconfirmed chain has to pay as much as all others",
                got=f"{candidate.fee} sats",
                expected=f"at least {chain_fee} sats",
                hint="wait for a block, or build the transaction again with a higher fee",
            )

    async def _compute_chain_filling_fee(self, parents: Collection[Txid]) -> int:
        """Return the fee that a child of these parents owes: 0 unless it fills their chain.

        A child of several parents joins their chains, so this counts the union of their ancestors.
        """
        entries: dict[Txid, MempoolEntry] = {}
        for parent in parents:
            if (entry := await self._fetch_mempool_entry(parent)) is not None:
                entries[parent] = entry
        if sum(entry.ancestors for entry in entries.values()) < self._max_unconfirmed:
            return 0
        if len(entries) == 1:
            return next(iter(entries.values())).ancestor_fees
        queue = [txid for entry in entries.values() for txid in entry.depends]
        while queue and len(entries) <= self._max_unconfirmed:  # the enclave refuses more
            txid = queue.pop()
            if txid not in entries and (entry := await self._fetch_mempool_entry(txid)) is not None:
                entries[txid] = entry
                queue += entry.depends
        return (
            sum(entry.fee for entry in entries.values())
            if len(entries) >= self._max_unconfirmed
            else 0
        )

    async def _fetch_mempool_spender(self, outpoint: OutPoint) -> Tx | None:
        """The transaction in the mempool that spends an output, if there is one."""
        txid = (await self._node.spenders([outpoint])).get(outpoint)
        try:
            return None if txid is None else Tx.parse(await self._node.getrawtransaction(txid))
        except NodeError as exc:
            if exc.code != NOT_FOUND:
                raise
            return None  # it has just left the mempool

    async def _fetch_mempool_entry(self, txid: Txid) -> MempoolEntry | None:
        try:
            return await self._node.getmempoolentry(txid)
        except NodeError as exc:
            if exc.code != NOT_FOUND:
                raise
            return None


def _is_same_family(first: Tx, second: Tx) -> bool:
    return family_of(DUMMY_NETWORK_ID, first) == family_of(DUMMY_NETWORK_ID, second)


def _make_input_spent_error(outpoint: OutPoint) -> Refused:
    return Refused(
        "InputSpent",
        f"the node does not know {outpoint} as unspent",
        got="spent or unknown",
        expected="an unspent output, confirmed or in the mempool",
    )


def _make_outpoint_taken_error(outpoint: OutPoint, conflicting_tx: Tx) -> Refused:
    return Refused(
        "OutpointTaken",
        f"{conflicting_tx.txid} already spends {outpoint}, and is unconfirmed",
        got=str(conflicting_tx.txid),
        expected="an output that no transaction in the mempool spends",
    )


@lru_cache(maxsize=4)  # the hosts of a network in one process read the same requests
def parse_requested_tx(request: bytes) -> RequestedTx | None:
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
    for psbt_input in psbt.inputs:
        if psbt_input.non_witness_utxo is not None:
            ancestors.setdefault(psbt_input.non_witness_utxo.txid, psbt_input.non_witness_utxo)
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
    return RequestedTx(tx, fee, vsize, ancestors)
