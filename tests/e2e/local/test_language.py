"""Arithmetic, questions and arguments of an app, as its user sees them on a network."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import pytest

import grail
from grail import SATS, U64, Guarded, Owner, PooledApp, Seal, Secret, action, mul_div
from grail.errors import InvalidInput, Unsatisfied
from grail.zk.gadgets.wide import DIVISION_BY_ZERO

pytestmark = pytest.mark.devnet

SECRET = Secret(0x1122334455667789)


def curve(xs):
    """The invariant D of Curve's StableSwap, with an amplification of 100."""
    n, total = len(xs), sum(xs)
    d = total
    for _ in range(2):
        p = d
        for x in xs:
            p = p * d // (n * x)
        d = (100 * n * total + p * n) * d // ((100 * n - 1) * d + (n + 1) * p)
    return d


class Sums(PooledApp):
    leader: Owner
    seal: Seal
    last: U64 = 0

    class Locker(Guarded):
        owner: Owner

    def invariant(self, x: U64, y: U64):
        return curve([x, y])

    def short(self, n: U64, a: U64):
        return n // (a * a * a)

    def scaled(self, n: U64, by: U64):
        return mul_div(n, 10**18, by)

    @staticmethod
    def quote(amount: U64, a: U64, b: U64):
        return amount * b // a

    @action
    def lock(self, tx, amount: U64):
        tx.open(self.Locker(owner=tx.sender), {SATS: self.quote(amount, 100, 97)})
        self.last = amount * 97 // 100

    @action
    def sit(self, tx):
        self.last = [self.leader].index(tx.sender) + 7

    @action
    def show(self, tx, secret: Secret):
        tx.require(secret.opens(self.seal), "another number")
        self.last = secret.number % 2


@pytest.fixture(scope="module")
def net() -> Iterator[Any]:
    with grail.local(1, 1, proofs=False) as net:
        yield net


@pytest.fixture(scope="module")
def app(net) -> Any:
    app = net.wallet("alice").deploy(Sums, leader=net.wallet("alice"), seal=SECRET)
    net.mine()
    return app


def test_a_division_has_pythons_result_however_wide_its_divisor_may_be(app) -> None:
    assert app.short(10**18, 1) == 10**18
    for xs in ([5 * 10**18, 5 * 10**18], [10**12, 10**9], [2**64 - 1, 10**18]):
        assert app.invariant(*xs) == curve(xs)


def test_a_refused_division_says_why(app) -> None:
    with pytest.raises(Unsatisfied, match="64 bits"):
        app.scaled(1_000, 7)
    with pytest.raises(Unsatisfied, match=f"{DIVISION_BY_ZERO} \\("):
        app.scaled(1, 0)


def test_a_static_method_is_a_question(app) -> None:
    assert app.quote(150, 100, 97) == 145


def test_a_new_coin_holds_the_quotient_that_a_field_gets(net, app) -> None:
    net.wallet("alice").use(app.lock, 150)
    [locker] = app.positions
    assert (app.state.last, *locker.holds.values()) == (145, 145)


def test_index_finds_a_member_and_refuses_a_stranger(net, app) -> None:
    net.wallet("alice").use(app.sit)
    assert app.state.last == 7
    with pytest.raises(Unsatisfied):
        net.wallet("bob").use(app.sit)


def test_an_argument_is_not_in_the_transaction(net, app) -> None:
    receipt = net.wallet("alice").use(app.show, SECRET)
    raw = net.raw(receipt).tx.serialize()
    assert app.state.last == 1
    assert not any(SECRET.number.to_bytes(8, order) in raw for order in ("big", "little"))


def test_a_method_cannot_read_another_app(net, app) -> None:
    class Reads(PooledApp):
        @action
        def copy(self, tx):
            tx.mint(app.state.last + 1)

    with pytest.raises(InvalidInput, match=r"test_language.py:\d+: .*`app`"):
        net.wallet("alice").deploy(Reads)
