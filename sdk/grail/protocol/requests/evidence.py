"""The contents of a signing request, and how to assemble one.

A request has only data: transactions, Merkle proofs, and bundles (apps' actions and verifying
keys). An enclave never takes its roster (the list of operators), headers, keys or limits from a
request (threat S4). The format is canonical CBOR:

    SigningRequest = {"psbt": bytes, "bundles": [bytes..], "evidence": [item..]}
    item           = [raw tx, inclusion, prevouts]
    inclusion      = null | [block hash, index, [hash..], raw coinbase, [hash..]]
    prevouts       = null | [[sats, script]..]        one per input of that transaction

The evidence has the following transactions, each of them once and in any order:

- The transactions that created the inputs of the PSBT. A confirmed transaction comes with its
  inclusion: the Merkle proof that a block contains it.
- The history of each transaction with a spell (data that moves tokens or states). A transaction is
  an anchor if a quorum signed it, that is, if the operators' common key signed an input at a
  guarded or escrow address. An anchor comes with its `prevouts`, and needs no history. For any
  other transaction with a spell, the evidence also has the transactions that created its inputs.
  This continues back to anchors, to transactions without a spell, and to outputs after those that
  a spell lists, such as the change. A transaction at which this ends needs no inclusion, unless
  it is an anchor. So it may be older than the pinned header.
- The parents of each unconfirmed transaction. An unconfirmed transaction must be an anchor. Each
  parent is either confirmed, and comes with its inclusion, or is an unconfirmed anchor, too.

Each input of the PSBT needs its full previous transaction. If this transaction needs neither
inclusion nor prevouts, it can be in the PSBT's `non_witness_utxo` instead of the evidence.

A frame is a request to an enclave. The frame `record` tells the enclave about a confirmed spend of
the Grail NFT, the coin that holds the roster. Each spend names a new roster. The deploy of zkBTC,
which creates the NFT, counts as the first.

    DeployRecord   = {"tx": raw, "inclusion": inclusion, "bundles": [bytes..], "evidence": [..]}

Its `evidence` is for the inputs of `tx`, by the rules above. The frames `history` and `ancestors`
have transactions that the enclave checks separately from any request:

    HistoryPart    = {"bundles": [bytes..], "evidence": [..]}

`grail.protocol.requests.frames` describes the other frames.
"""

from __future__ import annotations

import hashlib
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass
from functools import cached_property, lru_cache
from typing import Annotated

from grail import codec
from grail.bitcoin.network import Network
from grail.bitcoin.psbt import Psbt, transaction_size
from grail.bitcoin.spv import Inclusion
from grail.bitcoin.tx import MAX_STANDARD_WEIGHT, Tx
from grail.errors import DecodeError, InvalidInput, TooLarge
from grail.protocol.charms import spell
from grail.protocol.charms.anchor import MAX_INPUTS, may_be_anchor, spent_by_quorum
from grail.protocol.charms.bundle import vk_of
from grail.protocol.charms.roster_record import Record
from grail.protocol.charms.spell import MAX_CONTRACTS
from grail.types import MAX_MONEY, OutPoint, Txid, TxOut
from grail.wire import Max, Named, Serializable

MAX_TRANSACTION = MAX_STANDARD_WEIGHT // 4
"""Maximum number of bytes of the transaction to sign, without witnesses. Bitcoin nodes relay no
larger transaction. There is room for approximately 1,700 inputs."""
MAX_EVIDENCE = MAX_INPUTS + 256
"""Maximum number of transactions in a request. There is room for the parents of all inputs, 64
ancestors, and the transactions that are needed to check these ancestors."""
MAX_BUNDLES = MAX_CONTRACTS
"""Maximum number of bundles in one frame, each of at most 64 KiB. The bundles of one transaction
always fit."""
MAX_REQUEST = 3_900_000
"""Maximum number of bytes of a request. A frame of 4,000,000 bytes then still has room for a
quorum's votes."""

Bundles = Annotated[tuple[bytes, ...], Max(MAX_BUNDLES)]


@dataclass(frozen=True)
class TxEvidence(Serializable):
    """One transaction of the evidence.

    - `inclusion`: proves which block contains the transaction, if it is confirmed.
    - `prevouts`: the outputs that the transaction spent, if it is an anchor.
    """

    raw: bytes
    inclusion: Inclusion | None = None
    prevouts: tuple[TxOut, ...] | None = None

    def __post_init__(self) -> None:
        if any(not 0 <= out.sats <= MAX_MONEY for out in self.prevouts or ()):
            raise DecodeError("evidence: the sats of a prevout are out of range")

    @classmethod
    def of(
        cls,
        tx: Tx,
        inclusion: Inclusion | None = None,
        prevouts: tuple[TxOut, ...] | None = None,
    ) -> TxEvidence:
        """Return the evidence for a transaction that is already parsed."""
        evidence = cls(tx.serialize(), inclusion, prevouts)
        evidence.__dict__["tx"] = tx
        return evidence

    @cached_property
    def tx(self) -> Tx:
        """The parsed transaction. Raises `DecodeError`."""
        return Tx.parse(self.raw)


