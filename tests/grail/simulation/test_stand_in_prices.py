"""A simulation does not sign its standing prices, and nobody outside it gets a stand-in."""

import pickle
from unittest.mock import patch

import pytest
from sample_apps.pawnshop import Pawnshop, Quote, open_pawnshop

import grail
from grail import U64, Call, action
from grail.contract.execution.plain.app import PlainApp
from grail.contract.execution.plain.refusal import Refusal
from grail.crypto import babyjub
from grail.errors import Unsatisfied
from grail.simulation.engine.arguments import SimulatedReader


@pytest.fixture
def sim():
    sim = grail.simulate()
    open_pawnshop(sim)
    return sim


def read_stand_in(sim, app):
    feed = SimulatedReader(sim.world, app._deployed).prices
    return dict(feed.sign(app._deployed.outline.get_method("value"), ["price"])["price"])


def run_value(plain, sim, app, price):
    state = sim.world.find_app(app.contract)
    return plain.run("value", state.pool, [1, price], height=sim.height, scope=state.app.scope)


@pytest.mark.parametrize("reopen", [lambda sim: sim, lambda sim: pickle.loads(pickle.dumps(sim))])
def test_a_standing_price_is_neither_signed_nor_verified(sim, reopen):
    sim = reopen(sim)
    with (
        patch.object(babyjub.SigningKey, "sign", side_effect=AssertionError),
        patch.object(babyjub, "verify", side_effect=AssertionError),
    ):
        sim.wallet("alice").use(sim.app("SHOP").sell(1))
    assert sim.app("SHOP").state.last == 0
    assert sim.app("SHOP").value(1) == 2_000


@pytest.mark.parametrize("part", ["value", "at", "x", "rx", "s"])
def test_a_stand_in_covers_the_whole_price(sim, part):
    shop = sim.app("SHOP")
    price = read_stand_in(sim, shop)
    assert shop.value(1, price) == 2_000
    if part == "at":
        sim.mine()  # so that only the signature is wrong
    with pytest.raises(Unsatisfied):
        shop.value(1, price | {part: price[part] + 1})


def test_a_stand_in_is_rejected_by_another_app_and_outside_the_simulation(sim):
    shop = sim.app("SHOP")
    other = sim.wallet("alice").deploy(Pawnshop(gold="GOLD", usd="USD", oracle=sim.wallet("olga")))
    price = read_stand_in(sim, shop)
    with pytest.raises(Unsatisfied):
        other.value(1, price)
    with pytest.raises(Refusal):
        run_value(PlainApp(Pawnshop), sim, shop, price)


def test_a_price_that_a_user_holds_has_a_real_signature(sim):
    oracle = grail.Oracle()
    shop = sim.wallet("alice").deploy(Pawnshop(gold="GOLD", usd="USD", oracle=oracle))
    price = dict(oracle.sign(shop, "20 USD per GOLD"))
    assert run_value(PlainApp(Pawnshop), sim, shop, price).answer == shop.value(1, price) == 2_000


class Confused(Pawnshop):
    @action
    def sell(self, tx: Call, amount: U64, price: Quote):
        price.require_signed(self.gold_oracle, within=0)
        tx.pay_in(self.gold, amount)

    gold_oracle: grail.OracleKey


def test_a_stand_in_is_rejected_for_another_oracle(sim):
    alice, olga = sim.wallet("alice"), sim.wallet("olga")
    shop = alice.deploy(Confused(gold="GOLD", usd="USD", oracle=olga, gold_oracle=alice))
    olga.set_price(shop, "20 USD per GOLD")
    with pytest.raises(Unsatisfied):
        alice.use(shop.sell(1))
    alice.set_price(shop, "20 USD per GOLD")
    assert alice.use(shop.sell(1)).gets["GOLD"] == -1
