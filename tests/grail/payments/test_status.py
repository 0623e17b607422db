"""Conflict sets, compared with their plain meaning: no chain has both transactions."""

from __future__ import annotations

from dataclasses import dataclass
from random import Random
from types import SimpleNamespace

from grail.bitcoin.tx import Tx, TxIn
from grail.payments.outbox import Outbox
from grail.payments.records import Outgoing, Sent, encode_signed_request
from grail.payments.sent_records import SentRecords
from grail.payments.status import conflict_set, same_payment, status
from grail.storage.store import MemoryStore
from grail.types import OutPoint, Txid, TxOut

FUNDING = Tx(2, (TxIn(OutPoint(Txid(bytes(32)), 0)),), (TxOut(1_000, b"\x51"),) * 5)


@dataclass
class Mempool:
    """A ledger with these transactions, all unconfirmed."""

    txs: dict[Txid, Tx]
    height = 100
    network = SimpleNamespace(k=6)

    def is_live(self, txid: Txid) -> bool:
        return txid in self.txs

    def count_confirmations(self, _txid: Txid) -> int:
        return 0

    def get_seen_tx(self, txid: Txid) -> Tx | None:
        return self.txs.get(txid)

    def get_spender(self, outpoint: OutPoint) -> Txid | None:
        return next((txid for txid, tx in self.txs.items() if outpoint in inputs(tx)), None)


def inputs(tx: Tx) -> set[OutPoint]:
    return {txin.outpoint for txin in tx.inputs}


def outputs(*txs: Tx) -> list[OutPoint]:
    return [tx.outpoint(index) for tx in txs for index in range(len(tx.outputs))]


def spending(coins: list[OutPoint], number: int) -> Tx:
    return Tx(2, tuple(map(TxIn, coins)), (TxOut(number, b"\x51"),) * 2)


def fit_one_chain(known: dict[Txid, Tx], *txs: Tx) -> bool:
    """Whether these transactions and all their ancestors spend no coin twice."""
    queue, chain = list(txs), dict[Txid, Tx]()
    while queue:
        tx = queue.pop()
        chain[tx.txid] = tx
        queue += [known[at.txid] for at in inputs(tx) if at.txid in known]
    spent = [at for tx in chain.values() for at in inputs(tx)]
    return len(spent) == len(set(spent))


def test_S18_a_coin_of_the_conflict_set_excludes_the_earlier_transaction() -> None:
    indirect = 0
    for seed in range(150):
        chance, known = Random(seed), {FUNDING.txid: FUNDING}
        mempool = Mempool(dict(known))
        for number in range(8):
            tx = spending(chance.sample(outputs(*known.values()), chance.randint(1, 2)), number)
            if fit_one_chain(known, tx):
                known[tx.txid] = tx
                free = all(
                    mempool.is_live(at.txid) and not mempool.get_spender(at) for at in inputs(tx)
                )
                if free and chance.random() < 0.6:
                    mempool.txs[tx.txid] = tx
        sent = {txid: Sent("payment", tx, 1, 100) for txid, tx in known.items()}
        coins = [at for at in outputs(*mempool.txs.values()) if not mempool.get_spender(at)]
        for earlier in (tx for txid, tx in known.items() if not mempool.is_live(txid)):
            job = Outgoing("payment", encode_signed_request(earlier), 1)
            displaced = not fit_one_chain(known, earlier, *mempool.txs.values())
            assert status(job, mempool, sent).displaced == displaced, seed  # type: ignore[arg-type]
            conflicts = conflict_set(job, mempool, sent)  # type: ignore[arg-type]
            for coin in coins:
                if coin in conflicts:
                    assert not fit_one_chain(known, earlier, spending([coin], 99)), seed
                    indirect += coin not in inputs(earlier)
            assert conflicts.outpoints >= inputs(earlier)
    assert indirect > 100


def test_the_versions_of_a_payment_follow_saved_and_deleted_records() -> None:
    txs = [spending(outputs(FUNDING)[:1], number) for number in range(10)]
    for seed in range(30):
        chance, sent = Random(seed), SentRecords({})
        for _ in range(20):
            tx, deleted, *earlier = chance.sample(txs, chance.randint(2, 5))
            replaces = {each.txid: chance.random() < 0.6 for each in earlier}
            sent[tx.txid] = Sent("payment", tx, 1, 100, replaces=replaces)
            sent.pop(deleted.txid, None)
            links = [{new, old} for new in sent for old, same in sent[new].replaces.items() if same]
            expected = {txs[0].txid}
            for _ in txs:
                expected.update(*[link for link in links if link & expected])
            assert same_payment([txs[0].txid], sent) == expected, seed


def test_the_status_of_a_lost_attempt_reads_no_record_of_another_payment() -> None:
    reads = []

    class WatchedSent(Sent):
        def __getattribute__(self, name):
            reads.append(name)
            return super().__getattribute__(name)

    outbox = Outbox(MemoryStore())
    lost, rival = (spending(outputs(FUNDING)[:1], number) for number in range(2))
    old, new = (spending(outputs(FUNDING)[1:2], number) for number in range(2))
    outbox.save(WatchedSent("payment", new, 1, 100, replaces={old.txid: True}))
    outbox.read()
    mempool = Mempool({tx.txid: tx for tx in (FUNDING, rival, new)})
    reads.clear()
    assert (
        outbox.get_status(Outgoing("payment", encode_signed_request(lost), 1), mempool).by
        == rival.txid
    )
    assert reads == []
    assert outbox.get_status(old.txid, mempool).by == new.txid
    assert reads
