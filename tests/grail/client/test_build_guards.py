"""A call meets the same guards as `use` and as a block, on a chain and in a simulation."""

import pytest
from generators.grouped_apps import open_rival

import grail
from grail import SATS, U64, Map, Owner, action
from grail.errors import LimitMissed


class Desk(grail.PooledApp):
    price: U64 = 1_000
    credits: Map[Owner, U64] = Map(capacity=3)
    debts: Map[Owner, U64] = Map(capacity=3)

    @action
    def move(self, _tx, price: U64):
        self.price = price

    @action
    def buy(self, tx):
        tx.pay_in(SATS, 50_000)
        self.credits[tx.sender] += self.price

    @action
    def borrow(self, tx):
        tx.mint(5)
        self.debts[tx.sender] += 5 * self.price


@pytest.fixture(scope="module")
def deployed():
    with grail.local(1, 1, proofs=False) as net:
        desk = net.wallet("alice").deploy(Desk)
        net.mine()
        yield net, desk


@pytest.fixture
def chain(deployed):
    with deployed[0].undo():
        yield deployed


@pytest.fixture(params=["chain", "simulation"])
def anywhere(request):
    if request.param == "chain":
        return request.getfixturevalue("chain")
    sim = grail.simulate()
    return sim, sim.wallet("alice").deploy(Desk)


@pytest.mark.parametrize(("name", "price"), [("buy", 500), ("borrow", 2_000)])
def test_a_block_is_rejected_if_a_race_halves_a_credit_or_doubles_a_debt(anywhere, name, price):
    net, desk = anywhere
    block = net.wallet("alice").together()
    block.use(desk.action(name)())
    net.wallet("bob").use(desk.move(price))
    net.mine()

    with pytest.raises(LimitMissed):
        block.send()
    assert not desk.state.credits
    assert not desk.state.debts


@pytest.mark.parametrize("kind", ["use", "block", "step"])
def test_only_a_preview_accepts_a_price_that_was_just_moved(chain, kind):
    net, desk = chain
    alice = net.wallet("alice")
    rival, handle = open_rival(net, desk, Desk)
    rival.use(handle.move(500))

    def buy(*, previews):
        is_call_previewed = previews and kind != "block"
        call = desk.preview(alice, desk.buy()) if is_call_previewed else desk.buy()
        if kind == "use":
            alice.use(call)
            return
        with alice.together() as block:
            block.use(call)
            if previews and kind == "block":
                block.preview()

    with pytest.raises(LimitMissed):
        buy(previews=False)
    buy(previews=True)
    assert desk.state.credits[alice] == 500
