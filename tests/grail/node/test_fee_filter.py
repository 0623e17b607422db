"""`net.mine(min_fee_rate=)` leaves cheap transactions unconfirmed, here and on Bitcoin Core."""

from fractions import Fraction

import pytest

import grail
from grail.errors import InvalidInput, NotOnThisNetwork
from grail.node.fee_filter import MAX_TRANSACTIONS_WEIGHT, Candidate, select_transactions


def list_states(net, *receipts):
    return [net.tx_status(receipt).state for receipt in receipts]


def check_stuck_payments(net):
    ann, ben, cat = (net.wallet(f"fee-{name}") for name in ("ann", "ben", "cat"))
    cheap = ann.pay(50_000, ben, fee_rate=2)
    exact = cat.pay(50_000, ann, fee_rate=20)
    height = net.height
    assert net.mine(2, min_fee_rate=20) == height + 2
    assert list_states(net, cheap, exact) == ["waiting", "confirmed"]

    child = ben.raise_fee(cheap, 19)  # the child alone pays more than 20 sat/vB
    net.mine(min_fee_rate=20)
    assert list_states(net, cheap, child) == ["waiting", "waiting"]
    grandchild = ben.raise_fee(child, 20)
    net.mine(min_fee_rate=20)
    assert list_states(net, cheap, child, grandchild) == ["confirmed"] * 3

    stuck = cat.pay(60_000, ben, fee_rate=2)
    net.mine(min_fee_rate=20)
    assert list_states(net, stuck) == ["waiting"]
    net.mine()
    assert list_states(net, stuck) == ["confirmed"]
    with pytest.raises(InvalidInput, match="min_fee_rate"):
        net.mine(min_fee_rate=-1)


def test_a_cheap_payment_waits_until_its_children_pay_for_it():
    with grail.local(1, 1, proofs=False) as net:
        check_stuck_payments(net)


def test_bitcoin_core_confirms_the_same_payments(devnet):
    with grail.connect(devnet.file.name, progress=False, funds="1 BTC") as net:
        check_stuck_payments(net)


def test_a_simulation_has_no_mempool():
    with pytest.raises(NotOnThisNetwork):
        grail.simulate().mine(min_fee_rate=20)


def test_a_full_block_takes_the_best_transactions_and_no_child_without_its_parent():
    half = MAX_TRANSACTIONS_WEIGHT // 2
    candidates = [
        Candidate("child", Fraction(30), 2, 1),
        Candidate("parent", Fraction(30), 1, half + 1),
        Candidate("best", Fraction(40), 1, half),
    ]
    assert select_transactions(candidates, 20) == ["best"]
    assert select_transactions(candidates[:2], 20) == ["parent", "child"]
