"""Each effect of an action, with each way to call it and each state of a wallet, in pairs."""

from __future__ import annotations

from collections import Counter
from itertools import combinations, product

import pytest
from harness.rotation import rotate
from sample_apps.effects import EFFECTS
from scenarios.pairs import STATES, WAYS, Table, pairs, triples

pytestmark = pytest.mark.devnet


@pytest.fixture(scope="module")
def table():
    with Table.opened() as opened:
        yield opened


@pytest.mark.parametrize("effect", rotate(EFFECTS), ids=str)
def test_each_cell_tells_the_truth_or_is_refused_before_it_pays(table, effect):
    assert "works" in table.check_all(effect, pairs(effect))


def test_the_cells_have_every_pair():
    cells = [(effect.name, *cell) for effect in EFFECTS for cell in pairs(effect)]
    sides = [[effect.name for effect in EFFECTS], WAYS, STATES]
    for a, b in combinations(range(3), 2):
        assert {(cell[a], cell[b]) for cell in cells} == set(product(sides[a], sides[b]))


@pytest.mark.nightly
@pytest.mark.parametrize("effect", EFFECTS, ids=str)
def test_all_triples(table, effect):
    found = Counter(table.check_all(effect, triples()))
    print(f"{effect}: {dict(found)}")
    assert found["works"]
