"""Functions of the shipped pool that any exchange has now, with their released parameters."""

import pytest

from grail.apps.pool import fairness, quotes
from grail.apps.pool.quotes import PoolState, Side, quote_swap
from grail.errors import Refused
from grail.views import pool_curve

pytestmark = pytest.mark.filterwarnings("ignore::DeprecationWarning")

STATE = PoolState(1_000_000, 10, 3_000)


def test_a_ruinous_quote_is_refused():
    with pytest.raises(Refused) as refusal:
        fairness.check_swap(STATE, quote_swap(STATE, 9_000_000, Side.A), ("A", "B"))
    assert (refusal.value.rule, refusal.value.got) == ("PriceUnfair", "8")


def test_a_quote_loses_its_surplus():
    cheaper = quotes.without_surplus(STATE, quote_swap(STATE, 200_000, Side.A))
    assert (cheaper.paid, cheaper.taken) == (111_446, 1)


def test_a_curve_is_drawn_from_states():
    drawn = str(pool_curve.draw(("A", "B"), STATE, PoolState(2_000_000, 5, 3_000)))
    assert "now 10 and 1,000,000" in drawn
    assert "after the trade 5 and 2,000,000" in drawn
