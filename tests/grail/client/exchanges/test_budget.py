"""What strangers' exchanges may cost a search, and which exchanges a route may take."""

from __future__ import annotations

import pytest
from scenarios.page_world import Served

import grail
from grail import U64, PooledApp, Set, Token, action
from grail.client.chain.exchanges import markets
from grail.client.exchanges import budget, paths
from grail.contract.compiled.execution_paths import ExecutionPath
from grail.contract.datatypes.maps.tree import Tree
from grail.errors import InvalidInput

MILLION = 10**6


class Curve(PooledApp):
    a: Token
    b: Token
    trades = grail.Trades("a", "b", "sell")

    def start(self, tx, units: U64):
        tx.pay_in(self.a, units)
        tx.pay_in(self.b, units)

    @action
    def sell(self, tx, token: Token, amount: U64):
        other = self.b if token == self.a else self.a
        tx.pay_out(other, amount * self.holds(other) // (self.holds(token) + amount))
        tx.pay_in(token, amount)


@pytest.fixture(scope="module")
def chain():
    with grail.local(1, 1, proofs=False, automine=True) as net:
        alice = net.wallet("alice")
        for name in "ABC":
            alice.issue(10**13, name)
        alice.create_pool("A", 10**9, "B", 10**9, name="AB")
        yield net


@pytest.fixture
def net(chain, monkeypatch):
    """A wallet lacks the class of a third party's exchange, so it quotes with the circuits."""
    monkeypatch.setattr(chain.session.known_apps, "record_exchange_class", lambda *_: None)
    with chain.undo():
        yield chain


@pytest.fixture(params=["chain", "simulation"])
def either(request):
    if request.param == "chain":
        return request.getfixturevalue("net")
    sim = grail.simulate()
    for name in "ABC":
        sim.wallet("alice").issue(10**13, name)
    sim.wallet("alice").deploy(grail.Pool(asset_a="A", asset_b="B", fee=30), a=10**9, b=10**9)
    return sim


def runs_of(app, monkeypatch):
    """Count the runs of an exchange's circuit, and return the work of one."""
    ways, runs, run = app.inner.description.methods["sell"].paths, [], ExecutionPath.run_once

    def counted(way, *given):
        found = run(way, *given)
        runs.extend([way] * (way.action.startswith("sell")))
        return found

    monkeypatch.setattr(ExecutionPath, "run_once", counted)
    return runs, 100_000 + max(sum(way.raw.sizes) for way in ways)


def limit(monkeypatch, each, all_):
    for module in (budget, paths):
        monkeypatch.setattr(module, "WORK_PER_EXCHANGE", each)
    monkeypatch.setattr(budget, "WORK_PER_SEARCH", all_)


def test_L12_a_strangers_exchange_runs_only_within_its_budget(net, monkeypatch):
    runs, work = runs_of(net.wallet("alice").deploy(Curve(a="A", b="B"), units=10**5), monkeypatch)
    net.route("A", "B", buy=MILLION)
    assert len(runs) > 20
    runs.clear()
    limit(monkeypatch, 4 * work, 1_000 * work)
    assert net.route("A", "B", buy=MILLION).as_dict()["pools"] == ["AB"]
    assert 4 <= len(runs) <= 6


def test_L12_many_strangers_share_one_budget_and_never_displace_a_pool(net, monkeypatch):
    for _ in range(5):
        app = net.wallet("alice").deploy(Curve(a="A", b="B"), units=2 * 10**9)
    runs, work = runs_of(app, monkeypatch)
    limit(monkeypatch, 4 * work, 6 * work)
    assert net.route("A", "B", buy=MILLION).as_dict()["pools"] == ["AB"]
    assert len(runs) == 6


class Listed(Curve):
    barred: Set[U64]


def test_L12_the_first_entries_of_a_strangers_map_count_as_work(net, monkeypatch):
    app = net.wallet("alice").deploy(Listed(a="A", b="B", barred=range(500)), units=10**10)
    ends, puts, put = (net.token("A"), net.token("B")), [], Tree.put
    monkeypatch.setattr(Tree, "put", lambda *given: puts.append(1) or put(*given))
    limit(monkeypatch, 10**7, 10**9)
    with net.connect() as machine:
        assert machine.route(*ends, MILLION).pools != (app.contract,)
        assert not puts
        assert machine.route(*ends, MILLION, among=[app.contract]).pools == (app.contract,)


def test_a_costly_exchange_is_taken_if_it_is_better_or_named_or_listed(net, monkeypatch):
    alice = net.wallet("alice")
    better = alice.deploy(Curve(a="A", b="B"), units=10**10)
    alone = alice.deploy(Curve(a="A", b="C"), units=10**10)
    _, work = runs_of(better, monkeypatch)
    limit(monkeypatch, 4 * work, 1_000 * work)
    assert net.route("A", "B", buy=MILLION).pools == (better.contract,)
    limit(monkeypatch, 0, 0)
    with pytest.raises(InvalidInput) as refused:
        net.route("A", "C", MILLION)
    assert "among=" in refused.value.hint
    with Served(net) as served:
        served.http.get(f"../apps/{str(alone.token).replace('/', ':')}").raise_for_status()
    assert net.route("A", "C", MILLION, among=[alone]).pools == (alone.contract,)
    named = alice.deploy(Curve(a="A", b="C"), units=10**9, name="AC")
    assert net.route("A", "C", MILLION).pools == (named.contract,)


def test_L12_any_error_of_a_strangers_exchange_is_a_refusal(net, monkeypatch):
    net.wallet("alice").deploy(Curve(a="A", b="B"), units=10**10)
    run = markets._simulate_trade
    monkeypatch.setattr(
        markets, "_simulate_trade", lambda app, *rest: {"AB": run}[app.name](app, *rest)
    )
    assert net.route("A", "B", MILLION).as_dict()["pools"] == ["AB"]


class Treasury(PooledApp):
    usd: Token

    @action
    def pay(self, tx):
        tx.pay_in(self.usd, 100)


class Taxed(Curve):
    treasury: Treasury

    @action
    def sell(self, tx, token: Token, amount: U64):
        super().sell(tx, token, amount)
        tx.call(self.treasury.pay())


def test_a_route_never_has_two_exchanges_that_call_one_app(either):
    alice = either.wallet("alice")
    treasury = alice.deploy(Treasury(usd="B"))
    alice.deploy(Taxed(a="A", b="B", treasury=treasury), units=10**11)
    alice.deploy(Taxed(a="C", b="B", treasury=treasury), units=10**11)
    route = either.route("A", "C", MILLION)
    assert len(route.pools) == 2
    assert alice.swap(route).amount_out == route.amount_out


class Unsaid(PooledApp):
    asset_a: Token
    asset_b: Token
    fee: U64 = 0

    def start(self, tx):
        tx.pay_in(self.asset_b, 10**9)

    @action
    def swap(self, tx, amount: U64, a_to_b: bool):
        tx.require(a_to_b, "one direction")
        tx.pay_in(self.asset_a, amount)
        tx.pay_out(self.asset_b, 2 * amount)


class Said(Unsaid):
    trades = grail.Trades("asset_a", "asset_b", "swap")


def test_a_class_with_only_the_names_of_a_pool_is_the_last_choice_of_a_route(either):
    alice = either.wallet("alice")
    unsaid, alone = (alice.deploy(Unsaid(asset_a="A", asset_b=name)) for name in "BC")
    assert either.route("A", "B", 1_000).amount_out == 996
    assert either.route("A", "C", 1_000).pools == (alone.contract,)
    assert either.route("A", "B", 1_000, among=[unsaid]).amount_out == 2_000
    assert alice.swap(unsaid, "A", 1_000).amount_out == 2_000
    said = alice.deploy(Said(asset_a="A", asset_b="B"))
    assert either.route("A", "B", 1_000).pools == (said.contract,)
