"""Records, enums and None in children, receipts, views, tables and arithmetic."""

import pickle
from dataclasses import dataclass
from enum import IntFlag, StrEnum
from typing import NamedTuple

import pytest

import grail
from grail import SATS, U64, Map, PooledApp, action
from grail.contract.datatypes.abi.composites import ListOf
from grail.contract.datatypes.field_classes import FIELD_CLASSES
from grail.errors import Unsatisfied
from grail.page.api.formatting import format_change_rows


class Colour(StrEnum):
    RED = "r"
    BLUE = "b"


class Spot(NamedTuple):
    row: U64
    seat: U64 | None


@dataclass
class Terms:
    rate: U64


class Child(PooledApp):
    terms: Terms
    limit: U64 | None

    def start(self, _tx):
        assert self.terms.rate < 5

    @action
    def lift(self, _tx):
        self.limit = None


class Factory(PooledApp):
    @action
    def create(self, tx, limit: U64 | None) -> Child:
        return tx.deploy(Child(terms=Terms(3), limit=limit))


class Limits(PooledApp):
    limits: Map[U64, U64 | None] = Map(capacity=1, removes=True)

    @action
    def move(self, _tx):
        del self.limits[1]
        self.limits[2] = None


@pytest.fixture(scope="module", params=["chain", "simulation"])
def net(request):
    is_chain = request.param == "chain"
    with grail.local(1, 1, proofs=False, automine=True) if is_chain else grail.simulate() as net:
        yield net


def test_a_factory_gives_its_child_a_record_and_none(net):
    alice = net.wallet("alice")
    factory = alice.deploy(Factory)
    for limit in (None, 7):
        state = net.app(alice.use(factory.create(limit)).returned, Child).state
        assert (state.terms, state.limit) == (Terms(3), limit)


def test_a_write_of_none_is_shown_as_no_removal(net):
    alice = net.wallet("alice")
    app = alice.deploy(Limits)
    preview, receipt = app.preview(alice, app.move()), alice.use(app.move())
    for each in (preview, receipt, pickle.loads(pickle.dumps(receipt)), app.history()[-1]):
        assert each.wrote == {"limits[1]": None, "limits[2]": None}
        assert "removes limits[1] writes limits[2] = None" in " ".join(str(each).split())
    rows = format_change_rows(app.state, app.state, receipt)
    assert ["removed" in text for _, text in rows] == [True, False]


class Hall(PooledApp):
    prices: Map[U64, U64 | None]
    names: Map[U64, str | None]
    sold: Map[Spot, Map[U64, U64]]
    signs: list[str | None] = [...] * 2
    colour: Colour = Colour.RED
    walls: list[Colour] = [Colour.BLUE] * 2
    limit: U64 | None = None

    @action
    def look(self, _tx):
        return Spot(1, None)


def hall(sim=None, **entries):
    alice = (sim or grail.simulate()).wallet("alice")
    return alice.deploy(
        Hall(signs=["", None], **{"prices": {}, "names": {}, "sold": {}, **entries})
    )


def test_a_map_with_none_is_read_from_its_own_frame_and_file(tmp_path):
    prices = {1: None, 2: 2**63 + 1, 3: 0}
    frame = hall(prices=prices).state.prices.to_frame()
    frame.to_csv(file := tmp_path / "prices.csv", index=False)
    assert hall(prices=frame).state.prices == hall(prices=file).state.prices == prices


def test_a_text_from_python_never_becomes_none():
    names = {1: "", 2: "none", 3: None}
    state = hall(names=names).state
    assert (state.names, state.signs) == (names, ["", None])


def test_a_list_from_a_shell_or_a_form_has_none_as_a_word():
    text = FIELD_CLASSES[str | None].ABI
    single, pairs = ListOf((text,), 1, 2), ListOf((text.inner, text), 1, 2)
    assert single.from_text("none,x") == single.from_json(["none", "x"]) == [None, "x"]
    assert pairs.from_text("none:none") == [("none", None)]


def test_a_record_of_two_parts_is_one_key_of_a_nested_map():
    sold = hall(sold={Spot(1, 2): {3: 4}}).state.sold
    [(spot, _)] = sold
    assert sold[Spot(1, 2)][3] == sold[spot][3] == sold[spot, 3] == 4


def test_tables_and_traces_show_none_and_the_names_of_members():
    app = hall(sim := grail.simulate())
    for table in (app.state, app.history()):
        text = " ".join(str(table).split())
        assert all(n in text for n in ("colour RED", "['BLUE', 'BLUE']", "limit None"))
    assert "seat=None" in str(sim.trace(sim.wallet("alice").use(app.look())))


@pytest.mark.parametrize("is_stored", [False, True])
def test_flags_times_an_amount_is_a_number_of_the_app(is_stored):
    extra = IntFlag("Extra", "SEAT MEAL")

    class Fare(PooledApp):
        if is_stored:
            extras: extra = extra.MEAL
        else:
            extras = extra.MEAL

        @action
        def pay(self, tx, n: U64):
            tx.pay_in(SATS, self.extras * n // 3)
            return self.extras * n - 10

    alice = (sim := grail.simulate()).wallet("alice")
    fare = alice.deploy(Fare)
    assert alice.use(fare.pay(10_000)).gets[SATS] == -6_667
    with pytest.raises(Unsatisfied, match="below zero"):
        alice.use(fare.pay(3))
    sim.check()
    assert (extra.MEAL * 3, extra.MEAL * 0.5, extra.SEAT < extra.MEAL) == (6, 1.0, True)
