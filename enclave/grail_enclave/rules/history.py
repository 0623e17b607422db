"""The transactions of a request: their heights, their charms, and whether a quorum signed them.

See docs/internals/protocol.md, sections 9 (steps 4 and 7), 11 and 12. A spell is an OP_RETURN that
puts tokens and states (charms) on a transaction's outputs. A transaction without a spell has no
charms. For a transaction with a spell, the charms come from one of these sources:

- The cache, if the transaction has been checked before.
- The spell itself, if a quorum signed the transaction. Such a transaction is called an anchor.
- A full check of the spell. The charms of the transaction's inputs must be known first.

An output after those that the spell lists, such as the change, has no charms and needs no check.
"""

from __future__ import annotations

from collections import ChainMap
from collections.abc import Iterable, KeysView, Mapping, Sequence

from grail.bitcoin.spv import is_coinbase
from grail.bitcoin.tx import Tx
from grail.errors import GrailError, Incorrect, Refused
from grail.protocol.charms import spell
from grail.protocol.charms.anchor import check_anchor
from grail.protocol.charms.app import App, Data
from grail.protocol.charms.bundle import Bundle
from grail.protocol.charms.guarded_coins import ROW
from grail.protocol.charms.history import NO_CHARMS, Coin, Validator
from grail.protocol.charms.spell import Spell
from grail.protocol.requests.evidence import HistoryPart, TxEvidence
from grail.types import OutPoint, Txid
from grail_enclave.rules.proof_batch import ProofBatch
from grail_enclave.state.caches import Charms, RequestBundles, Verdict
from grail_enclave.state.trusted_chain import TrustedState