Evidence = Annotated[tuple[TxEvidence, ...], Max(MAX_EVIDENCE)]


@dataclass(frozen=True)
class SigningRequest(Named):
    """A request to vote for a transaction and to sign it."""

    psbt: bytes
    bundles: Bundles = ()
    evidence: Evidence = ()

    def read_psbt(self) -> Psbt:
        """Return the PSBT.

        Raises `TooLarge` if the transaction is larger than Bitcoin nodes relay. This is checked
        before anything is parsed. Raises another `DecodeError` if the PSBT is malformed.
        """
        return self._psbt

    @cached_property
    def _psbt(self) -> Psbt:
        size = transaction_size(self.psbt)
        if size > MAX_TRANSACTION:
            raise TooLarge(
                f"request: a transaction of {size} bytes, expected at most {MAX_TRANSACTION}",
                hint="split it into several transactions, because nodes do not relay a larger one",
            )
        return Psbt.parse(self.psbt)

    def serialize(self) -> bytes:
        """Return the canonical bytes."""
        return codec.encode(self.fields())

    @staticmethod
    def parse(raw: bytes) -> SigningRequest:
        """Read the canonical bytes. Raises `DecodeError`.

        The last four requests are cached, because a host reads the same request many times.
        """
        return _read_request(raw)

    def spelled_ancestors(self, *, past_anchors: bool = True) -> list[TxEvidence]:
        """Return the evidence from which the PSBT descends by a chain of transactions with spells.

        A sender can make up any other evidence for free. Without `past_anchors`, each chain ends at
        the first transaction that the sender calls an anchor. Raises `InvalidInput`.
        """
        items = {item.tx.txid: item for item in self.evidence}
        ancestors, stack = [], [self.read_psbt().tx]
        while stack:
            for txin in stack.pop().inputs:
                item = items.pop(txin.outpoint.txid, None)
                if item is not None and has_spell(item.tx):
                    ancestors.append(item)
                    if past_anchors or item.prevouts is None:
                        stack.append(item.tx)
        return ancestors

    @cached_property
    def digest(self) -> bytes:
        """SHA-256 of the canonical bytes. Refusals name the request by this digest."""
        return hashlib.sha256(self.serialize()).digest()


@lru_cache(maxsize=4)
def _read_request(raw: bytes) -> SigningRequest:
    return SigningRequest.from_fields(
        codec.decode(raw, max_bytes=MAX_REQUEST, max_items=codec.MAX_ITEMS)
    )


@dataclass(frozen=True)
class DeployRecord(Named):
    """A confirmed spend of the Grail NFT with its evidence. It is the deploy or a later spend."""

    tx: bytes
    inclusion: Inclusion
    bundles: Bundles
    evidence: Evidence = ()


@dataclass(frozen=True)
class HistoryPart(Named):
    """A batch of ancestors. The enclave checks those transactions that have an inclusion.

    The other transactions are there only to show the outputs that the checked ones spend. If such a
    transaction has a spell, the enclave knows its charms from an earlier part.
    """

    bundles: Bundles
    evidence: Evidence

    @property
    def judged(self) -> list[Txid]:
        """The transactions that the enclave has to check. Raises `DecodeError`."""
        return [item.tx.txid for item in self.evidence if item.inclusion is not None]


@dataclass(frozen=True)
class KnownChain:
    """The transactions that a client knows, and the blocks of the confirmed ones.

    With `record` (all rosters) and `network`, the client recognises transactions that a quorum
    signed. Without them, it sends the whole history of every transaction with a spell.

    With `of_change`, the client also sends the ancestors of change outputs, which no spell lists.
    The protocol does not need them, but the enclaves of earlier versions demand them.
    """

    transactions: Mapping[Txid, Tx]
    inclusions: Mapping[Txid, Inclusion]
    record: Record | None = None
    network: Network | None = None
    of_change: bool = False

    def needs_history(self, outpoint: OutPoint) -> bool:
        """Return whether an output's charms may depend on its history. True if it is unknown."""
        tx = self.transactions.get(outpoint.txid)
        return self.of_change or tx is None or outpoint.vout < spell.listed(tx)

    def spent(self, tx: Tx) -> tuple[tuple[TxOut, ...], set[Txid]]:
        """Return the outputs that a transaction spends, and the txids of its unknown parents."""
        outputs, lacking = [], set()
        for txin in tx.inputs:
            parent = self.transactions.get(txin.outpoint.txid)
            if parent is None:
                lacking.add(txin.outpoint.txid)
            else:
                outputs.append(parent.outputs[txin.outpoint.vout])
        return tuple(outputs), lacking

    def sources(self, tx: Tx) -> list[Txid]:
        """Return the parents from which a transaction may get charms, and all unknown parents."""
        return [txin.outpoint.txid for txin in tx.inputs if self.needs_history(txin.outpoint)]

    def anchored(self, tx: Tx) -> tuple[bool, frozenset[Txid]]:
        """Return whether a transaction is an anchor.

        The second result has the txids of unknown parents that are needed to decide this.
        """
        nothing = frozenset[Txid]()
        if self.record is None or self.network is None:
            return False, nothing
        if not has_spell(tx) or not may_be_anchor(tx):
            return False, nothing
        prevouts, lacking = self.spent(tx)
        if lacking:
            return False, frozenset(lacking)
        return bool(spent_by_quorum(tx, prevouts, self.record, self.network)), nothing


