"""Apps for the tests of prints, refusals and traces, and the networks on which those run."""

# ruff: noqa: ARG002, T100, RUF012 -- every action takes `tx`, and prints are the subject

from types import SimpleNamespace

import pytest

import grail
from grail import SATS, U64, Escrow, Guarded, Map, Owner, PooledApp, Seal, Secret, Token, action

NETWORKS = {
    "local": lambda: grail.local(1, 1, proofs=False, automine=True),
    "simulation": grail.simulate,
}

SECRET = 987_654_321


class Shop(PooledApp):
    coin: Token
    sold: U64 = 0
    points: Map[Owner, U64] = Map(capacity=7)

    class Voucher(Guarded):
        worth: U64

    class Order(Escrow):
        least: U64

    @action
    def buy(self, tx, amount: U64, most: U64):
        price = amount * 10 // 3
        print(f"{tx.sender} buys {amount:,} at {price / amount:.2f}", price > 5, self.coin)
        if amount == 77:
            breakpoint()
        tx.pay_in(self.coin, price)
        self._check(tx, price, most)
        self.points[tx.sender] += amount
        self.sold += 1
        tx.emit("Bought", who=tx.sender, amount=amount)
        return price

    def _check(self, tx, cost, limit):
        tx.require(cost <= limit, "too dear")

    @action
    def give(self, tx, to: Owner, amount: U64):
        tx.pay_out(self.coin, amount + self.points[to], to=to)
        tx.open(self.Voucher(worth=amount))

    @action
    def redeem(self, tx, voucher: Voucher, order: Order):
        tx.require(voucher.worth >= order.least, "worth too little")
        tx.leave(self.coin, 0, order)
        tx.close(voucher)

    def double(self, amount: U64):
        print("asked", amount)
        return amount * 2


class Rules(PooledApp):
    total: U64 = 5

    @action
    def both(self, tx, a: U64, b: U64):
        tx.require((a > 100) & (b < 7), "out of range")

    @action
    def lazy(self, tx, a: U64, b: U64):
        tx.require(a > 100 and b < 7, "out of range")

    @action
    def either(self, tx, a: U64, b: U64):
        fee = a * 3
        tx.require(a > 100 or b + self.total < 7, f"neither, with {fee}")

    @action
    def grow(self, tx, a: U64, b: U64):
        self.total = (a * a * a * a * b + a * b) % 1_000

    @action
    def shrink(self, tx, a: U64):
        self.total -= a

    @action
    def pay(self, tx, a: U64, b: U64):
        tx.pay_in(SATS, a * b)
        self.total += 1


class Safe(PooledApp):
    seal: Seal
    tries: U64 = 0
    marks: list[U64] = [0, 0]
    members: grail.Set[grail.Hash] = grail.Set(capacity=7)

    @action
    def open(self, tx, secret: Secret, limit: U64):
        tx.require(secret.opens(self.seal), "wrong number")
        fee = limit * 3
        notes = [0]
        alias = notes
        alias[0] = more = secret.number + 1
        self.marks[0] = more
        self._below(tx, notes[0] + 1, limit + fee)
        self.marks[0] = 0
        assert secret.number + 3 < limit
        self.tries += 1
        return more

    @action
    def swap(self, tx, secret: Secret, out: U64):
        tx.require(secret.opens(self.seal), "wrong number")
        tx.pay_in(SATS, secret.number)
        tx.pay_out(SATS, out)

    def _below(self, tx, number, bound):
        tx.require(number < bound, f"{number} is too large")

    @action
    def enter(self, tx, note: grail.Note, limit: U64):
        key = grail.hash(note)
        tx.require(~self.members.has(key) & (limit > 5), "too low")
        self.tries += 1


@pytest.fixture(scope="session", params=NETWORKS)
def _town(request):
    with NETWORKS[request.param]() as net:
        alice, bob = net.wallet("alice"), net.wallet("bob")
        gold, secret = alice.issue(10**6, "GOLD").token, Secret(SECRET)
        apps = {
            "shop": alice.deploy(Shop(coin=gold), name="SHOP"),
            "rules": alice.deploy(Rules, name="RULES"),
            "safe": alice.deploy(Safe(seal=secret), name="SAFE"),
        }
        yield SimpleNamespace(net=net, alice=alice, bob=bob, secret=secret, **apps)


@pytest.fixture
def town(_town):
    with _town.net.undo():
        yield _town


def refusal(wallet, call):
    with pytest.raises(grail.errors.Unsatisfied) as caught:
        wallet.use(call)
    return caught.value


def on_a_chain(town):
    if not isinstance(town.net, grail.Connection):
        pytest.skip("a simulation always has the class")
