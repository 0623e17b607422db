"""Metrics give the same results in a simulation and on a chain."""

import math
import pickle
from types import SimpleNamespace

import pytest
from sample_apps import metric_apps
from sample_apps.metric_apps import RUNS, Club, Pawnshop, open_pawnshop

import grail
from grail.client.metrics.changes import format_metric_rows
from grail.errors import InvalidInput

HEALTH = "Loan 1 health_factor"


@pytest.fixture(scope="module", params=["simulation", "chain"])
def network(request):
    is_chain = request.param == "chain"
    with grail.local(1, 1, proofs=False, automine=True) if is_chain else grail.simulate() as net:
        shop, alice, bob, olga = open_pawnshop(net)
        unpriced = shop.metrics(bob)
        olga.set_price(shop, "2000 USD per GOLD")
        bob.use(shop.borrow(1, "1000 USD"))
        club = alice.deploy(Club(usd=net.token("USD"), shop=shop), name="CLUB")
        alice.use(club.join("30 USD"))
        yield SimpleNamespace(
            net=net, shop=shop, club=club, alice=alice, bob=bob, olga=olga, unpriced=unpriced
        )


@pytest.fixture
def scene(network):
    with network.net.undo():
        yield network


on_chain = pytest.mark.parametrize("network", ["chain"], indirect=True, scope="module")


def test_parameters_place_a_metric(scene):
    shared = dict(scene.shop.metrics())
    assert shared.keys() == {"cash USD", "cash GOLD", "blocks", "price GOLD"}
    assert shared["cash USD"] == 9_000 * 10**6
    assert dict(scene.shop.metrics(scene.alice)) == shared
    position = {HEALTH: 2.0, "Loan 1 owed": 1_000 * 10**6, "Loan 1 holds GOLD": 1_000}
    for wallet in (scene.bob, "bob", scene.bob.address):
        assert dict(scene.shop.metrics(wallet)) == shared | position


def test_a_metric_runs_after_before(scene):
    blocks = scene.shop.blocks()
    scene.net.mine(3)
    assert scene.shop.blocks() == blocks + 3


def test_an_unknown_value_is_a_dash_with_a_reason_even_if_it_is_read_later(scene):
    assert scene.unpriced[HEALTH] is None
    for text in (str(scene.unpriced), scene.unpriced._repr_html_()):
        assert "\N{EN DASH}" in text
        assert "USD per GOLD" in text


def test_a_metric_is_called_like_a_view_and_an_explicit_price_wins(scene):
    shop = scene.shop
    assert shop.health_factor(shop.positions[0]) == shop.health_factor(loan=1) == 2
    assert shop.health_factor(1, "500 USD per GOLD") == 0.5
    assert shop.health_factor(1, grail.Oracle().sign(shop, "750 USD per GOLD")) == 0.75
    assert scene.club.stake(scene.alice) == 30 * 10**6
    assert scene.club.stake(7) == scene.club.stake("7 CLUB") == 7
    assert {"health_factor", "metrics"} <= set(dir(shop))
    for arguments in [(), (2,), ("bob",), (1, 500), (1, "5 GOLD per USD"), (1, None, None)]:
        with pytest.raises(InvalidInput):
            shop.health_factor(*arguments)


def test_no_metric_runs_until_it_is_read(scene):
    shop, bob = scene.shop, scene.bob
    RUNS.clear()
    bob.use(shop.preview(bob, shop.borrow(1, "1 USD"))).as_dict()
    repr((shop.state, shop.positions))
    metrics = shop.metrics(bob)
    history = metrics.history()
    assert len(metrics.positions) == 1
    assert RUNS == []
    assert metrics[HEALTH] == metrics[HEALTH]
    assert RUNS == ["health_factor"]
    history.to_frame("health_factor")
    assert "cash" not in RUNS


def test_previews_and_receipts_keep_the_change_of_their_own_time(scene):
    shop, bob = scene.shop, scene.bob
    preview = shop.preview(bob, shop.borrow(1, "600 USD"))
    receipt = bob.use(preview)
    scene.olga.set_price(shop, "9000 USD per GOLD")
    bob.use(shop.borrow(1, "1 USD"))
    for result in (preview, receipt, pickle.loads(pickle.dumps(receipt))):
        assert format_metric_rows(result) == [
            ("Loan 1: health factor", "2.00 → 1.25"),
            ("Loan 1: owed", "1,000.00 → 1,600.00 USD"),
        ]
        assert "2.00 → 1.25" in str(result)
        assert "1.25" in result._repr_html_()


def test_a_call_that_changes_no_position_shows_the_apps_metrics(scene):
    preview = scene.shop.preview(scene.bob, scene.shop.redeem(1))
    assert format_metric_rows(preview) == [("cash USD", "9,000.00 → 10,000.00 USD")]


