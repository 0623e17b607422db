"""The types, values and labels of results that programs rely on, although displays are reworded."""

import pickle
import statistics

import joblib
import msgspec
import numpy as np
import pandas as pd
import pytest

import grail
from grail.comparison.prices import read_prices
from grail.display.frames import columns_to_frame
from grail.views.roster_view import Standing


def test_a_difference_begins_with_a_missing_value() -> None:
    steps = columns_to_frame({"total": [10, 110, 390, 460]}).total.diff()
    assert [step for step in steps if step is not pd.NA] == [100, 280, 70]
    assert [step > 90 for step in steps.astype(float)].count(True) == 2


def test_a_quotient_has_an_item_and_a_mean() -> None:
    total = columns_to_frame({"total": [3, 6]}).total
    half = total[0] / 2
    assert (half.item(), msgspec.json.encode(half)) == (1.5, b"1.5")
    assert statistics.fmean([half, total.mean()]) == 3


def test_running_sums_stay_exact() -> None:
    total = columns_to_frame({"total": [10**9, 10**9]}).total
    sums = np.cumsum(total.values)
    assert (sums * 10**10)[1] == 2 * 10**19
    assert type(np.cumsum(total.to_numpy())) is np.ndarray


def test_the_values_of_several_columns_stay_exact() -> None:
    bids = columns_to_frame({"serial": [1, 2], "amount": [10**10, 2 * 10**10]})
    assert (bids.to_numpy() ** 2)[0, 1] == 10**20
    assert np.corrcoef(bids.to_numpy(float).T) == pytest.approx(1)


def test_a_slowly_falling_column_needs_an_order() -> None:
    table = pd.DataFrame({"x": [1_700_000_900, 1_700_000_017], "price": [2.0, 3.0]})
    with pytest.raises(grail.GrailError, match="order="):
        read_prices(table)
    assert read_prices(table, order="x").path == [3, 2]
    assert read_prices(table, order="oldest first").path == [2, 3]


def test_a_rate_of_a_quantity_is_no_price_beside_another_column() -> None:
    table = pd.DataFrame({"day": [1, 2], "supply rate": [4.0, 5.0], "eth": [2.0, 3.0]})
    with pytest.raises(grail.GrailError, match="column="):
        read_prices(table)
    assert read_prices(table, "eth").path == [2, 3]
    assert read_prices(table, "supply rate").path == [4, 5]


def test_a_simulated_action_has_a_name() -> None:
    alice = grail.simulate().wallet("alice")
    alice.issue(10**12, "A"), alice.issue(10**12, "B")
    pool = alice.deploy(grail.Pool(asset_a="A", asset_b="B", fee=30), a=10**9, b=10**9)
    action = alice.use(pool.swap(9, a_to_b=True)).action
    assert msgspec.json.encode(action.name) == b'"swap"'


def test_a_pickled_walk_still_gives_each_run_other_prices() -> None:
    alice = grail.simulate().wallet("alice")
    alice.issue(10**12, "A"), alice.issue(10**12, "B")
    pool = alice.deploy(grail.Pool(asset_a="A", asset_b="B", fee=30), a=10**9, b=10**9)
    walk = pickle.loads(pickle.dumps(grail.random_walk(1)))
    with joblib.parallel_config(n_jobs=1):
        assert grail.compare([pool], walk, runs=2).to_frame().market.nunique() == 2
    assert b"grail" not in pickle.dumps(list(walk))


def test_the_frame_of_a_keepers_handlers_keeps_its_columns():
    keeper = grail.simulate().wallet("alice").keep()
    keeper.on_block(lambda: None)
    columns = list(keeper.handlers.to_frame())
    assert columns == ["handler", "runs on", "calls", "transactions", "errors"]


def test_a_members_standing_keeps_its_values():
    assert Standing("in step") is Standing.IN_STEP
    assert Standing("in step, asks to leave") is Standing.LEAVING
