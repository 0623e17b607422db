"""`balance()[token]`, `mine_to`, and a payment from the pool into a coin, on both networks."""

import pytest

import grail
from grail import SATS, U64, Token, action
from grail.errors import InvalidInput, Unsatisfied


class Cover(grail.PooledApp):
    usd: Token

    class Policy(grail.Guarded):
        premium: U64

    def start(self, tx):
        tx.pay_in(self.usd, 100)

    @action
    def reserve(self, tx, amount: U64):
        tx.pay_out(self.usd, amount // 2, to=tx.open(self.Policy(premium=0)))


@pytest.fixture(scope="module", params=["simulation", "chain"])
def either(request):
    is_chain = request.param == "chain"
    with grail.local(1, 1, automine=True, proofs=False) if is_chain else grail.simulate() as net:
        yield net


def test_a_balance_is_indexed_by_token(either):
    alice = either.wallet("alice")
    gold, balance = alice.issue(7, "GOLD").token, alice.balance()
    assert balance[gold] == balance["GOLD"] == 7
    assert balance["sats"] == balance[SATS] == balance.sats
    with pytest.raises(InvalidInput):
        balance["GLOD"]


def test_mine_to_stops_at_the_height(either):
    goal = either.height + 3
    assert [either.mine_to(n) for n in (goal, goal, goal - 1)] == [goal] * 3 == [either.height] * 3


def test_the_pool_pays_into_a_coin(either):
    alice = either.wallet("alice")
    app = alice.deploy(Cover(usd=alice.issue(1_000, "USD").token))
    assert "USD" not in alice.use(app.reserve(61)).gets
    assert (app.state.holds, app.positions[0].holds) == ({"USD": 70}, {"USD": 30})
    with pytest.raises(Unsatisfied):
        alice.use(app.reserve(142))
