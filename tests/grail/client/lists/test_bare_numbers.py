"""A table's number needs a unit wherever `AmountOf` names a token with decimals."""

import csv
import io
import re
import warnings
from dataclasses import make_dataclass
from typing import Annotated, NamedTuple

import numpy as np
import pandas as pd
import pytest

import grail
from grail import U64, AmountOf, Amounts, Map, Token, action
from grail.commands.app_arguments import parse_list_reference
from grail.errors import InvalidInput

pytestmark = pytest.mark.filterwarnings("error::UserWarning")

Dollars = Annotated[U64, AmountOf("usd")]


class Grant(NamedTuple):
    amount: Dollars
    days: U64
    bonus: Dollars = 7


class Payment(NamedTuple):
    token: Token
    amount: Annotated[U64, AmountOf("token")]


class Book(grail.PooledApp):
    usd: Token
    winners: Map[str, Dollars]
    grants: Map[str, Grant]
    stakes: Map[str, Annotated[U64, AmountOf("own_token")]]
    caps: list[Dollars] = [...] * 1
    total: U64 = 0

    @action
    def add_rows(self, _tx, rows: Annotated[list[tuple[U64, Dollars]], grail.Length(1, 2)]):
        self.total = sum(days + amount for days, amount in rows)

    @action
    def add_payments(self, _tx, rows: Annotated[list[Payment], grail.Length(1, 2)]):
        self.total = sum(row.amount for row in rows)


@pytest.fixture(scope="module")
def alice():
    alice = grail.simulate().wallet("alice")
    alice.issue(10**12, "USD", decimals=6)
    alice.issue(10**12, "GOLD")
    return alice


@pytest.fixture
def write(tmp_path):
    def write(text, name="list.csv"):
        (tmp_path / name).write_text(text, encoding="utf-8")
        return tmp_path / name

    return write


def deploy(alice, **values):
    empty = {"usd": "USD", "winners": {}, "grants": {}, "stakes": {}, "caps": [1]}
    return alice.deploy(Book, **empty | values)


def follow_hints(call, file):
    """Return what a call gives for each `Amounts` that its rejection suggests."""
    with pytest.raises(InvalidInput) as rejected:
        call(file)
    assert rejected.value.error_code == "ambiguous_amount"
    codes = re.findall(r"grail\.Amounts\(.*?\)", rejected.value.hint)
    return [call(eval(code, {"grail": grail, "file": file, "rows": file})) for code in codes]


@pytest.mark.parametrize("header", ["name,Amount ($)\n", "name,Dollars\n", "key,value\n", ""])
def test_a_file_needs_a_unit_whatever_its_header(alice, write, header):
    def store(winners):
        return deploy(alice, winners=winners).state.winners["ann"]

    assert follow_hints(store, write(f"{header}ann,500\n")) == [500 * 10**6, 500]


def test_other_tables_need_a_unit_too(alice, write):
    def store(winners):
        return deploy(alice, winners=winners).state.winners["ann"]

    text = "name,Dollars\nann,500\n"
    rows = list(csv.DictReader(io.StringIO(text)))
    for table in pd.read_csv(write(text)), write('{"ann": 500}', "list.json"), rows:
        assert follow_hints(store, table) == [500 * 10**6, 500]


def test_one_bare_row_among_written_amounts_is_named(alice, write):
    with pytest.raises(InvalidInput, match="line 3"):
        deploy(alice, winners=write("name,amount\nann,5 USD\nben,6\n"))


def test_ints_zeros_and_tokens_without_decimals_need_no_unit(alice, write):
    assert deploy(alice, winners={"ann": 500}).state.winners["ann"] == 500
    assert deploy(alice, winners=write("ann,0\nben,1 USD\n")).state.winners["ben"] == 10**6
    assert deploy(alice, usd="GOLD", winners=write("ann,500\n")).state.winners["ann"] == 500


def test_the_hints_for_a_record_work_in_python_and_in_a_shell(alice, write):
    def store(grants):
        return tuple(deploy(alice, grants=grants).state.grants["ann"])

    file = write("name,amount,days\nann,5,30\n")
    expected = [(5 * 10**6, 30, 7), (5, 30, 7)]
    assert follow_hints(store, file) == expected
    with pytest.raises(InvalidInput) as rejected:
        store(file)
    options = re.findall(r"@FILE([\w:]+)", rejected.value.hint)
    assert [store(parse_list_reference(f"@{file}{each}")) for each in options] == expected


def test_the_unit_of_one_column_does_not_cover_another(alice, write):
    file = write("name,amount,days,bonus\nann,5,30,2\n")
    with pytest.raises(InvalidInput, match="bonus"):
        deploy(alice, grants=Amounts(file, "USD", field="amount"))
    file = write("name,amount,days,bonus\nann,5,30,2 USD\n")
    app = deploy(alice, grants=Amounts(file, "USD", field="amount"))
    assert tuple(app.state.grants["ann"]) == (5 * 10**6, 30, 2 * 10**6)


def test_a_list_field_needs_a_unit(alice, write):
    stored = follow_hints(lambda caps: deploy(alice, caps=caps).state.caps[0], write("5\n"))
    assert stored == [5 * 10**6, 5]


def test_the_shares_of_a_new_app_need_a_unit(alice, write):
    def store(stakes):
        return deploy(alice, stakes=stakes, name="BOOK", decimals=2).state.stakes["ann"]

    assert follow_hints(store, write("ann,500\n")) == [500]


