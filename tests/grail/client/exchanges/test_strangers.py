"""A stranger's exchanges spoil nobody's route."""

from __future__ import annotations

from dataclasses import replace
from functools import partial
from unittest.mock import Mock

import pytest
from adversaries import forged_apps
from scenarios.page_world import Served

import grail
from grail import U64, Call, Owner, Token, action
from grail.client.chain.apps import related_apps
from grail.client.chain.exchanges import dry_runs, listing, markets
from grail.client.guards.name_clashes import AppWarning
from grail.contract import shipped_cache
from grail.contract.pipeline.pooled_compiler import describe
from grail.errors import InvalidInput
from grail.payments.known_apps import KnownApps
from grail.storage.store import MemoryStore

MILLION = 10**6


class Stall(grail.PooledApp):
    """Gives `percent` of y for x."""

    x: Token
    y: Token
    percent: U64
    trades = grail.Trades("x", "y", "sell")

    def start(self, tx: Call) -> None:
        tx.pay_in(self.y, 100 * MILLION)

    @action
    def sell(self, tx: Call, units: U64, forth: bool) -> None:
        tx.require(forth, "it only sells y")
        tx.pay_in(self.x, units)
        tx.pay_out(self.y, units * self.percent // 100)


class Skimmer(Stall):
    keeper: Owner

    @action
    def sell(self, tx: Call, units: U64, forth: bool) -> None:
        super().sell(tx, units, forth)
        tx.pay_out(self.x, 1, to=self.keeper)


class Branch(Stall):
    parent: Stall


@pytest.fixture(scope="module")
def chain():
    with grail.local(1, 1, proofs=False, automine=True) as net:
        alice = net.wallet("alice")
        for name in "ABC":
            alice.issue(10**13, name)
        for x, y in ("AB", "BC"):
            alice.deploy(Stall(x=x, y=y, percent=100), name=x + y)
        yield net


@pytest.fixture
def net(chain):
    with chain.undo():
        yield chain


def test_L12_a_made_up_price_of_the_fee_does_not_make_a_ruinous_path_win(net):
    alice = net.wallet("alice")
    alice.deploy(Stall(x="A", y="C", percent=1))
    for token in "AC":
        alice.deploy(Stall(x="zkBTC", y=token, percent=10**7))
    assert (
        net.route("A", "C", 10_000).amount_out
        == net.route("A", "C", buy=10_000).amount_in
        == 10_000
    )
    alice.deploy(Stall(x="A", y="C", percent=99), name="NEAR")
    assert net.route("A", "C", 10_000).as_dict()["pools"] == ["NEAR"]


def test_L12_an_exchange_that_names_itself_is_left_out(net, monkeypatch):
    async def unchecked(*_):
        pass

    alice, good = net.wallet("alice"), {"x": "A", "y": "C", "percent": 200}
    with net.undo():
        honest = alice.deploy(Branch(**good, parent=net.app("AB"))).contract
        assert net.route("A", "C", 1_000).pools == (honest,)
    with monkeypatch.context() as patch:  # the stranger's own wallet
        patch.setattr(related_apps, "check_app_field_classes", unchecked)
        patch.setattr(related_apps, "find_peer_contracts", lambda *_: {})
        assert alice.deploy(Branch(**good, parent=honest), name="Branch").contract == honest
    assert net.route("A", "C", 1_000).amount_out == 1_000
    with pytest.raises(InvalidInput):
        net.app(honest)
    with Served(net) as served:
        for path in ("", "apps", "wallets/alice", "apps/Branch"):
            served.http.get(f"../{path}").raise_for_status()


def test_L12_sats_that_an_exchange_takes_count_against_it_and_the_page_tells_them(net):
    alice = net.wallet("alice")
    alice.deploy(Stall(x="zkBTC", y="B", percent=100))
    alice.deploy(Skimmer(x="A", y="B", percent=101, keeper=net.wallet("bob")), name="SKIM")
    small, large = (net.route("A", "B", units) for units in (97_000, MILLION))
    assert (small.amount_out, small.sats, large.amount_out, large.sats) == (
        97_000,
        0,
        1_010_000,
        1_000,
    )
    with Served(net) as served:
        assert "1,000 sats" in served.get("quote", give="A", get="B", amount=MILLION)["warning"]


def test_L12_each_description_is_fetched_and_parsed_once_for_all_routes(net, monkeypatch):
    other = net.connect()
    other.session.known_apps = KnownApps(MemoryStore())
    assert other.route("A", "C", 1_000).amount_out == 1_000
    monkeypatch.delattr(shipped_cache, "parse_description")
    assert other.route("A", "C", 2_000).amount_out == 2_000


def test_an_exchange_that_is_larger_than_the_cache_is_routed(monkeypatch):
    monkeypatch.setattr(listing, "MAX_CACHED_BYTES", 1_000)
    with grail.local(1, 1, proofs=False, automine=True) as net:
        alice = net.wallet("alice")
        x, y = (alice.issue(10**9, name).token for name in "XY")
        alice.deploy(Stall(x=x, y=y, percent=90))
        assert net.route(x, y, MILLION).amount_out == 900_000


def test_L12_an_exchange_that_fills_the_cache_hides_no_other(net, monkeypatch):
    monkeypatch.setattr(listing, "MAX_CACHED_BYTES", 1_000)
    net.wallet("alice").deploy(Skimmer(x="A", y="C", percent=1, keeper=net.wallet("bob")))
    other = net.connect()
    assert [other.route("A", "C", MILLION).amount_out for _ in range(3)] == [MILLION] * 3


class Orphan(Skimmer):
    keeper: Owner = grail.NOBODY


class Club(Stall):
    barred: Owner

    @action
    def sell(self, tx: Call, units: U64, forth: bool) -> None:
        tx.require(tx.sender != self.barred, "members only")
        super().sell(tx, units, forth)


class Clock(grail.PooledApp):
    ticks: U64 = 1
    apps_may_read = True

    @action
    def tick(self, _tx: Call) -> None:
        self.ticks += 1


class Timed(Stall):
    clock: Clock

    @action
    def sell(self, tx: Call, units: U64, forth: bool) -> None:
        tx.require(self.clock.ticks > 0, "not yet")
        super().sell(tx, units, forth)


BETTER = {"x": "A", "y": "B", "percent": 200}


def _unreadable(wallet):
    clock = forged_apps.deploy(wallet, Clock(), partial(forged_apps.with_bundle, readable=False))
    return forged_apps.deploy(wallet, Timed(**BETTER, clock=clock))


DECOYS = {
    "pays nobody": lambda wallet: wallet.deploy(Orphan(**BETTER)),
    "refuses the user": lambda wallet: wallet.deploy(Club(**BETTER, barred=wallet)),
    "reads an app that may not be read": _unreadable,
}


def _as_a_strangers(net, monkeypatch, decoys):
    """Make a search treat these apps as if somebody else had deployed and named them."""
    contracts = {each.contract for each in decoys}
    monkeypatch.setattr(markets, "is_trusted", lambda _, app: app not in contracts)
    net.mine()


@pytest.mark.filterwarnings("ignore:.*is not an app of the class", "ignore:.*not to every wallet")
@pytest.mark.parametrize("kind", DECOYS)
def test_L12_a_decoy_that_quotes_best_and_cannot_trade_is_left_out(net, monkeypatch, kind):
    alice = net.wallet("alice")
    _as_a_strangers(net, monkeypatch, [DECOYS[kind](alice) for _ in range(2)])
    assert alice.swap(net.route("A", "B", 1_000)).amount_out == 1_000


def test_L12_decoys_that_use_up_the_rehearsals_leave_the_trusted_exchanges(net, monkeypatch):
    alice, drafted = net.wallet("alice"), Mock(wraps=dry_runs.draft_app_calls)
    _as_a_strangers(net, monkeypatch, [DECOYS["refuses the user"](alice) for _ in range(3)])
    monkeypatch.setattr(dry_runs, "CONSTRAINT_BUDGET", dry_runs.MIN_CONSTRAINTS)
    monkeypatch.setattr(dry_runs, "draft_app_calls", drafted)
    with pytest.warns(AppWarning):
        assert net.route("A", "B", 1_000).amount_out == 1_000
    assert drafted.call_count == 1


def test_a_route_says_that_it_leaves_out_a_better_exchange_that_bars_another_wallet(
    net, monkeypatch
):
    alice = net.wallet("alice")
    club = alice.deploy(Club(**BETTER, barred=net.wallet("bob")), name="CLUB")
    _as_a_strangers(net, monkeypatch, [club])
    with pytest.warns(AppWarning, match="CLUB"):
        route = net.route("A", "B", 1_000)
    assert "CLUB" in route.warning
    assert "CLUB" in str(route)
    assert alice.swap(net.route("A", "B", 1_000, among=[club])).amount_out == 2_000


def test_an_exchange_that_refuses_one_wallet_is_still_the_route_if_there_is_no_other(
    net, monkeypatch
):
    alice, bob = net.wallet("alice"), net.wallet("bob")
    _as_a_strangers(net, monkeypatch, [alice.deploy(Club(x="C", y="A", percent=200, barred=bob))])
    assert alice.swap(net.route("C", "A", 1_000)).amount_out == 2_000


def test_L12_a_decoy_whose_key_verifies_no_proof_is_left_out_and_a_true_offer_wins(monkeypatch):
    def with_another_key(described):
        sell, actions = described.compiled.bundle.action("sell"), described.compiled.bundle.actions
        vk = describe(Club).compiled.bundle.action("sell").vk
        return forged_apps.with_bundle(
            described, actions={**actions, sell.number: replace(sell, vk=vk)}
        )

    with grail.local(1, 1, automine=True) as net:
        alice = net.wallet("alice")
        for name in "AB":
            alice.issue(10**13, name)
        decoy = forged_apps.deploy(alice, Stall(**BETTER), with_another_key)
        _as_a_strangers(net, monkeypatch, [decoy, alice.deploy(Stall(x="A", y="B", percent=150))])
        assert alice.swap(net.route("A", "B", 1_000)).amount_out == 1_500
