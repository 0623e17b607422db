"""Displays flag a metric beyond or near its limits, and begin with the worst coin."""

import math
import pickle
from fractions import Fraction

import pytest
from hypothesis import given
from hypothesis import strategies as st

import grail
from grail import U64, Owner, action, metric
from grail.client.metrics.changes import list_limit_warnings
from grail.client.metrics.units import PERCENT
from grail.client.metrics.values import MetricValue, to_value
from grail.errors import InvalidInput


class Tanks(grail.PooledApp):
    class Tank(grail.Guarded):
        owner: Owner
        litres: U64

    @action
    def build(self, tx, litres: U64):
        tx.open(self.Tank(owner=tx.sender, litres=litres))

    @action
    def fill(self, tx, tank: Tank, litres: U64):  # noqa: ARG002
        tank.litres += litres

    @metric(maximum=0)
    def spilled(self, tank: Tank) -> int:
        return max(0, tank.litres - 200)

    @metric(percent=True, maximum=0.8)
    def level(self, tank: Tank) -> Fraction:
        return Fraction(tank.litres, 100)


@pytest.fixture
def alice():
    return grail.simulate().wallet("alice")


@pytest.mark.parametrize(
    ("result", "limits", "tone", "text"),
    [
        (1.1, {"minimum": 1}, "good", "1.10"),
        (1.099, {"minimum": 1}, "warn", "1.09 (near 1)"),
        (1.0, {"minimum": 1}, "warn", "1.00 (near 1)"),
        (0.999, {"minimum": 1}, "bad", "0.99 (below 1)"),
        (math.inf, {"minimum": 1}, "good", "∞"),
        (math.inf, {"maximum": 1}, "bad", "∞ (above 1)"),
        (1.001, {"maximum": 1}, "bad", "1.01 (above 1)"),
        (-95, {"minimum": -100}, "warn", "-95 (near -100)"),
        (0, {"maximum": 0}, "good", "0"),
        (1, {"maximum": 0}, "bad", "1 (above 0)"),
        (1.0, {"minimum": 0.98, "maximum": 1.02}, "good", "1.00"),
        (1.017, {"minimum": 0.98, "maximum": 1.02}, "warn", "1.02 (near 1.02)"),
        (True, {"maximum": 0}, "", "yes"),
    ],
)
def test_a_value_is_flagged_beyond_and_within_a_tenth_of_a_limit(result, limits, tone, text):
    value = MetricValue("answer", lambda: result, **limits)
    assert (value.tone, value.flagged_text) == (tone, text)


@given(st.fractions(-1, 1).map(lambda distance: distance**9))
def test_a_shown_value_is_on_its_own_side_of_a_maximum(distance):
    result = to_value("level", Fraction(4, 5) + distance, maximum=0.8)
    value = MetricValue("level", lambda: result, PERCENT, maximum=0.8)
    assert value.is_high == (Fraction(value.digits) > 80) == (distance > 0)


@pytest.mark.parametrize(
    "limits", [{"maximum": "80 %"}, {"maximum": math.inf}, {"minimum": 2, "maximum": 1}]
)
def test_a_wrong_maximum_is_rejected(limits):
    with pytest.raises(InvalidInput, match="maximum"):
        metric(**limits)


def test_a_preview_that_ends_near_a_limit_says_so(alice):
    app = alice.deploy(Tanks())
    alice.use(app.build(50))
    assert list_limit_warnings(app.preview(alice, app.fill(1, 22))) == []
    preview = app.preview(alice, app.fill(1, 23))
    [warning] = list_limit_warnings(preview)
    for text in warning, str(preview), preview._repr_html_():
        assert "near its maximum of 80.00 %" in text
    alice.use(preview)
    assert 'class="badge warn"' in app.metrics(alice)._repr_html_()


def test_a_long_table_shows_only_the_worst_coins(alice):
    app = alice.deploy(Tanks())
    for litres in range(61, 91):
        alice.use(app.build(litres))
    positions = app.metrics().positions
    for text in repr(positions), positions._repr_html_():
        assert text.index("Tank 30") < text.index("Tank 23") < text.index("22 more rows")
        assert "Tank 22" not in text
        assert "2 of them above a maximum, 8 of them near a limit" in text


def test_a_metric_that_was_pickled_without_a_maximum_has_none():
    value = MetricValue("answer", lambda: 0.5, minimum=1)
    method = metric(minimum=1)(lambda _: 1)
    del value.maximum, method.maximum
    assert pickle.loads(pickle.dumps(value)).flagged_text == "0.50 (below 1)"
    assert method.maximum is None
