"""A call that loses to quick blocks leaves its wallet usable, and never pays later."""

from contextlib import contextmanager
from unittest import mock

import pytest

import grail
from grail import U64, PooledApp, Token, action
from grail.errors import InsufficientFunds, QuorumNotReached, Refused
from grail.payments import steps


class Stamp(PooledApp):
    token: Token
    last: U64 = 0

    @action
    def put(self, tx, amount: U64):
        tx.pay_in(self.token, amount)
        self.last = tx.height


@pytest.fixture(scope="module")
def network():
    with grail.local(1, 1, proofs=False) as net:
        bob = net.wallet("bob")
        token = bob.issue(1_000, "TOK").token
        net.mine()
        bob.deploy(Stamp(token=token), name="STAMP")
        net.mine()
        yield net


@pytest.fixture
def net(network):
    with network.undo():
        yield network


@contextmanager
def blocks_before_each_signature():
    sign_transaction = steps.sign_transaction

    async def mine_and_sign(session, *arguments):
        await session.mine(3)
        return await sign_transaction(session, *arguments)

    with mock.patch.object(steps, "sign_transaction", mine_and_sign):
        yield


def lose_to_blocks(net, amount):
    """Return the attempts of a call that was too slow each time."""
    with blocks_before_each_signature(), pytest.raises(Refused) as error:
        net.wallet("bob").use(net.app("STAMP").put(amount))
    assert error.value.rule == "StaleTip"
    return [job for _, job in net.session.outbox.pending.iter_records()]


@pytest.mark.parametrize("has_another_coin", [False, True])
def test_S18_the_next_call_works_and_conflicts_with_each_stale_attempt(net, has_another_coin):
    bob = net.wallet("bob")
    attempts = lose_to_blocks(net, 100)
    if has_another_coin:
        net.faucet(bob, 500_000_000)
    receipt = bob.use(net.app("STAMP").put(7))
    inputs = {txin.outpoint for txin in net.raw(receipt).tx.inputs}
    assert len(attempts) > 1
    assert all(job.coins & inputs for job in attempts)
    assert not bob.retry()
    net.mine()
    assert bob.balance().units("TOK") == 993


def test_S18_a_repeat_after_another_call_pays_once(net):
    bob = net.wallet("bob")
    lose_to_blocks(net, 100)
    bob.pay(5_000, bob)
    net.mine()
    bob.use(net.app("STAMP").put(100))
    assert not bob.retry()
    assert bob.balance().units("TOK") == 900


def test_an_interrupted_call_keeps_its_coins_and_is_listed_once(net):
    bob = net.wallet("bob")
    lose_to_blocks(net, 100)
    outage = QuorumNotReached("QuorumNotReached", "no answer", replies={})
    sign = net.session.sign

    async def fail_unless_stale(request, name):
        outbox = net.session.outbox
        if all(outbox.pending.is_stale(txid) for txid in outbox.pending):
            return await sign(request, name)
        raise outage

    for _ in range(2):
        with (
            mock.patch.object(net.session, "sign", fail_unless_stale),
            pytest.raises(QuorumNotReached),
        ):
            bob.use(net.app("STAMP").put(100))
    with pytest.raises(InsufficientFunds) as error:
        bob.use(net.app("STAMP").put(7))
    assert error.value.hint.count("STAMP put") == 1
