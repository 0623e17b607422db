"""Nobody closes an app to others by a single call: whose coins may hang on what."""

from __future__ import annotations

import asyncio
import threading
from collections.abc import Iterator
from types import SimpleNamespace

import pytest

import grail
from grail import U64, Call, PooledApp, Token, action
from grail.errors import ChainFull, QuorumNotReached
from grail.payments import ancestor_fees, steps
from grail_host.chain.prechecks import Prechecks


class Jar(PooledApp):
    """Anybody puts something in."""

    coin: Token

    @action
    def put(self, tx: Call, amount: U64) -> None:
        """Put units in."""
        tx.pay_in(self.coin, amount)


@pytest.fixture(scope="module")
def world() -> Iterator[SimpleNamespace]:
    """Two jars, and two who have units for them."""
    with grail.local(proofs=False) as net:
        bob, mallory = net.wallet("bob"), net.wallet("mallory")
        usd = mallory.issue(1_000_000, "USD").token
        net.mine()
        mallory.transfer(usd, 1_000, bob)
        jars = [mallory.deploy(Jar, coin=usd, name=name) for name in ("MINE", "OURS")]
        net.mine()
        yield SimpleNamespace(net=net, bob=bob, mallory=mallory, mine=jars[0], ours=jars[1])


@pytest.fixture
def w(world: SimpleNamespace) -> Iterator[SimpleNamespace]:
    with world.net.undo():
        yield world


def test_G11_a_row_of_ones_own_calls_closes_no_app(
    w: SimpleNamespace, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Mallory's coin hangs on nine calls of a jar of hers; of others' it may bring eight."""
    for _ in range(8):
        w.mallory.use(w.mine.put, 1)
    with w.net.undo():
        w.mallory.use(w.ours.put, 1)
    w.mallory.use(w.mine.put, 1)
    with pytest.raises(
        ChainFull, match="your own coins bring 9 unconfirmed ancestors, in addition to the 0"
    ):
        w.mallory.use(w.ours.put, 1)
    monkeypatch.setattr(ancestor_fees, "own_ancestors", lambda *_: 0)
    with pytest.raises(QuorumNotReached, match="too many unconfirmed ancestors") as refused:
        w.mallory.use(w.ours.put, 1)  # with a client that does not care
    assert refused.value.rule == "ParentUnsafe"
    assert w.bob.use(w.ours.put, 1).signers >= 3


async def _unchecked(*_: object) -> None:
    """A client that does not care."""


def test_G11_the_last_places_are_for_whoever_brings_confirmed_coins_or_pays_for_all(
    w: SimpleNamespace, monkeypatch: pytest.MonkeyPatch
) -> None:
    policy = w.net.session.configuration
    w.mallory.use(w.mine.put, 1)
    for _ in range(policy.places(1)):
        w.bob.use(w.ours.put, 1)
    with pytest.raises(ChainFull, match="operators leave room for other users"):
        w.mallory.use(w.ours.put, 1)
    others = [w.bob.use(w.ours.put, 1) for _ in range(policy.places(1), policy.max_unconfirmed)]
    with pytest.raises(ChainFull, match="for whoever pays as much as all of them") as full:
        w.bob.use(w.ours.put, 1)
    limit = int(full.value.hint.partition("fee_limit=")[2].partition(",")[0])
    with monkeypatch.context() as careless:
        careless.setattr(steps, "_check_ancestor_limit", _unchecked)
        with pytest.raises(QuorumNotReached, match="FeeTooLow"):
            w.bob.use(w.ours.put, 1)
    assert w.bob.use(w.ours.put, 1, fee_limit=limit).fee > policy.max_unconfirmed * others[0].fee
    with pytest.raises(ChainFull, match=f"{policy.max_unconfirmed + 1} unconfirmed ancestors"):
        w.bob.use(w.ours.put, 1)
    with w.net.undo():  # who has used it can raise the fee of all before him, too
        raised = w.bob.raise_fee("OURS", 20)
        assert raised.fee > 20 * policy.max_unconfirmed * others[0].vsize - 2 * limit
    timer = threading.Timer(0.5, w.net.mine)
    timer.start()
    assert w.bob.use(w.ours.put, 1, patience=60).gets == {"USD": -1}
    timer.join()


def _join(w):
    with w.bob.together() as t:
        t.use(w.mine.put, 1)
        t.use(w.ours.put, 1)
    return t.receipt


@pytest.mark.parametrize("shared", [False, True], ids=["two chains", "with a common beginning"])
def test_S23_joined_chains_count_as_one_for_the_last_place(w, monkeypatch, shared) -> None:
    """The hosts take four for the limit here, because long chains take seconds."""
    pays = Prechecks._check_fee
    monkeypatch.setattr(
        Prechecks, "_check_fee", lambda it, *args: pays(Prechecks(it._node, 4), *args)
    )
    chain = [_join(w) if shared else w.bob.use(w.ours.put, 1), w.mallory.use(w.mine.put, 1)]
    chain.append(w.bob.use(w.ours.put, 1))
    with w.net.undo():
        _join(w)  # three ancestors, however many paths lead to them
    chain.append(w.mallory.use(w.mine.put, 1))
    with pytest.raises(QuorumNotReached) as refused:
        _join(w)
    assert refused.value.rule == "FeeTooLow"
    host = Prechecks(w.net.session.node, 4)
    due = asyncio.run(host._compute_chain_filling_fee([each.txid for each in chain[2:]]))
    assert due == sum(each.fee for each in chain)


def test_G11_the_chain_of_ones_own_app_closes_no_other_app(w, monkeypatch) -> None:
    monkeypatch.setattr(
        steps, "check_joint_capacity", lambda *_: None
    )  # a client that does not care
    for _ in range(w.net.session.configuration.places(1)):
        w.mallory.use(w.mine.put, 1)
    with w.net.undo():
        _join(w)
        _join(w)  # the chains are one now, and this lengthens it as any use does
    w.mallory.use(w.mine.put, 1)
    with pytest.raises(QuorumNotReached) as refused:
        _join(w)
    assert refused.value.rule == "ParentUnsafe"
