"""Exercises of lesson 2: blocks, and when a payment is certain."""

from __future__ import annotations

from collections.abc import Callable, Iterator

import grail
from grail.course.exercise import Exercise, Tried, compare_answer
from grail.payments.receipt import Receipt
from grail_devnet.local.connection import LocalConnection


def _depths(depth: Callable[[int, int], object]) -> Iterator[Tried]:
    with grail.local(proofs=False) as net:
        alice, bob = net.wallet("alice"), net.wallet("bob")
        payment = alice.pay(1_000, bob)
        for blocks in (1, 1, 4, 10):
            tip_height = net.mine(blocks)
            expected = net.tx_status(payment).depth
            answer = depth(tip_height - expected + 1, tip_height)
            label = (
                f"the payment is in block {tip_height - expected + 1}, the newest is {tip_height}"
            )
            yield compare_answer(label, answer, expected)


depth = Exercise(
    "2a depth",
    "How deep is the payment?",
    _depths,
    (
        "A payment in the newest block is 1 deep, not 0.",
        "With each new block, the payment is one block deeper.",
    ),
    """
    def depth(block, newest):
        return newest - block + 1
    """,
)


def _vanished(net: LocalConnection, payment: Receipt) -> Iterator[Tried]:
    chain = net.network.line.save().chain
    blocks = [
        block for block in chain.known.values() if payment.txid in {tx.txid for tx in block.txs}
    ]
    if not blocks:
        problem = "the payment was never in a block: mine a block with net.mine()"
        yield Tried("Bob has seen the payment in a block", problem)
        return
    yield Tried("Bob has seen the payment in a block")
    confirmations = net.tx_status(payment).depth
    yield Tried(
        "and now the payment is in no block",
        f"it is {confirmations} blocks deep" if confirmations else "",
    )


vanish = Exercise(
    "2b vanish",
    "Undo a payment that Bob has already seen.",
    _vanished,
    (
        "First the payment has to be in a block: net.mine().",
        "net.reorg(1) replaces the newest block by two others, as a stronger miner could.",
        "net.reorg(1, drop=payment) leaves the payment out of the new blocks.",
    ),
    """
    payment = alice.pay(10_000, bob)
    net.mine()
    net.reorg(1, drop=payment)
    """,
)