def test_a_list_argument_needs_a_unit_for_the_token_of_each_row(alice, write):
    app = deploy(alice)

    def add(action, rows):
        alice.use(action(rows))
        return app.state.total

    totals = follow_hints(lambda rows: add(app.add_rows, rows), write("1,5\n"))
    assert totals == [5 * 10**6 + 1, 6]
    with warnings.catch_warnings(action="ignore"):  # the app also has a token with decimals
        assert add(app.add_payments, write("token,amount\nGOLD,5\n")) == 5
    file = write("token,amount\nUSD,5\n")
    assert follow_hints(lambda rows: add(app.add_payments, rows), file) == [5 * 10**6, 5]


WINNERS = pd.DataFrame({"name": ["ann"], "amount": [500]})
PYTHON_ROWS = {
    "records": WINNERS.to_dict("records"),
    "a dict of columns": WINNERS.to_dict(),
    "a split frame": WINNERS.to_dict("split"),
    "an array": WINNERS.to_numpy(),
    "a record array": WINNERS.to_records(index=False),
    "lists": WINNERS.to_numpy().tolist(),
    "named tuples": list(WINNERS.itertuples(index=False)),
    "dataclasses": [make_dataclass("Row", ["key", "value"])("ann", 500)],
    "pairs": [("ann", 500)],
    "a set of pairs": {("ann", 500)},
    "a dict's items": {"ann": 500}.items(),
    "digits in pairs": [("ann", "500")],
    "digits in a dict": {"ann": "500"},
}


@pytest.mark.parametrize("form", PYTHON_ROWS)
def test_pythons_rows_need_a_unit_in_any_container(alice, form):
    def store(winners):
        return deploy(alice, winners=winners).state.winners["ann"]

    assert follow_hints(store, PYTHON_ROWS[form]) == [500 * 10**6, 500]


def test_a_dict_of_rows_needs_a_unit(alice):
    def store(grants):
        return deploy(alice, grants=grants).state.grants["ann"].amount

    frame = pd.DataFrame({"amount": [500], "days": [30]}, index=["ann"])
    assert follow_hints(store, frame.to_dict("index")) == [500 * 10**6, 500]


def test_an_iterator_of_rows_needs_a_unit(alice):
    with pytest.raises(InvalidInput, match="no unit"):
        deploy(alice, winners=zip(["ann"], [500], strict=True))


def test_a_list_arguments_rows_need_a_unit(alice):
    app = deploy(alice)

    def add(action, rows):
        alice.use(action(rows))
        return app.state.total

    assert follow_hints(lambda rows: add(app.add_rows, rows), [(1, 5)]) == [5 * 10**6 + 1, 6]
    frame = pd.DataFrame({"token": ["USD"], "amount": [5]})
    records = frame.to_dict("records"), [*frame.itertuples(index=False)], [("USD", 5)]
    for rows in (*records, [Payment("USD", "5")]):
        assert follow_hints(lambda rows: add(app.add_payments, rows), rows) == [5 * 10**6, 5]


class Plan(grail.PooledApp):
    usd: Token
    grants: list[Grant] = [...] * 1
    total: U64 = 0

    @action
    def add_grants(self, _tx, grants: Annotated[list[Grant], grail.Length(1)]):
        self.total = grants[0].amount + grants[0].bonus

    @action
    def add_amounts(self, _tx, amounts: Annotated[list[Dollars], grail.Length(1)]):
        self.total = amounts[0]


def test_a_list_fields_rows_and_digits_need_a_unit(alice):
    def store(grants):
        return alice.deploy(Plan, usd="USD", grants=grants).state.grants[0].amount

    for rows in [(5, 30, 0)], [{"amount": 5, "days": 30, "bonus": 0}]:
        assert follow_hints(store, rows) == [5 * 10**6, 5]
    for items in ["5"], np.array([5]):
        stored = follow_hints(lambda caps: deploy(alice, caps=caps).state.caps[0], items)
        assert stored == [5 * 10**6, 5]


def test_integers_that_read_as_arguments_count_units(alice):
    book = deploy(alice, grants={"ann": (5, 30, 1), "ben": Grant(6, 30)}, caps=[9])
    assert [book.state.grants[name].amount for name in ("ann", "ben")] == [5, 6]
    assert deploy(alice, grants=book.state.grants).state.grants["ann"].amount == 5

    plan = alice.deploy(Plan, usd="USD", grants=[Grant(5, 30)])
    for call, total in (
        (plan.add_amounts([4]), 4),
        (plan.add_grants([Grant(6, 30)]), 13),
        (plan.add_grants(list(plan.state.grants)), 12),
        (plan.add_grants([{"amount": "1 USD", "days": 30}]), 10**6 + 7),  # the default is no cell
    ):
        alice.use(call)
        assert plan.state.total == total


def test_rows_from_json_and_the_shell_count_units(alice):
    app = deploy(alice)
    types = alice.simulation.world.apps[app.contract.identity].app.outline.methods
    rows_type, payments_type = (types[name].types["rows"] for name in ("add_rows", "add_payments"))
    for call in (
        app.add_rows(rows_type.from_json([[0, "5"]])),
        app.add_rows(rows_type.from_text("0:5")),
        app.add_payments(payments_type.from_json([{"token": "USD", "amount": 5}])),
    ):
        alice.use(call)
        assert app.state.total == 5


def test_a_replay_sends_its_stored_rows_as_units():
    sim = grail.simulate()
    alice = sim.wallet("alice")
    alice.issue(10**12, "USD", decimals=6)
    app = deploy(alice, winners={"ann": "5 USD"})
    alice.use(app.add_rows([(1, "2 USD")]))

    with grail.local(1, 1, automine=True, proofs=False) as net:
        assert len(sim.replay(net).receipts) == 1
