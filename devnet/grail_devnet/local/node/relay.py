"""Decides which transactions enter the mempool, by Bitcoin Core's rules and with its messages.

Some rules are left out, because wallets do not need them: version 3 transactions (BIP 431),
packages that replace other transactions, non-standard inputs, and the limit on signature
operations.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from grail.bitcoin.spv import is_coinbase
from grail.bitcoin.tx import Tx
from grail.types import OutPoint, Txid, TxOut
from grail_devnet.local.node.blocks import LocalCoin
from grail_devnet.local.node.chain import LocalChain
from grail_devnet.local.node.mempool import (
    MAX_CLUSTER,
    MAX_CLUSTER_WEIGHT,
    MIN_RATE,
    Mempool,
    MempoolTx,
    memory,
)
from grail_devnet.local.node.rules import (
    MissingInputs,
    Rejected,
    check_alone,
    check_amounts,
    check_scripts,
    is_aged,
    is_final,
    money,
)
from grail_devnet.local.node.standard import check_form, check_witnesses, list_dust

MAX_RATE = 10_000_000
"""Maximum fee rate in sats per 1,000 vB. A higher fee is considered a mistake."""


class TooCheap(Rejected):
    """The fee is too low. A child transaction that pays more may help."""


@dataclass(frozen=True, slots=True)
class Accepted:
    """A transaction that the mempool accepts, and the transactions that it replaces."""

    tx: Tx
    fee: int
    replaced: frozenset[Txid] = frozenset()


class Relay:
    """Checks transactions against a chain and a mempool.

    `now` is in seconds since 1970. `max_rate` is in sats per 1,000 vB, and 0 means no limit.
    """

    def __init__(
        self, chain: LocalChain, mempool: Mempool, now: int, max_rate: int = MAX_RATE
    ) -> None:
        self.chain = chain
        self.mempool = mempool
        self.now = now
        self.max_rate = max_rate

    def judge(self, tx: Tx, *, undone: bool = False) -> Accepted:
        """Check whether the mempool accepts a transaction. Raises `Rejected`.

        A transaction from an `undone` block needs no minimum fee, and has no cluster limit.
        """
        fee = self._validate_tx(tx, {})
        conflicts = {self.mempool.spenders.get(txin.outpoint) for txin in tx.inputs} - {None}
        replaced_txids = self.mempool.find_descendants(
            txid for txid in conflicts if txid is not None
        )
        if not undone:
            self._check_max_fee(fee, tx.vsize)
            self._check_min_fee(fee, tx.vsize)
            self._check_dust_is_spent(tx, {})
            self._check_cluster_limits([tx], replaced_txids)
        if replaced_txids:
            self._check_replacement(tx, fee, replaced_txids)
        return Accepted(tx, fee, frozenset(replaced_txids))

    def judge_together(self, txs: Sequence[Tx]) -> list[Accepted]:
        """Check a package (CPFP): parents that pay too little, and a child that pays for them.

        Raises `Rejected`.
        """
        spent = [txin.outpoint for tx in txs for txin in tx.inputs]
        if len(set(spent)) < len(spent):
            raise Rejected("conflict-in-package")
        package = {tx.txid: tx for tx in txs}
        package_outputs: dict[OutPoint, TxOut] = {}
        accepted_txs = []
        for tx in txs:
            fee = self._validate_tx(tx, package_outputs)
            self._check_max_fee(fee, tx.vsize)
            self._check_dust_is_spent(tx, package)
            accepted_txs.append(Accepted(tx, fee))
            if any(txin.outpoint in self.mempool.spenders for txin in tx.inputs):
                raise Rejected("bip125-replacement-disallowed")
            package_outputs |= {tx.outpoint(vout): output for vout, output in enumerate(tx.outputs)}
        self._check_min_fee(
            sum(accepted_tx.fee for accepted_tx in accepted_txs), sum(tx.vsize for tx in txs)
        )
        self._check_cluster_limits(txs, set())
        return accepted_txs

    def enter(self, *accepted: Accepted) -> None:
        """Add accepted transactions to the mempool, in place of those that they replace."""
        for accepted_tx in accepted:
            self.mempool.remove(accepted_tx.replaced)
            tx = accepted_tx.tx
            height = self.chain.tip.height
            self.mempool.add(MempoolTx(tx, accepted_tx.fee, self.now, height, memory(tx)))

    def _validate_tx(self, tx: Tx, package_outputs: Mapping[OutPoint, TxOut]) -> int:
        """Return the fee of a valid transaction. Raises `Rejected`.

        `package_outputs` has the outputs of the other transactions in the same package.
        """
        check_alone(tx)
        if is_coinbase(tx):
            raise Rejected("coinbase")
        check_form(tx)
        tip = self.chain.tip
        if not is_final(tx, tip):
            raise Rejected("non-final")
        if (duplicate := self.mempool.entries.get(tx.txid)) is not None:
            is_identical = duplicate.tx.serialize() == tx.serialize()
            raise Rejected(
                "txn-already-in-mempool" if is_identical else "txn-same-nonwitness-data-in-mempool"
            )
        lookups = [self._find_coin(txin.outpoint, package_outputs) for txin in tx.inputs]
        coins = [coin for coin in lookups if coin is not None]
        if len(coins) < len(lookups):
            if any(tx.outpoint(vout) in self.chain.coins for vout in range(len(tx.outputs))):
                raise Rejected("txn-already-known")
            raise MissingInputs
        if not is_aged(tx, coins, tip, self.chain.median):
            raise Rejected("non-BIP68-final")
        fee = check_amounts(tx, coins, tip.height + 1)
        if fee and list_dust(tx):
            raise Rejected("dust", "tx with dust output must be 0-fee")
        check_scripts(tx, coins, "mempool")
        check_witnesses(tx, coins)
        return fee

    def _check_dust_is_spent(self, tx: Tx, package: Mapping[Txid, Tx]) -> None:
        """Raise `Rejected` unless a transaction spends the dust of its unconfirmed parents."""
        spent = {txin.outpoint for txin in tx.inputs}
        for txid in {outpoint.txid for outpoint in spent}:
            entry = self.mempool.entries.get(txid)
            parent = package.get(txid) if entry is None else entry.tx
            if parent is not None and not spent.issuperset(list_dust(parent)):
                raise Rejected("missing-ephemeral-spends")

    def _find_coin(
        self, outpoint: OutPoint, package_outputs: Mapping[OutPoint, TxOut]
    ) -> LocalCoin | None:
        output = package_outputs.get(outpoint)
        parent = self.mempool.entries.get(outpoint.txid)
        if parent is not None and outpoint.vout < len(parent.tx.outputs):
            output = parent.tx.outputs[outpoint.vout]
        if output is None:
            return self.chain.coins.get(outpoint)
        return LocalCoin(output, self.chain.tip.height + 1)

    # ---- fees and clusters

    def _check_max_fee(self, fee: int, vsize: int) -> None:
        """Raise `Rejected` if the fee is too high."""
        if self.max_rate and fee > (max_fee := fee_at(self.max_rate, vsize)):
            raise Rejected("max-fee-exceeded", f"{fee} > {max_fee}")

    def _check_min_fee(self, fee: int, vsize: int) -> None:
        """Raise `TooCheap` if the fee is too low."""
        min_fee = fee_at(self.mempool.least_rate(self.now), vsize)
        if fee < min_fee:
            raise TooCheap("mempool min fee not met", f"{fee} < {min_fee}")
        if fee < (min_fee := fee_at(MIN_RATE, vsize)):
            raise TooCheap("min relay fee not met", f"{fee} < {min_fee}")

    def _check_replacement(self, tx: Tx, fee: int, replaced_txids: set[Txid]) -> None:
        """Raise `Rejected` unless a transaction pays enough to replace `replaced_txids`."""
        if spent_conflicts := sorted(
            self.mempool.ancestors(self.mempool.parents(tx)) & replaced_txids
        ):
            detail = f"{tx.txid} spends conflicting transaction {spent_conflicts[0]}"
            raise Rejected("bad-txns-spends-conflicting-tx", detail)
        replaced_fees = sum(self.mempool.entries[txid].fee for txid in replaced_txids)
        min_increase = fee_at(MIN_RATE, tx.vsize)
        if fee < replaced_fees:
            reason = f"less fees than conflicting txs; {money(fee)} < {money(replaced_fees)}"
        elif fee - replaced_fees < min_increase:
            reason = (
                "not enough additional fees to relay; "
                f"{money(fee - replaced_fees)} < {money(min_increase)}"
            )
        elif fee / tx.weight <= max(self.mempool.chunk(txid).rate for txid in replaced_txids):
            reason = "insufficient feerate: does not improve feerate diagram"
            raise TooCheap("replacement-failed", reason)
        else:
            return
        raise TooCheap("insufficient fee", f"rejecting replacement {tx.txid}, {reason}")

    def _check_cluster_limits(self, txs: Sequence[Tx], replaced_txids: set[Txid]) -> None:
        """Raise `Rejected` if the transactions would make a cluster too large.

        The transactions in `replaced_txids` do not count, because they will be replaced.
        """
        new_txids = {tx.txid for tx in txs}
        parents = (
            {txin.outpoint.txid for tx in txs for txin in tx.inputs} - new_txids - replaced_txids
        )
        cluster = self.mempool.cluster(parents & self.mempool.entries.keys(), replaced_txids)
        weight = sum(self.mempool.entries[txid].tx.weight for txid in cluster)
        weight += sum(tx.weight for tx in txs)
        if len(cluster) + len(txs) > MAX_CLUSTER or weight > MAX_CLUSTER_WEIGHT:
            raise Rejected("too-large-cluster")


def fee_at(per_1000: int, vsize: int) -> int:
    """Return the fee for `vsize` vbytes at a rate in sats per 1,000 vbytes, rounded up."""
    return -(-per_1000 * vsize // 1_000)
