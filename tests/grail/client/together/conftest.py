"""One market for all tests of this folder. Each test finds it as it was begun."""

from __future__ import annotations

from contextlib import nullcontext

import pytest
from scenarios.markets import Market

import grail
from grail.payments import steps
from grail.quorum.pool_queue import Turn


@pytest.fixture(scope="package")
def begun():
    with grail.local(operators=1, quorum=1, proofs=False) as net:
        yield Market.begun(net), net.snapshot()


@pytest.fixture
def market(begun):
    market, ready = begun
    market.net.revert(ready)
    return market


@pytest.fixture
def net(market):
    return market.net


@pytest.fixture
def alice(net):
    return net.wallet("alice")


@pytest.fixture
def bob(net):
    return net.wallet("bob")


@pytest.fixture
def zoe(net):
    return net.wallet("zoe")


@pytest.fixture
def overtake(net, alice, monkeypatch):
    """Lets alice swap at AB, without a turn, while the next transaction is being proved."""
    prove = steps.prove_transaction
    monkeypatch.setattr(net.session, "turns", lambda *_: nullcontext([Turn()]))
    monkeypatch.setattr(net.session, "turn", lambda _: nullcontext(Turn()))

    def arm(units):
        async def late(*given, **named):
            monkeypatch.setattr(steps, "prove_transaction", prove)
            await alice.inner.swap("AB", "A", units)
            return await prove(*given, **named)

        monkeypatch.setattr(steps, "prove_transaction", late)

    return arm
