"""Whatever tokens went through since operators last signed for them, an app takes them."""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial
from types import SimpleNamespace
from typing import Any

import pytest

import grail
from grail import U64, PooledApp, Token, action
from grail.client.chain import founding
from grail.payments import signing
from grail.protocol.requests import full_history
from grail.protocol.requests.configuration import Configuration

pytestmark = pytest.mark.devnet

MOST = 4
"""Transactions that a request may rest on here: so few, to be quick."""

HANDS = 2 * MOST + 1


class Till(PooledApp):
    """Changes money."""

    coin: Token
    note: Token

    def start(self, tx, stock: U64):
        tx.pay_in(self.coin, stock)

    @action
    def change(self, tx, notes: U64):
        """Give ten coins for a note."""
        tx.pay_in(self.note, notes)
        tx.pay_out(self.coin, notes * 10)


@pytest.fixture(scope="module")
def made() -> Iterator[SimpleNamespace]:
    """A till whose coins went through many hands before they came into it."""
    few = partial(Configuration, max_ancestors=MOST)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(founding, "Configuration", few)
        with grail.local(proofs=False, max_unconfirmed=MOST) as net:
            alice, bob = net.wallet("alice"), net.wallet("bob")
            coin, _ = alice.issue(1_000, "COIN").token, bob.issue(1_000, "NOTE")
            for _ in range(HANDS):
                net.mine()
                alice.transfer(coin, 1, to=alice)
            net.mine()
            till = alice.deploy(Till, coin=coin, note="NOTE", stock=500, name="TILL")
            net.mine()
            yield SimpleNamespace(net=net, alice=alice, bob=bob, till=till)


@pytest.fixture
def w(made: SimpleNamespace) -> Iterator[SimpleNamespace]:
    with made.net.undo():
        yield made


def test_coins_of_many_hands_can_be_used(w: SimpleNamespace) -> None:
    assert w.bob.use(w.till.change, 5).gets == {"COIN": 50, "NOTE": -5}


def test_operators_that_forgot_are_told_again(
    w: SimpleNamespace, monkeypatch: pytest.MonkeyPatch
) -> None:
    """All were started anew between what they were shown and what they are asked for."""
    forgot: list[int] = []
    show = signing.show

    async def shown(*given: Any) -> None:
        await show(*given)
        known = [
            operator.line.enclave.trusted_state().verdicts for operator in w.net.network.operators
        ]
        if not forgot and min(map(len, known)) > HANDS:
            forgot.extend(map(len, known))
            for verdicts in known:
                verdicts.clear()

    monkeypatch.setattr(signing, "show", shown)
    assert w.bob.use(w.till.change, 5).gets["COIN"] == 50
    assert forgot


def test_coins_that_many_apps_had_can_be_used(
    w: SimpleNamespace, monkeypatch: pytest.MonkeyPatch
) -> None:
    """More apps in a row than bundles have room in a request: three here."""
    monkeypatch.setattr(full_history, "MAX_BUNDLES", 3)
    for rate in range(3):
        more = type(f"Till{rate}", (Till,), {"__doc__": f"Till {rate}.", "__module__": __name__})
        last = w.alice.deploy(more, coin="COIN", note="NOTE", stock=10, name=f"TILL{rate}")
        w.net.mine()
    assert w.bob.use(last.change, 1).gets["COIN"] == 10
