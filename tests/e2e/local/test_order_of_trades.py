"""Each claim of docs/explanation/order-of-trades.md."""

from contextlib import nullcontext

import pytest

import grail
from grail.bitcoin.tx import Tx, TxIn
from grail.errors import LimitMissed, NodeError, Refused, Unavailable
from grail.node.node import NodeSync
from grail.payments import steps
from grail.quorum.pool_queue import Turn
from grail.types import TxOut

RESERVE = 10**10


def deploy_pool(net):
    """Return a pool of A and B with a fee of 0.3 %. Bob and Mallory each hold A."""
    alice = net.wallet("alice")
    a, b = alice.issue(2 * RESERVE, "A").token, alice.issue(RESERVE, "B").token
    for name in ("bob", "mallory"):
        alice.transfer(a, RESERVE // 4, to=net.wallet(name))
    pool = alice.deploy(grail.Pool(asset_a=a, asset_b=b, fee=30), a=RESERVE, b=RESERVE, name="AB")
    net.mine()
    return pool


@pytest.fixture
def pool(net):
    return deploy_pool(net)


@pytest.fixture
def bob(net, pool):  # noqa: ARG001 - its deploy hands out the tokens
    return net.wallet("bob")


@pytest.fixture
def mallory(net, pool):  # noqa: ARG001 - its deploy hands out the tokens
    return net.wallet("mallory")


@pytest.fixture
def node(net):
    return NodeSync(net.session.node, net.portal)


@pytest.fixture
def front_run(net, mallory, monkeypatch):
    """Mallory ignores the queue, and sells A as soon as the next signing request is ready."""
    sign = steps.sign_transaction

    def arm(units):
        async def sign_second(*args):
            monkeypatch.setattr(steps, "sign_transaction", sign)
            monkeypatch.setattr(net.session, "turn", lambda _: nullcontext(Turn()))
            await mallory.inner.swap("AB", "A", units)
            return await sign(*args)

        monkeypatch.setattr(steps, "sign_transaction", sign_second)

    return arm


def mine_block(net, node, transactions):
    node.call("generateblock", f"raw({net.session.load_faucet().script.hex()})", transactions)


def test_a_miner_can_leave_out_later_swaps_but_cannot_reorder_them(net, node, bob, mallory):
    swaps = [wallet.swap("AB", "A", 10**6) for wallet in (bob, mallory)]
    first, second = (node.getrawtransaction(swap.txid).hex() for swap in swaps)
    for block in ([second, first], [second]):
        with pytest.raises(NodeError):
            mine_block(net, node, block)
    mine_block(net, node, [first])
    assert [node.transaction_status(swap.txid).confirmations for swap in swaps] == [1, 0]


def test_a_higher_fee_does_not_get_in_front_of_a_signed_swap(net, bob, mallory, monkeypatch):
    requests = []

    async def withhold(_session, job, _step):
        requests.append(job.request)
        raise Unavailable("withheld")

    with monkeypatch.context() as patch:
        patch.setattr(steps, "sign_transaction", withhold)
        with pytest.raises(Unavailable):
            mallory.swap("AB", "A", 10**7, fee_rate=50, fee_limit=10**6)
    signed = bob.swap("AB", "A", 10**6)
    with pytest.raises(Refused) as caught:
        net.portal.call(net.session.sign, requests[0])
    assert (caught.value.rule, caught.value.got) == ("OutpointTaken", str(signed.txid))


def test_a_swap_that_is_not_signed_yet_can_be_pushed_to_its_limit(pool, bob, front_run):
    quoted = pool.quote("A", 10**8).amount_out
    front_run(RESERVE * 24 // 10_000)
    received = bob.swap("AB", "A", 10**8).amount_out
    assert 0.995 < received / quoted < 0.996


@pytest.mark.parametrize(("limit", "units"), [({}, RESERVE // 300), ({"slippage": 0}, 10**4)])
def test_a_swap_that_is_pushed_past_its_limit_pays_nothing(net, bob, front_run, limit, units):
    before = bob.balance()
    front_run(units)
    with pytest.raises(LimitMissed):
        bob.swap("AB", "A", 10**8, **limit)
    net.mine()
    assert bob.balance().as_dict() == before.as_dict()


def test_an_order_can_be_pushed_to_its_limit_before_its_fill():
    sim = grail.simulate()
    pool = deploy_pool(sim)
    desk = grail.OrderDesk.deploy(sim, sim.wallet("alice"), pool)
    bob = sim.wallet("bob")
    quoted = pool.quote("A", 10**8).amount_out
    bob.place(desk.sell("A", 10**8))
    sim.wallet("mallory").swap("AB", "A", RESERVE * 24 // 10_000)
    desk.serve(sim.wallet("dora").keep())
    sim.mine()
    assert 0.995 < bob.balance().units("B") / quoted < 0.996


@pytest.mark.parametrize(("victim", "is_profitable"), [(0.001, False), (0.02, True)])
def test_the_fee_deters_only_a_sandwich_of_a_small_swap(victim, is_profitable):
    sim = grail.simulate()
    deploy_pool(sim)
    mallory = sim.wallet("mallory")
    bought = mallory.swap("AB", "A", RESERVE * 24 // 10_000)
    sim.wallet("bob").swap("AB", "A", round(victim * RESERVE))
    sold = mallory.swap("AB", "B", bought.amount_out)
    assert (sold.amount_out > bought.amount_in) == is_profitable


def test_an_unconfirmed_swap_fails_with_the_swap_before_it(net, node, bob, mallory):
    earlier = Tx.parse(node.getrawtransaction(mallory.swap("AB", "A", 10**6).txid))
    later = bob.swap("AB", "A", 10**6)
    spent = {
        each.outpoint: Tx.parse(node.getrawtransaction(each.outpoint.txid)).outputs[
            each.outpoint.vout
        ]
        for each in earlier.inputs
    }
    outpoint, coin = next(item for item in spent.items() if item[1].script == mallory.script)
    conflict = Tx(2, (TxIn(outpoint),), (TxOut(coin.sats - 200, mallory.script),), 0)
    mine_block(net, node, [mallory.inner.account.sign(conflict, [coin], 0).serialize().hex()])
    assert net.tx_status(later).state == "lost"
    assert bob.balance().units("B") == 0
