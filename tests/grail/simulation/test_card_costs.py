"""A display does no more work for an app with many map entries or coins."""

import pytest
from harness.call_counts import count_calls
from scenarios.card_apps import read_card

import grail
from grail import U64, Call, Map, PooledApp, Set, Token, action
from grail.client.metrics import handles
from grail.client.metrics.evaluator import Evaluator


class Registry(PooledApp):
    seen: Set[U64] = Set()
    tokens: Map[U64, Token] = Map()
    removable: Map[U64, U64] = Map(removes=True)

    @action
    def add(self, tx: Call, key: U64, token: Token):  # noqa: ARG002
        self.seen.add(key)
        self.tokens[key] = token
        self.removable[key] = 1

    @action
    def remove(self, tx: Call, key: U64):  # noqa: ARG002
        self.seen.discard(key)
        del self.removable[key]


class Proposals(PooledApp):
    count: U64 = 0

    class Proposal(grail.Guarded):
        votes: U64

    @action
    def propose(self, tx: Call, votes: U64):
        tx.open(self.Proposal(votes=votes))
        self.count += 1

    @grail.metric
    def total(self) -> int:
        return self.count

    @grail.metric(minimum=5)
    def support(self, proposal: Proposal) -> int:
        return proposal.votes

    @grail.metric
    def doubled(self, proposal: Proposal) -> int:
        return 2 * proposal.votes


@pytest.fixture
def alice():
    return grail.simulate().wallet("alice")


def count_display_calls(get_result):
    """Count the function calls of a display whose modules and styles are loaded."""
    read_card(get_result())
    result = get_result()
    with count_calls() as calls:
        repr(result)
        read_card(result)
    return calls.total()


def test_displays_do_not_read_each_entry_of_a_map(alice):
    alice.issue("1 USD", "USD", decimals=2)
    gold = alice.issue(1, "GOLD").token
    app = alice.deploy(Registry())
    displays = [lambda: app, lambda: app.state.tokens, lambda: app.state.removable]
    counts = []
    for start in 0, 300:
        for key in range(start, start + 300):
            alice.use(app.add(key, gold))
        counts.append([*map(count_display_calls, displays)])
    assert counts[1] == pytest.approx(counts[0], abs=150)


def test_an_earlier_view_of_a_set_keeps_its_length(alice):
    gold = alice.issue(1, "GOLD").token
    app = alice.deploy(Registry())
    views = []
    for call in app.add(1, gold), app.add(2, gold), app.remove(1), app.add(1, gold):
        alice.use(call)
        views.append(app.state.seen)
    assert [*map(len, views)] == [1, 2, 1, 2]


def test_a_card_with_metrics_does_not_read_each_coin(alice, monkeypatch):
    monkeypatch.setattr(handles, "MAX_CARD_COINS", 10)
    app = alice.deploy(Proposals())
    counts = []
    for _ in range(2):
        for votes in range(200):
            alice.use(app.propose(votes))
        counts.append(count_display_calls(lambda: app))
    assert counts[1] == pytest.approx(counts[0], abs=100)
    assert "Positions (400)" in read_card(app)


def test_omitted_positions_run_only_the_metric_that_sorts_them(alice, monkeypatch):
    app = alice.deploy(Proposals())
    for votes in reversed(range(30)):
        alice.use(app.propose(votes))
    names = []
    compute = Evaluator.compute

    def record(evaluator, spec, *args, **kwargs):
        names.append(spec.name)
        return compute(evaluator, spec, *args, **kwargs)

    monkeypatch.setattr(Evaluator, "compute", record)
    positions = app.metrics().positions
    for text in repr(positions), read_card(positions):
        assert text.index("Proposal 30") < text.index("22 more rows")
    assert names.count("doubled") == 8
    assert str(positions).count("Proposal ") == 30
