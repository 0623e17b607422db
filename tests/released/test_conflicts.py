"""Where two releases cannot both be served, the newer stays, and docs/reference/older-upgrades.md says what helps.

Each test has the two programs that cannot both pass.
"""

from __future__ import annotations

import pickle
import statistics
from contextvars import ContextVar

import joblib
import msgspec
import numpy as np
import pandas as pd
import pytest

import grail
from grail import SATS, U64, Map, Token, action
from grail.comparison.prices import read_prices
from grail.contract import edition
from grail.contract.edition import Edition
from grail.contract.pipeline import pooled_compiler
from grail.display.frames import columns_to_frame

SEATS = {
    "0.4.0": "763997c652fa60a831e444dfae2064424980b006bfddc4bf5c7adf6d98093374",
    "0.5.0": "66fc4f225d13b7fce1612ffcb2235c49b1bc707af705494bf2c99cfb2f55b53b",
}
"""The vks that the releases gave to `Seats` with the prices {1: 5_000}."""


class Seats(grail.PooledApp):
    prices: Map[U64, U64] = Map(..., capacity=7)

    @action
    def buy(self, tx, seat: U64):
        print("sold to", tx.sender)
        tx.pay_in(SATS, self.prices[seat])


class Buyer(grail.PooledApp):
    a: Token
    b: Token
    pool: grail.Pool

    @action
    def buy(self, tx, amount: U64):
        tx.pay_in(self.a, amount)
        tx.call(self.pool.swap(amount, True))
        tx.pay_out(self.b, self.holds(self.b))


@pytest.fixture(scope="module")
def net():
    with grail.local(1, 1, proofs=False, automine=True) as net:
        yield net


def test_a_loop_over_a_difference_meets_the_gap_of_0_5_0() -> None:
    steps = columns_to_frame({"total": [10, 110, 390, 460]}).total.diff()
    assert [step for step in steps if step is not pd.NA] == [100, 280, 70]  # 0.5.0
    with pytest.raises(TypeError):  # 0.4.0 had NaN, which is not `pd.NA`, and can be compared
        [step > 90 for step in steps].count(True)
    assert [step > 90 for step in steps.astype(float)].count(True) == 2


def test_a_quotient_keeps_its_item_and_so_is_no_float_for_statistics() -> None:
    total = columns_to_frame({"total": [3, 6]}).total
    half = total[0] / 2
    assert (half.item(), msgspec.json.encode(half)) == (1.5, b"1.5")  # 0.6.0
    with pytest.raises(TypeError):  # 0.5.0: only `float` and `np.float64` mix with `np.float64`
        statistics.mean([half, total.mean()])
    assert statistics.fmean([half, total.mean()]) == 3


def test_running_sums_stay_exact_and_so_are_no_array() -> None:
    total = columns_to_frame({"total": [10**9, 10**9]}).total
    sums = np.cumsum(total.values)
    assert (sums * 10**10)[1] == 2 * 10**19  # 0.6.0
    assert not isinstance(sums, np.ndarray)  # 0.5.0 had `int64`, in which that product wraps
    assert type(np.cumsum(total.to_numpy())) is np.ndarray


def test_the_values_of_several_columns_stay_exact_and_so_are_objects() -> None:
    bids = columns_to_frame({"serial": [1, 2], "amount": [10**10, 2 * 10**10]})
    assert (bids.to_numpy() ** 2)[0, 1] == 10**20  # 0.5.0
    # 0.4.0 had `int64`, in which that square wraps. The error's type depends on NumPy's version.
    with pytest.raises((AttributeError, TypeError)):
        np.corrcoef(bids.to_numpy().T)
    assert np.corrcoef(bids.to_numpy(float).T) == pytest.approx(1)


def test_a_slowly_falling_column_is_taken_for_unix_times() -> None:
    table = pd.DataFrame({"x": [1_700_000_900, 1_700_000_017], "price": [2.0, 3.0]})
    with pytest.warns(UserWarning, match="order="):
        assert read_prices(table).path == [3, 2]  # 0.6.0, where x has the times of trades
    assert read_prices(table, order="oldest first").path == [2, 3]  # 0.5.0, where x is a reserve


def test_a_rate_of_a_quantity_is_no_price_beside_another_column() -> None:
    table = pd.DataFrame({"day": [1, 2], "supply rate": [4.0, 5.0], "eth": [2.0, 3.0]})
    with pytest.warns(UserWarning, match="column="):
        assert read_prices(table).path == [2, 3]  # 0.6.0
    assert read_prices(table, "supply rate").path == [4, 5]  # 0.5.0 took this column by itself


def test_a_simulated_action_has_a_name_and_so_is_no_exact_str() -> None:
    alice = grail.simulate().wallet("alice")
    alice.issue(10**12, "A"), alice.issue(10**12, "B")
    pool = alice.deploy(grail.Pool(asset_a="A", asset_b="B", fee=30), a=10**9, b=10**9)
    action = alice.use(pool.swap(9, a_to_b=True)).action
    assert msgspec.json.encode(action.name) == b'"swap"'  # 0.6.0
    with pytest.raises(TypeError):
        msgspec.json.encode(action)  # 0.5.0


def test_a_walk_remembers_its_kind_and_so_is_no_exact_list() -> None:
    alice = grail.simulate().wallet("alice")
    alice.issue(10**12, "A"), alice.issue(10**12, "B")
    pool = alice.deploy(grail.Pool(asset_a="A", asset_b="B", fee=30), a=10**9, b=10**9)
    walk = pickle.loads(pickle.dumps(grail.random_walk(1)))
    with joblib.parallel_config(n_jobs=1):
        assert grail.compare([pool], walk, runs=2).to_frame().market.nunique() == 2  # 0.6.0
    assert b"grail" in pickle.dumps(walk)  # the pickle of 0.5.0 loaded without the SDK
    assert b"grail" not in pickle.dumps(list(walk))


@pytest.mark.devnet
def test_a_class_that_prints_has_the_id_of_0_5_0_and_opens_its_app_of_0_4_0(
    net, monkeypatch
) -> None:
    alice = net.wallet("alice")
    assert alice.deploy(Seats, prices={1: 5_000}).contract.vk.hex() == SEATS["0.5.0"]
    with monkeypatch.context() as release:
        release.setattr(edition, "_edition", ContextVar("edition", default=Edition.THIRD))
        release.setattr(pooled_compiler, "_compiled_apps", {})
        old = alice.deploy(Seats, prices={1: 5_000}, name="SEATS")
    assert old.contract.vk.hex() == SEATS["0.4.0"]
    with pytest.warns(UserWarning, match="earlier version"):
        seats = net.app("SEATS", Seats)
    assert (seats.state.prices, alice.use(seats.buy(1)).gets) == ({1: 5_000}, {"sats": -5_000})


@pytest.mark.devnet
def test_a_program_of_0_4_0_trades_in_a_pool_that_an_app_has_called(net) -> None:
    """The same program fails with 0.4.0 installed, which cannot check the call's proof.

    That proof has facts that 0.4.0 does not know, and the caller's id of 0.5.0 binds them.
    """
    alice, bob = net.wallet("alice"), net.wallet("bob")
    alice.issue(10**9, "A"), alice.issue(10**9, "B")
    alice.create_pool("A", 10**6, "B", 10**6, name="POOL")
    alice.transfer("A", 1_000, bob)
    buyer = alice.deploy(Buyer(a="A", b="B", pool=net.app("POOL")))
    assert alice.use(buyer.buy(1_000)).gets == {"A": -1_000, "B": 996}  # 0.5.0
    assert bob.swap("POOL", "A", 1_000).got == 994  # 0.4.0
