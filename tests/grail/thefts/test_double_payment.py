"""`wallet.spend_twice(payment)` takes back a payment that no block has."""

import pytest

import grail
from grail.errors import InvalidInput


@pytest.fixture(scope="module")
def network():
    with grail.local(1, 1, proofs=False) as net:
        net.wallet("eve")
        net.wallet("shop")
        yield net


@pytest.fixture
def net(network):
    with network.undo():
        yield network


def test_the_second_transaction_outbids_the_payment_and_its_child(net):
    eve, shop = net.wallet("eve"), net.wallet("shop")
    shop_sats = shop.balance().sats
    payment = eve.pay(50_000, shop)
    child = shop.raise_fee(payment, 30)
    refund = eve.spend_twice(payment)
    assert net.tx_status(payment).by == refund.txid
    net.mine()
    states = [net.tx_status(receipt).state for receipt in (payment, child, refund)]
    assert states == ["lost", "lost", "confirmed"]
    assert shop.balance().sats == shop_sats


def test_only_the_sender_can_spend_a_payment_twice(net):
    payment = net.wallet("eve").pay(50_000, "shop")
    with pytest.raises(InvalidInput, match="shop"):
        net.wallet("shop").spend_twice(payment)


def test_a_confirmed_payment_needs_the_reorg_that_the_hint_names(net):
    eve = net.wallet("eve")
    payment = eve.pay(50_000, "shop")
    net.mine(2)
    with pytest.raises(InvalidInput) as error:
        eve.spend_twice(payment)
    assert "net.reorg(2, drop=[payment])" in error.value.hint
    net.reorg(2, drop=[payment])
    eve.spend_twice(payment)
    net.mine()
    assert net.tx_status(payment).state == "lost"


def test_taking_back_a_transfer_burns_no_token(net):
    eve = net.wallet("eve")
    silver = eve.issue(1_000, "SILVER").token
    net.mine()
    eve.spend_twice(eve.transfer(silver, 400, "shop"))
    net.mine()
    assert eve.balance().units(silver) == 1_000