def test_changes_follow_maps_and_shares_also_in_steps(scene):
    club, bob = scene.club, scene.bob
    preview = club.preview(bob, club.join("10 USD"))
    receipt = bob.use(preview)
    with bob.together() as block:
        block.use(club.join("20 USD"))
        block_preview = block.preview()
    bob.use(club.join("5 USD"))
    for result in (preview, receipt):
        assert format_metric_rows(result) == [
            ("part", "0.00 → 25.00 %"),
            ("stake", "0.00 → 10.00 USD"),
        ]
    for result in (block_preview, block.receipt):
        assert "25.00 → 50.00 %" in str(result)
        assert "10.00 → 30.00 USD" in str(result)


def test_a_position_has_only_its_wallets_entries_and_a_metric_reads_another_app(scene):
    scene.alice.use(scene.club.visit(4))
    assert dict(scene.club.metrics(scene.alice)) == {
        "part": 1.0,
        "stake": 30 * 10**6,
        "shop_cash": 9_000 * 10**6,
        "paid": 30 * 10**6,
        "visits[alice, 4]": True,
    }
    assert scene.club.metrics(scene.bob).keys() == {"part", "stake", "shop_cash"}


def test_the_past_has_its_own_prices_and_its_closed_coins(scene):
    shop, bob = scene.shop, scene.bob
    scene.olga.set_price(shop, "900 USD per GOLD")
    assert "below 1" in shop._repr_html_()
    bob.use(shop.redeem(1))
    frame = shop.metrics(bob).history().to_frame()
    assert list(frame.event) == ["deploy", "pawn", "price", "borrow", "price", "redeem", "now"]
    assert list(frame[HEALTH].fillna(-1)) == [-1, -1, math.inf, 2, 0.9, -1, -1]
    assert list(frame["price GOLD"].fillna(-1)) == [-1, -1, 2000, 2000, 900, 900, 900]
    assert list(shop.metrics(bob).history(3).to_frame().event) == list(frame.event[-3:])


def test_past_maps_shares_and_other_apps_are_gaps(scene):
    frame = scene.club.metrics(scene.alice).history().to_frame()[["part", "stake", "shop_cash"]]
    assert frame[:-1].isna().all(axis=None)
    assert list(frame.iloc[-1]) == [100, 30, 9_000]


def test_a_past_call_has_its_height_even_if_the_app_never_stores_that(scene):
    scene.net.mine(4)
    height = scene.club.height
    scene.alice.use(scene.club.visit(1))
    assert scene.club.metrics().history(2).to_frame().height[0] == height


def test_all_positions_make_a_frame(scene):
    frame = scene.shop.metrics().positions.to_frame()
    assert frame.to_dict("records") == [
        {"coin": "Loan 1", "owner": "bob", "health_factor": 2, "owed": 1_000}
    ]


def test_pickled_metrics_keep_their_values(scene):
    metrics = scene.shop.metrics(scene.bob)
    for result in (metrics, metrics.history(), metrics.positions):
        assert str(pickle.loads(pickle.dumps(result))) == str(result)


def test_an_edited_class_adds_a_metric_and_its_handle_is_not_outdated(scene, monkeypatch):
    members = {"__module__": Pawnshop.__module__, "answer": grail.metric(lambda _: 42)}
    monkeypatch.setattr(metric_apps, "Pawnshop", type("Pawnshop", (Pawnshop,), members))
    shop = scene.net.app("SHOP", metric_apps.Pawnshop)
    assert shop.answer() == scene.shop.answer() == 42
    assert "outdated" not in str(shop)
    assert "answer" not in scene.net.app("SHOP", Pawnshop).metrics()


@on_chain
def test_without_the_class_views_keep_their_units_and_metrics_are_named(scene, monkeypatch):
    known = scene.shop.inner.session.known_apps
    monkeypatch.setattr(known, "metric_classes", {})
    monkeypatch.setattr(known, "opened", {})
    shop = scene.net.app("SHOP")
    metrics = shop.metrics(scene.bob)
    assert HEALTH not in metrics
    assert "1,000.00 USD" in str(metrics)
    assert "health_factor" in str(metrics)
    with pytest.raises(InvalidInput) as caught:
        shop.health_factor(1)
    assert "net.app('SHOP', Pawnshop)" in caught.value.hint
    scene.net.app("SHOP", Pawnshop)
    assert shop.health_factor(1) == 2


@on_chain
def test_a_forks_history_begins_with_its_own_prices(scene):
    fork = grail.simulate(fork=scene.net)
    shop = fork.app("SHOP")
    fork.wallet("olga").set_price(shop, "1500 USD per GOLD")
    fork.wallet("bob").use(shop.borrow(1, "200 USD"))
    assert list(shop.metrics("bob").history().to_frame()[HEALTH]) == [1.25, 1.25]
    assert scene.shop.health_factor(1) == 2
