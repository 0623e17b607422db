"""Cards on a chain show the newest block. They never wait long, raise or send a transaction."""

from threading import Event, Thread
from types import SimpleNamespace

import anyio
import pytest
from scenarios.card_apps import deploy_exchange, read_card, read_chart

import grail
from grail.client.chain import app_card, display_reading
from grail.errors import Unavailable


@pytest.fixture(scope="module")
def market():
    with grail.local(4, 3, proofs=False, automine=True) as net:
        alice, pool = deploy_exchange(net)
        for _ in range(4):
            alice.use(pool.sell("USD", "1_500 USD"))
        yield net


@pytest.fixture
def net(market, monkeypatch):
    """A second connection. A busy machine must not cause a timeout."""
    monkeypatch.setattr(display_reading, "TIMEOUT", 60)
    monkeypatch.setattr("grail.client.results.app_card.CHART_CPU_SECONDS", 60)
    with market.connect() as connection:
        yield connection


@pytest.fixture
def results(net):
    return net, net.wallet("alice"), net.app("EX")


def test_each_display_shows_blocks_that_another_program_has_mined(market, net, results):
    for result in results:
        height = market.mine()
        assert f"block {height}" in read_card(result).lower()
    assert str(market.mine()) in repr(net)


def test_an_exchange_prices_evenly_spaced_calls(net, monkeypatch):
    monkeypatch.setattr(app_card, "CHART_PRICES", 3)
    assert read_chart(net.app("EX")) == ("USD per GOLD: from 60,000 to 61,204", 3)


def test_a_silent_node_is_waited_for_once(net, results, monkeypatch):
    height = net.height
    requests = []

    async def stay_silent():
        requests.append(1)
        await anyio.sleep_forever()

    with monkeypatch.context() as patch:
        patch.setattr(net.session.ledger, "node", SimpleNamespace(getbestblockhash=stay_silent))
        patch.setattr(display_reading, "TIMEOUT", 0.2)
        patch.setattr(display_reading, "RETRY_DELAY", 600)
        texts = [*map(read_card, results), repr(results[1])]
    assert len(requests) == 1
    for text, known in zip(texts, ["EX", "4,394,000.00", "61,204", "4,394,000.00"], strict=True):
        assert "did not answer" in text
        assert f"at block {height}" in " ".join(text.split())
        assert known in text
    monkeypatch.setattr(display_reading, "RETRY_DELAY", 0)
    assert "did not answer" not in read_card(results[1])


def test_a_display_does_not_wait_for_an_interrupted_call(net):
    started = Event()
    may_end = Event()
    ended = Event()

    def prove():
        started.set()
        may_end.wait(20)
        ended.set()

    async def run_interrupted_proof():
        [call] = net.portal._loop._calls
        call._stopped = True  # as after Ctrl-C
        await anyio.to_thread.run_sync(prove)

    caller = Thread(target=net.portal.call, args=[run_interrupted_proof])
    caller.start()
    assert started.wait(20)
    read_card(net)
    assert not ended.is_set()
    may_end.set()
    caller.join()


def test_a_nodes_error_is_named(net, results, monkeypatch):
    async def refuse():
        raise Unavailable("<connection refused>")

    monkeypatch.setattr(net.session.ledger, "node", SimpleNamespace(getbestblockhash=refuse))
    assert all("<connection refused>" in read_card(result) for result in results)


def test_a_closed_connection_shows_its_last_state(net, results):
    net.close()
    for result, known in zip(results, ["EX", "4,394,000.00", "61,204"], strict=True):
        assert "closed" in read_card(result)
        assert known in read_card(result)


def test_a_display_rebroadcasts_nothing(net, results, monkeypatch):
    calls = []

    async def rebroadcast(*_):
        calls.append(1)

    monkeypatch.setattr(net.session.outbox, "rebroadcast", rebroadcast)
    for result in results:
        read_card(result)
        repr(result)
    assert not calls
    results[1].balance()
    assert calls


def test_a_network_names_a_silent_operator(net, monkeypatch):
    assert "4 of 4 online, 3 required" in read_card(net)
    monkeypatch.setattr(display_reading, "TIMEOUT", 1)
    net.network.pause("operator-03")
    try:
        text = read_card(net)
    finally:
        net.network.resume("operator-03")
    assert "3 of 4 online" in text
    assert "operator-03" in text
    assert "Apps (1) EX" in text
    assert "Tokens (3) zkBTC, GOLD, USD" in text


def test_a_fork_names_its_network(market):
    fork = grail.simulate(fork=market)
    alice = fork.wallet("alice")
    pool = fork.app("EX")
    assert all("fork of local" in read_card(result) for result in (fork, alice, pool))
    assert "61,204.18 USD" in read_card(pool)


def test_a_display_of_metrics_does_not_contact_the_node(net, monkeypatch):
    metrics = net.app("EX").metrics()
    with monkeypatch.context() as patch:
        patch.setattr(net.session.ledger, "node", None)
        assert "EX" in read_card(metrics)
