"""A scalar type that is registered works everywhere, without an edit there."""

from contextlib import nullcontext
from datetime import date

import pytest
from drivers.shell import told
from scenarios.page_world import Served

import grail
from grail import Map, PooledApp, action
from grail.contract.datatypes.abi.scalars import SCALARS, Integer
from grail.contract.datatypes.field_classes import FIELD_CLASSES
from grail.contract.datatypes.values import Number
from grail.errors import InvalidInput
from grail.page.api.arguments import describe_parameters
from grail.page.app_forms import _render_parameter_field

EVE, NEW_YEAR = date(2026, 12, 31), date(2027, 1, 1)


class Day(Number):
    """In a method, the number of a day."""


class DayType(Integer):
    kind, expected, given_as = "text", "a day", "a datetime.date"

    def from_python(self, value, resolver):
        if not isinstance(value, date):
            raise self.make_value_error(value)
        return super().from_python(value.toordinal(), resolver)

    def from_text(self, text):
        try:
            return date.fromisoformat(text)
        except ValueError:
            raise self.make_value_error(text) from None

    def to_python(self, number, _names=None):
        return date.fromordinal(number)


@pytest.fixture(scope="module")
def calendar():
    with pytest.MonkeyPatch.context() as patch:
        patch.setitem(SCALARS, "Day", DayType("Day", 64))
        patch.setitem(FIELD_CLASSES, Day, Day)

        class Calendar(PooledApp):
            last: Day
            prices: Map[Day, int] = Map(..., capacity=7)

            @action
            def book(self, _tx, day: Day):
                self.last = day
                self.prices[day] += 1

            @action
            def book_last(self, _tx, days: list[Day]):
                self.last = max(sum(days) // len(days), 1)

        yield Calendar


def deployed(net, calendar, tmp_path):
    (tmp_path / "prices.csv").write_text("day,price\n2026-12-31,5\n")
    alice = net.wallet("alice")
    return alice, alice.deploy(calendar, last=EVE, prices=tmp_path / "prices.csv", name="DAYS")


def test_it_works_in_a_simulation(calendar, tmp_path):
    sim = grail.simulate()
    alice, app = deployed(sim, calendar, tmp_path)
    receipt = alice.use(app.book(NEW_YEAR))
    assert (app.state.last, dict(app.state.prices)) == (NEW_YEAR, {EVE: 5, NEW_YEAR: 1})
    assert sim.trace(receipt).calls[0].arguments == {"day": "2027-01-01"}
    alice.use(app.book_last(["2026-12-30", NEW_YEAR]))
    assert app.state.last == EVE
    with pytest.raises(InvalidInput, match="a day"):
        alice.use(app.book(7))


def test_it_works_in_the_shell_and_the_page(calendar, tmp_path, monkeypatch):
    with grail.local(1, 1, proofs=False, automine=True) as net, Served(net) as served:
        monkeypatch.setattr(grail, "connect", lambda _name: nullcontext(net))
        _, app = deployed(net, calendar, tmp_path)
        assert "given as a datetime.date" in app.book.__doc__
        told("app", "use", "DAYS", "book", "2027-01-01", "-w", "alice")
        assert told("app", "show", "DAYS")["state"]["last"] == "2027-01-01"
        [parameter] = describe_parameters(app.inner, app.inner.description.get_method("book"))
        assert 'name="arguments.day"' in str(_render_parameter_field(parameter, ()))
        call = {"wallet": "alice", "arguments": {"day": "2026-12-31"}}
        assert served.post("apps/DAYS/use/book", **call)["wrote"] == {"prices[2026-12-31]": "6"}
        served.post("apps/DAYS/use/book", 400, wallet="alice", arguments={"day": "7"})
        assert app.state.last == EVE