class History:
    """The transactions that come with one request (its evidence), checked by this enclave.

    With `anchored=False`, every spell is checked, back to the transactions that minted the charms,
    even if a quorum signed the transaction. `contradicted` has the transactions that a quorum
    signed although they are incorrect.
    """

    def __init__(
        self,
        items: Mapping[Txid, TxEvidence],
        bundles: Mapping[bytes, Bundle],
        trusted: TrustedState,
        *,
        anchored: bool = True,
    ) -> None:
        self._anchored = anchored
        self._items = items
        self._bundles = bundles
        self._trusted = trusted
        self._heights: dict[Txid, int | None] = {}
        self._signed: set[Txid] = set()
        self._verdicts: dict[Txid, Verdict] = {}
        self._spells: dict[Txid, Spell] = {}
        self.contradicted: list[Txid] = []

    @classmethod
    def of_part(cls, part: HistoryPart, trusted: TrustedState, *, anchored: bool) -> History:
        """Return the history in a `HistoryPart`.

        Raises `Refused` PrevoutMismatch if the part lists a transaction twice.
        """
        items: dict[Txid, TxEvidence] = {}
        for item in part.evidence:
            txid = item.tx.txid
            if txid in items:
                raise Refused(
                    "PrevoutMismatch", f"history: transaction {txid} is listed twice", got="twice"
                )
            items[txid] = item
        bundles = RequestBundles(part.bundles, trusted.bundles)
        return cls(items, bundles, trusted, anchored=anchored)

    def __contains__(self, txid: Txid) -> bool:
        return txid in self._items

    def tx(self, txid: Txid) -> Tx:
        """Return the transaction. Raises `Refused` HistoryMissing."""
        item = self._items.get(txid)
        if item is None:
            raise Refused(
                "HistoryMissing",
                f"transaction {txid} is not in the evidence",
                got="nothing",
                expected=str(txid),
            )
        return item.tx

    def height(self, txid: Txid) -> int | None:
        """Return the height of a transaction, or None if it has no proof of inclusion.

        Raises `Refused` NotConfirmed if the proof is invalid.
        """
        if txid not in self._heights:
            tx, inclusion = self.tx(txid), self._items[txid].inclusion
            try:
                self._heights[txid] = (
                    None if inclusion is None else self._trusted.headers.confirmed(tx, inclusion)
                )
            except GrailError as exc:
                raise Refused("NotConfirmed", f"transaction {txid}: {exc}", got=str(txid)) from exc
        return self._heights[txid]

    def check_signed(self, txid: Txid) -> None:
        """Raise `Incorrect` unless a quorum signed the transaction."""
        if txid in self._signed:
            return
        prevouts = self._items[txid].prevouts
        if prevouts is None:
            raise Incorrect(f"transaction {txid}: the request lacks the outputs that it spends")
        record, network = self._trusted.record, self._trusted.configuration.network
        check_anchor(self.tx(txid), prevouts, record, network)
        self._signed.add(txid)

    def unconfirmed(self, parents: Iterable[Txid]) -> set[Txid]:
        """Return all unconfirmed ancestors. Raises `Refused` ParentUnsafe if one of them is unsafe.

        An unconfirmed ancestor is safe if a quorum signed it, and if each of its own parents is
        confirmed or safe (docs/internals/protocol.md, section 12).
        """
        limit = self._trusted.configuration.max_unconfirmed
        queue = [txid for txid in parents if self.height(txid) is None]
        seen: set[Txid] = set()
        while queue:
            txid = queue.pop()
            if txid in seen:
                continue
            seen.add(txid)
            if len(seen) > limit:
                raise Refused(
                    "ParentUnsafe",
                    "the chain of unconfirmed transactions is too long",
                    got=f"more than {limit}",
                    expected=f"at most {limit}",
                )
            try:
                self.check_signed(txid)
            except Incorrect as exc:
                raise _unsafe_parent_error(txid, str(exc)) from exc
            for txin in self.tx(txid).inputs:
                parent = txin.outpoint.txid
                if parent not in self._items:
                    raise _unsafe_parent_error(txid, f"its parent {parent} is not in the evidence")
                if self.height(parent) is None:
                    queue.append(parent)
        return seen

    @property
    def judged(self) -> KeysView[Txid]:
        """The transactions that have been checked."""
        return self._verdicts.keys()

    def charms(self, outpoint: OutPoint) -> Mapping[App, Data]:
        """Return the charms of an output. Raises `Refused` HistoryMissing or HistoryInvalid."""
        if self._is_uncovered(outpoint):
            return NO_CHARMS
        self.resolve([outpoint.txid])
        charms = self._verdicts[outpoint.txid].charms
        return charms[outpoint.vout] if outpoint.vout < len(charms) else NO_CHARMS

    def sources(self, tx: Tx) -> list[Txid]:
        """Return the parents of a transaction whose results decide the charms of its inputs."""
        return [txin.outpoint.txid for txin in tx.inputs if not self._is_uncovered(txin.outpoint)]

    def check_wallets_agree(self, resolved: Iterable[Txid]) -> None:
        """Raise `Refused` HistoryInvalid if one of these results rests on a malformed bundle.

        Wallets could not judge a spend of such an output, nor any later state of its apps.
        """
        for txid in resolved:
            if self._verdicts[txid].malformed:
                raise _invalid_history_error(
                    txid, "its history has a malformed bundle, which no wallet can hold"
                )

    def _is_uncovered(self, outpoint: OutPoint) -> bool:
        """Return whether an output comes after those that its transaction's spell lists."""
        item = self._items.get(outpoint.txid)
        return item is not None and outpoint.vout >= spell.listed(item.tx)

    def resolve(self, wanted: Iterable[Txid]) -> None:
        """Find the charms of these transactions. All proofs are verified in one batch.

        Results are stored only after the batch has passed (threat G13). If the batch fails, all
        transactions are checked again, with each proof verified alone. So the outcome is the same
        as without a batch. Raises the same errors as `charms()`. Results from before an error are
        kept (threat G14).
        """
        txids, batch = list(wanted), ProofBatch()
        verdicts: dict[Txid, Verdict] = {}
        refusal: Refused | None = None
        try:
            self._check_ancestors(txids, verdicts, batch)
        except Refused as exc:
            refusal = exc
        try:
            batch.settle()
        except Incorrect:
            verdicts, refusal = {}, None
            try:
                self._check_ancestors(txids, verdicts, batch)
            except Refused as exc:
                refusal = exc
        for txid, verdict in verdicts.items():
            self._store_verdict(txid, verdict)
        if refusal is not None:
            raise refusal

    def _check_ancestors(
        self, txids: Sequence[Txid], verdicts: dict[Txid, Verdict], batch: ProofBatch
    ) -> None:
        """Add the results to `verdicts`. Each transaction is checked once, after its ancestors."""
        stack = [*reversed(txids)]
        while stack:
            txid = stack[-1]
            if txid in self._verdicts or txid in verdicts:
                stack.pop()
                continue
            verdict = self._check_without_ancestors(txid)
            if verdict is None:
                parents = self.sources(self.tx(txid))
                unchecked = [
                    each for each in parents if each not in self._verdicts and each not in verdicts
                ]
                if unchecked:
                    stack.extend(unchecked)
                    continue
                verdict = self._check_in_full(txid, ChainMap(verdicts, self._verdicts), batch)
            verdicts[txid] = verdict
            stack.pop()

    def _check_without_ancestors(self, txid: Txid) -> Verdict | None:
        """Return the result if it needs no ancestors, or None if a full check is needed."""
        cached = self._trusted.verdicts.known(txid, self._trusted.headers.height_of)
        item = self._items.get(txid)
        is_anchor = self._anchored and item is not None and item.prevouts is not None
        # A full check does not see whether a quorum or the owner has spent an escrow.
        if cached and (cached.whole or self._anchored) and not (cached.malformed and is_anchor):
            return cached
        tx = self.tx(txid)
        self.height(txid)  # refuses a made-up transaction before its spell is read, which is slow
        tx_spell = None if is_coinbase(tx) else self._read_spell(txid)
        if tx_spell is None:
            return Verdict((NO_CHARMS,) * len(tx.outputs), whole=True)
        self._spells[txid] = tx_spell
        limit = self._trusted.configuration.max_ancestors
        if len(self._spells) > limit:
            self._spells.clear()  # another call continues from the results so far
            raise Refused(
                "HistoryInvalid",
                "too many ancestors have to be checked before anchors are reached",
                got=f"more than {limit}",
                expected=f"at most {limit}",
            )
        if not is_anchor:
            return None
        try:  # the request claims that the quorum signed it
            self.check_signed(txid)
        except Incorrect as exc:
            raise _invalid_history_error(txid, str(exc)) from exc
        return Verdict(_get_declared_charms(tx, tx_spell), whole=False)

    def _check_in_full(
        self, txid: Txid, verdicts: Mapping[Txid, Verdict], batch: ProofBatch
    ) -> Verdict:
        """Return the result of a full check, with the operators as of the transaction's height."""
        tx, height = self.tx(txid), self.height(txid)
        if height is None:
            raise _invalid_history_error(txid, "it is neither confirmed nor signed by the quorum")
        coins = []
        for txin in tx.inputs:
            outputs, vout = self.tx(txin.outpoint.txid).outputs, txin.outpoint.vout
            if vout >= len(outputs):
                raise _invalid_history_error(txid, f"its input {txin.outpoint} does not exist")
            is_uncovered = self._is_uncovered(txin.outpoint)
            input_charms = NO_CHARMS if is_uncovered else verdicts[txin.outpoint.txid].charms[vout]
            coins.append(Coin(outputs[vout].sats, outputs[vout].script, input_charms, None))
        judged = Validator(self._trusted.configuration.network, verify=batch.verify).judge(
            tx, coins, self._bundles, self._trusted.record, height, spell=self._spells[txid]
        )
        output_charms = tuple(charms for charms in judged.charms if charms is not None)
        if len(output_charms) != len(judged.charms):
            raise _invalid_history_error(txid, str(judged.refusal))
        parents = [verdicts[parent] for parent in self.sources(tx)]
        malformed = any(parent.malformed for parent in parents)
        if judged.refusal is not None:
            malformed |= judged.refusal.rule == "DescriptorInvalid"
        elif judged.checked and any(spend.kind != ROW for spend in judged.checked.quorum_inputs):
            malformed = False  # a quorum has signed it, and its coins must not be frozen
        return Verdict(output_charms, all(parent.whole for parent in parents), malformed)

    def _is_signed_but_incorrect(self, txid: Txid, verdict: Verdict) -> bool:
        """Return whether a quorum signed the transaction although a full check found it incorrect.

        A host could hide the quorum's signature by leaving out the witness. So `verdict` is also
        compared with the cached result of an earlier request, which may have shown the signature.
        """
        item = self._items.get(txid)
        if self._anchored or item is None or not verdict.whole:
            return False
        tx_spell = self._read_spell(txid)
        if tx_spell is None:
            return False
        cached = self._trusted.verdicts.known(txid, self._trusted.headers.height_of)
        if cached is not None and cached.charms != verdict.charms:
            return True
        if verdict.charms == _get_declared_charms(item.tx, tx_spell):
            return False
        try:
            spent = [self.tx(i.outpoint.txid).outputs[i.outpoint.vout] for i in item.tx.inputs]
            network = self._trusted.configuration.network
            check_anchor(item.tx, spent, self._trusted.record, network)
        except (Incorrect, Refused, IndexError):
            return False
        return True

    def _read_spell(self, txid: Txid) -> Spell | None:
        return self._spells.get(txid) or spell.readable(self.tx(txid))

    def _store_verdict(self, txid: Txid, verdict: Verdict) -> None:
        if self._is_signed_but_incorrect(txid, verdict):
            self.contradicted.append(txid)
        self._verdicts[txid] = verdict
        item = self._items.get(txid)
        if item is not None and item.inclusion is not None and self.height(txid) is not None:
            self._trusted.verdicts.keep(txid, item.inclusion.block, verdict, len(item.raw))


def _get_declared_charms(tx: Tx, tx_spell: Spell) -> Charms:
    """Return the charms that a spell gives to the outputs. The spell is not checked."""
    return (*tx_spell.outs, *(NO_CHARMS,) * (len(tx.outputs) - len(tx_spell.outs)))


def _unsafe_parent_error(txid: Txid, reason: str) -> Refused:
    return Refused(
        "ParentUnsafe",
        f"unconfirmed parent {txid}: {reason}",
        got=str(txid),
        expected="a parent that is confirmed, or signed by the quorum",
    )


def _invalid_history_error(txid: Txid, reason: str) -> Refused:
    return Refused("HistoryInvalid", f"ancestor {txid}: {reason}", got=str(txid))
