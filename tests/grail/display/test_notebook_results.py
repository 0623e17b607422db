"""What a notebook shows for receipts, pools and histories."""

import pickle
import re

import pytest
from scenarios.card_apps import read_card, read_chart

import grail
from grail.client.results.app_history import MAX_ROWS, ROWS_AT_EACH_END, AppHistory
from grail.errors import InvalidInput


@pytest.fixture
def sim():
    sim = grail.simulate()
    alice = sim.wallet("alice")
    gold, usd = (alice.issue(10**12, name).token for name in ("GOLD", "USD"))
    alice.deploy(grail.Pool(asset_a=gold, asset_b=usd, fee=30), a=10**9, b=1234 * 10**6, name="EX")
    return sim


def swap(sim):
    return sim.wallet("alice").use(sim.app("EX").swap(1_000, a_to_b=True))


def read_picture(result):
    return " ".join(re.sub(r"<[^>]*>", " ", result._picture()).split())


def test_html_is_a_plain_string_because_marimo_shows_no_subclass(sim):
    app = sim.app("EX")
    for result in (swap(sim), app.history(), app.token, app.contract, InvalidInput("no")):
        assert type(result._repr_html_()) is str


def test_a_simulated_action_draws_who_gave_what_to_whom(sim):
    for receipt in (swap(sim), sim.wallet("alice").swap("EX", "GOLD", 1_000)):
        arrows = "1,000 GOLD → 1,230 USD ← EX"
        assert read_picture(receipt) == f"alice {arrows}"
        assert read_picture(pickle.loads(pickle.dumps(receipt))).endswith(arrows)


def test_a_pool_shows_its_price_with_its_curve(sim):
    assert "Price of 1 GOLD 1.234 USD" in read_card(sim.pool("EX"))
    assert read_chart(sim.pool("EX"))


def test_a_slice_of_a_history_has_the_same_rows_as_the_whole(sim):
    for _ in range(3):
        swap(sim)
    history = sim.app("EX").history()
    for part in (history[2:], history[2:][:2], AppHistory(history)[-2:]):
        assert part._rows() == history._rows()[2:]


def test_a_row_whose_earlier_state_is_unknown_says_that_it_has_the_whole_state(sim):
    for _ in range(2):
        swap(sim)
    part = sim.app("EX").history()[1:]
    part.pop(0)
    assert part._rows()[0][-1].startswith("full state: ")


def test_long_tables_mark_their_gap(sim):
    for _ in range(MAX_ROWS):
        swap(sim)
    gap, next_row, *_ = sim.app("EX").history()._rows()[ROWS_AT_EACH_END:]
    assert "..." in gap
    assert "fee" not in next_row[-1]
    prices = sim.prices("EX")
    assert f"{len(prices) - 8} more" in read_card(prices)