def has_spell(tx: Tx) -> bool:
    """Return whether an output may hold a spell.

    Such an output has an OP_RETURN, followed by a push of "spell" in any push form.
    """
    return any(out.script[:1] == b"\x6a" and b"spell" in out.script[1:11] for out in tx.outputs)


def missing(psbt: Psbt, known: KnownChain) -> frozenset[Txid]:
    """Return the transactions to fetch next. For a confirmed one, fetch its inclusion too.

    A fetched transaction may need further transactions. So call this function after each fetch,
    until the result is empty.
    """
    return _collect_ancestors(psbt, known)[1]


def assemble(
    psbt: Psbt, bundles: Collection[bytes], known: KnownChain, judged: Collection[Txid] = ()
) -> SigningRequest:
    """Return the request for a PSBT, with exactly the evidence that it needs.

    The request has only the bundles that its transactions name, because operators refuse others.
    The history of the `judged` transactions is left out, because operators have checked it already.
    Raises `InvalidInput` if the result of `missing()` is not empty. The error names one missing
    transaction.
    """
    needed, absent = _collect_ancestors(psbt, known, judged)
    if absent:
        raise InvalidInput(
            f"transaction {min(absent, key=str)} is missing from the evidence",
            hint="fetch the transactions that grail.protocol.requests.evidence.missing() "
            "returns, then assemble again",
        )
    evidence = tuple(
        TxEvidence.of(known.transactions[txid], known.inclusions.get(txid), prevouts)
        for txid, prevouts in needed.items()
    )
    return SigningRequest(
        psbt.serialize(),
        tuple(sorted(named(set(bundles), [psbt.tx, *(item.tx for item in evidence)]))),
        evidence,
    )


def named(bundles: Collection[bytes], txs: Iterable[Tx]) -> list[bytes]:
    """Return the bundles of the apps that these transactions name."""
    vks = spell.vks(txs) if bundles else ()
    return [raw for raw in bundles if vk_of(raw) in vks]


def assemble_record(tx: Tx, bundles: Collection[bytes], known: KnownChain) -> DeployRecord:
    """Return the body of a record frame for `tx`, a confirmed spend of the Grail NFT.

    Raises `InvalidInput` if a transaction is missing, or if the block of `tx` is unknown.
    """
    inclusion = known.inclusions.get(tx.txid)
    if inclusion is None:
        raise InvalidInput(f"transaction {tx.txid} is in no block that is known")
    request = assemble(Psbt.of(tx), bundles, known)
    return DeployRecord(tx.serialize(), inclusion, request.bundles, request.evidence)


def _collect_ancestors(
    psbt: Psbt, known: KnownChain, judged: Collection[Txid] = ()
) -> tuple[dict[Txid, tuple[TxOut, ...] | None], frozenset[Txid]]:
    """Return the transactions to send, and the txids of those that are still missing.

    An anchor is returned with its prevouts.
    """
    needed: dict[Txid, tuple[TxOut, ...] | None] = {}
    absent: set[Txid] = set()
    # Each outpoint comes with a flag: True if its charms are needed, False if only its transaction
    # is needed.
    queue = [(txin.outpoint, True) for txin in psbt.tx.inputs]
    seen: set[tuple[Txid, bool, bool]] = set()
    while queue:
        outpoint, needs_charms = queue.pop()
        txid = outpoint.txid
        tx = known.transactions.get(txid)
        if tx is None:
            absent.add(txid)
            continue
        needs_history = needs_charms and known.needs_history(outpoint)
        if (txid, needs_charms, needs_history) in seen:
            continue
        seen.add((txid, needs_charms, needs_history))
        needed.setdefault(txid, None)
        if txid in judged:
            continue
        confirmed = txid in known.inclusions
        # An anchor is shown as one even if only its change is spent, so that hosts audit it.
        is_anchor, unseen = known.anchored(tx) if needs_charms or not confirmed else (False, ())
        if unseen:
            absent |= unseen
            continue
        if is_anchor:
            prevouts, lacking = known.spent(tx)
            absent |= lacking
            if not lacking:
                needed[txid] = prevouts
        needs_parents = needs_history and not is_anchor and has_spell(tx)
        if needs_parents or not confirmed:
            queue += [(txin.outpoint, needs_parents) for txin in tx.inputs]
    return needed, frozenset(absent)
