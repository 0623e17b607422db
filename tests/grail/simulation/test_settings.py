"""A simulated app keeps the settings of its deploy, and only a real edit counts as one."""

import pickle
import sys
from collections import defaultdict
from dataclasses import dataclass
from typing import NamedTuple

import numpy as np
import pandas as pd
import pytest

import grail
from grail import U64, PooledApp, action
from grail.errors import InvalidInput

HERE = sys.modules[__name__]


@dataclass(slots=True)
class Slotted:
    fee: int = 1


@dataclass(frozen=True)
class Curve:
    base: int = 0

    def fee(self):
        return self.base + EXTRA


class Terms(NamedTuple):
    fee: int


def times(factor):
    return lambda n: n * factor


def with_default(fee=1):
    return fee


EXTRA, SLOTTED, CURVE, TERMS, STEP = 1, Slotted(), Curve(), Terms(1), np.int64(1)
TABLES = defaultdict(int, {0: 1}), np.array([1]), pd.Series([1])
BOUND, TWICE, THRICE = Curve().fee, times(2), times(3)
BY_CURVE = {Curve(): 0}
total = 0


class Shop(PooledApp):
    total: U64 = 0

    @action
    def add(self, _tx, n: U64):
        self.total += n

    def fees(self):
        tables = sum(int(table[0]) for table in TABLES)
        objects = SLOTTED.fee + CURVE.fee() + BOUND() + TERMS.fee + BY_CURVE[CURVE]
        return self.total + tables + objects + int(STEP) + with_default() + TWICE(1) + THRICE(1)


@pytest.fixture
def sim():
    sim = grail.simulate()
    sim.wallet("alice").deploy(Shop, name="SHOP")
    return sim


EDITS = [
    (SLOTTED, "fee", 5),
    (HERE, "EXTRA", 5),
    (HERE, "TERMS", Terms(5)),
    (HERE, "STEP", np.int64(5)),
    (with_default, "__defaults__", (5,)),
]


@pytest.mark.parametrize("edit", EDITS, ids=lambda edit: edit[1])
def test_an_edit_is_seen_and_leaves_the_app_and_its_pickle(sim, monkeypatch, edit):
    monkeypatch.setattr(*edit)
    assert sim.app("SHOP").fees() == pickle.loads(pickle.dumps(sim)).app("SHOP").fees() == 14
    with pytest.raises(InvalidInput):
        sim.app("SHOP", Shop)


@pytest.mark.parametrize("table", TABLES, ids=lambda table: type(table).__name__)
def test_an_edit_of_a_table_is_seen_and_leaves_the_app_and_its_pickle(sim, table):
    table[0] = 5
    try:
        assert sim.app("SHOP").fees() == pickle.loads(pickle.dumps(sim)).app("SHOP").fees() == 14
        with pytest.raises(InvalidInput):
            sim.app("SHOP", Shop)
    finally:
        table[0] = 1
    assert sim.app("SHOP", Shop).fees() == 14


@pytest.mark.parametrize(
    "table", [[1, 2], np.array([1, np.nan]), pd.Series([1, 2]), pd.DataFrame([[1, 2]])]
)
def test_an_edit_of_a_table_in_the_class_makes_its_app_old(table):
    class Tiered(Shop):
        tiers = table

    app = grail.simulate().wallet("alice").deploy(Tiered)
    assert "old" not in str(app)
    table[0] = 5
    assert "old" in str(app)


def test_a_global_with_the_name_of_a_field_is_no_edit(sim, monkeypatch):
    monkeypatch.setattr(HERE, "total", 5)
    assert sim.app("SHOP", Shop).fees() == 14
