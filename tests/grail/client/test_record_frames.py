"""A record's numbers have columns of their own in frames, plots and charts."""

from dataclasses import dataclass
from types import SimpleNamespace
from typing import NamedTuple

import pandas as pd
import pytest
from matplotlib.figure import Figure

import grail
from grail import U64, Map, PooledApp, action
from grail.client.app_coins import Positions
from grail.client.overview.series import collect_series
from grail.page.app_overview import render_chart_section


class Lot(NamedTuple):
    units: U64
    price: U64


@dataclass
class Curve:
    price: U64 = 100
    last: Lot | None = None


class Sale(PooledApp):
    curve: Curve = Curve()
    limit: U64 | None = None
    counts: list[U64] = [0] * 2
    tiers: list[Lot] = [Lot(1, 2)] * 1
    lots: Map[Lot, U64] = Map(capacity=7)

    @action
    def buy(self, tx, units: U64):
        lot = Lot(units, self.curve.price)
        self.curve = Curve(lot.price + 2 * units, lot)
        self.limit = 5
        self.lots[lot] = 1
        tx.emit("Sold", lot=lot)


@pytest.fixture(scope="module")
def sale():
    alice = grail.simulate().wallet("alice")
    app = alice.deploy(Sale())
    for units in (1, 5):
        alice.use(app.buy(units))
    return app


def test_a_history_appends_the_fields_of_records_to_its_columns(sale):
    # A slice builds its columns as a network's history does.
    for history in (sale.history(), sale.history()[:]):
        frame = history.to_frame()
        assert list(frame.loc[:, "Sold.lot":])[1:] == [
            "curve.price",
            "curve.last.units",
            "curve.last.price",
            "tiers[0].units",
            "tiers[0].price",
            "Sold.lot.units",
            "Sold.lot.price",
        ]
        assert frame["curve"][0] == {"price": 100, "last": None}
        assert list(frame["curve.price"]) == [100, 102, 112]
        assert frame["curve.last.units"][0] is pd.NA
        assert frame["Sold.lot.units"].sum() == 6


def test_maps_and_coins_have_columns_for_the_fields_of_records(sale):
    frame = sale.state.lots.to_frame()
    assert list(frame) == ["key", "value", "key.units", "key.price"]
    assert frame["key.price"].sum() == 202
    assert list(Positions([sale.history()[-1].state]).to_frame()["curve.price"]) == [112]


def test_a_plot_draws_the_fields_that_change(sale):
    axes = sale.history().plot(subplots=False, ax=Figure().subplots())
    labels = [line.get_label() for line in axes.lines]
    assert labels == ["curve.price", "curve.last.units", "curve.last.price"]


@pytest.mark.parametrize("name", ["curve.price", "curve.last.units", "limit"])
def test_the_web_chart_draws_fields_of_records_and_skips_none(sale, name):
    request = SimpleNamespace(fields={"chart": name}, path="/apps/sale")
    series = collect_series(sale.history(), sale.state, [], None, {})
    chart = render_chart_section(request, series, {})
    assert f'aria-current="true">{name}<' in chart.lower()
