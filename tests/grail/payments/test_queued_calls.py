"""What a wallet does before its turn, and after others have traded first."""

import sys

import pytest

import grail
from grail.contract.circuits.compiler import CompiledCircuit
from grail.errors import InvalidInput, LimitMissed
from grail.payments import send
from grail.web.hints import rewrite_hint_for_api


def open_pool(net):
    alice, bob = net.wallet("alice"), net.wallet("bob")
    first, second = (alice.issue(10**7, name).token for name in "AB")
    alice.transfer(first, 10**6, bob)
    net.mine()
    alice.create_pool(first, 10**6, second, 10**6, name="POOL")
    net.mine()
    return net


@pytest.fixture(scope="module")
def chain():
    with grail.local(1) as net:
        yield open_pool(net)


@pytest.fixture
def net(chain):
    with chain.undo():
        yield chain


@pytest.mark.parametrize("size", [{"amount": 1_000, "min_out": 900}, {"buy": 1_000}])
def test_the_proving_key_is_ready_before_the_wallet_queues(net, monkeypatch, size):
    queue = send._queue_and_send
    load = CompiledCircuit.prover.fget
    events = []
    monkeypatch.setattr(CompiledCircuit, "is_loaded", False)
    monkeypatch.setattr(
        CompiledCircuit, "prover", property(lambda c: events.append(c.vk) or load(c))
    )
    monkeypatch.setattr(send, "_queue_and_send", lambda *a: events.append("queue") or queue(*a))
    net.wallet("bob").swap("POOL", "A", **size)
    proving_key = events[-1]
    assert events == [proving_key, "queue", proving_key]


@pytest.mark.parametrize("size", [{"amount": 1_000}, {"buy": 1_000}])
def test_the_hint_after_a_trade_of_others_can_be_followed(net, monkeypatch, size):
    queue = send._queue_and_send
    alice, bob = net.wallet("alice"), net.wallet("bob")

    async def let_alice_go_first(call, *arguments):
        if call.account.script == bob.script:
            await alice.inner.swap("POOL", "A", 10_000)
        return await queue(call, *arguments)

    monkeypatch.setattr(send, "_queue_and_send", let_alice_go_first)
    with pytest.raises(LimitMissed) as raised:
        bob.swap("POOL", "A", **size)
    assert "others traded first" in raised.value.hint
    assert "slippage=" in raised.value.hint
    assert "slippage" not in rewrite_hint_for_api(raised.value.hint)  # POST swap has no such field
    assert bob.swap("POOL", "A", **size, slippage=300).amount_out > 900


def test_a_simulated_swap_obeys_its_slippage():
    sim = open_pool(grail.simulate())
    bob = sim.wallet("bob")
    route = sim.route("A", "B", 1_000)
    sim.wallet("alice").swap("POOL", "A", 10_000)
    with pytest.raises(LimitMissed):
        bob.swap(route, slippage=100)
    for limits in ({"slippage": -1}, {"slippage": 300, "min_out": 900}):
        with pytest.raises(InvalidInput):
            bob.swap(route, **limits)
    assert bob.swap(route, slippage=300).amount_out < route.min_out


def test_a_terminal_shows_the_place_in_the_queue(net, monkeypatch, capsys):
    turns = net.session.turns

    def queue_behind_seven(apps, ready, on_place):
        on_place(7)
        return turns(apps, ready, on_place)

    bob = net.wallet("bob")
    monkeypatch.setattr(bob.inner, "shown", True)
    monkeypatch.setattr(sys.stderr, "isatty", lambda: True)
    monkeypatch.setattr(net.session, "turns", queue_behind_seven)
    bob.swap("POOL", "A", 1_000)
    assert "7 ahead" in capsys.readouterr().err
