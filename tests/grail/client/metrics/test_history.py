"""A history's display claims only what it knows, and its cost follows what is read."""

import pickle
import re

import pytest
from sample_apps.metric_apps import RUNS, Club, open_pawnshop

import grail
from grail.client.metrics.evaluator import Evaluator
from grail.client.metrics.extremes import UNKNOWN, find_extremes
from grail.client.metrics.values import MetricValue
from grail.markup.long_tables import MAX_ROWS


@pytest.fixture
def sim():
    sim = grail.simulate()
    shop, _, bob, olga = open_pawnshop(sim)
    olga.set_price(shop, "2000 USD per GOLD")
    bob.use(shop.borrow(1, "1000 USD"))
    return sim


def read_rows(history):
    return {row[0]: list(row[1:]) for row in history._rows()}


def test_the_position_comes_first_with_its_true_lowest_value(sim):
    shop = sim.app("SHOP")
    for dollars in (900, 2000):
        sim.wallet("olga").set_price(shop, f"{dollars} USD per GOLD")
    (name, cells), *_ = read_rows(shop.metrics("bob").history()).items()
    assert (name, cells) == ("Loan 1 health_factor", ["0.90 (below 1)", "∞", "2.00"])
    assert "(price): Loan 1 health_factor, price GOLD" in str(shop.metrics("bob").history())


def test_the_present_value_is_not_called_the_lowest(sim):
    alice = sim.wallet("alice")
    club = alice.deploy(Club(usd=sim.token("USD"), shop=sim.app("SHOP")))
    alice.use(club.join("30 USD"))
    history = club.metrics(alice).history()
    assert read_rows(history)["part"] == [UNKNOWN, UNKNOWN, "100.00 %"]
    assert "maps" in history._repr_html_()


@pytest.mark.parametrize(
    ("results", "expected"),
    [([None, 3, 5], ("3", "5", 1)), ([3, None, 5], ("at most 3", "at least 5", 0))],
)
def test_unknown_steps_limit_what_is_claimed(results, expected):
    values = [MetricValue("answer", lambda result=result: result) for result in results]
    assert find_extremes(values)[:3] == expected


def test_a_history_begins_in_the_block_of_the_deploy(sim):
    shop = sim.app("SHOP")
    assert f"blocks {shop.history()[0].height} to" in str(shop.metrics().history(10**30))


def test_a_history_of_many_coins_lists_and_runs_only_what_is_read(sim, monkeypatch):
    shop, bob = sim.app("SHOP"), sim.wallet("bob")
    for _ in range(59):
        bob.use(shop.pawn("1 GOLD"))
    bob.use(shop.borrow(60, "1900 USD"))
    listed = []
    label_coin = Evaluator.label_coin

    def record(evaluator, coin):
        listed.append(coin)
        return label_coin(evaluator, coin)

    monkeypatch.setattr(Evaluator, "label_coin", record)
    history = shop.metrics(bob).history()
    history.to_frame("price")
    assert len(listed) < 10 * 60  # each coin at each step would be 60 * 60
    assert history.to_frame("Loan 59 health_factor").iloc[:, -1].count() == 4
    RUNS.clear()
    coins = [name for name in read_rows(history) if name.endswith("health_factor")]
    assert (coins[0], len(coins)) == ("Loan 60 health_factor", MAX_ROWS)
    assert RUNS.count("health_factor") < MAX_ROWS * len(history)


def test_a_history_that_0_11_has_pickled_is_still_shown(sim):
    history = pickle.loads(pickle.dumps(sim.app("SHOP").metrics("bob").history()))
    rows = read_rows(history)
    del history._blocks
    assert read_rows(pickle.loads(pickle.dumps(history))) == rows


@pytest.fixture
def club(sim):
    alice = sim.wallet("alice")
    club = alice.deploy(Club(usd=sim.token("USD"), shop=sim.app("SHOP")))
    alice.use(club.join("30 USD"))
    return club


def test_a_plot_without_a_line_has_the_known_value_and_says_why(sim, club):
    pyplot = pytest.importorskip("matplotlib.pyplot")
    history = club.metrics("alice").history()
    [panel] = history.plot("part")
    [line], [note] = panel.lines, panel.texts
    assert (line.get_marker(), line.get_markevery()) == ("o", [len(history) - 1])
    assert "maps" in note.get_text()
    [panel] = sim.app("SHOP").metrics().history().plot("price")
    assert (panel.lines[0].get_marker(), len(panel.texts)) == ("None", 0)
    pyplot.close("all")


def test_a_history_can_be_plotted_as_bars(sim):
    pyplot = pytest.importorskip("matplotlib.pyplot")
    history = sim.app("SHOP").metrics().history()
    [panel] = history.plot("price", kind="bar")
    assert (len(panel.patches), len(panel.texts)) == (len(history), 0)
    pyplot.close("all")


def test_positions_in_a_map_get_a_loop_that_reads_them(sim, club):
    positions = club.metrics().positions
    [loop] = re.findall(r"\{.*\}", str(positions))
    assert eval(loop, {"app": club})["alice"]["part"] == 1
    assert "app.state.paid" in positions._repr_html_()
    assert "app.state" not in str(sim.app("SHOP").metrics().positions)
