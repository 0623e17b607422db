"""Records, enums and optional values are read alike from CSV, JSON, pandas and Python."""

import io
import json
import random
from dataclasses import dataclass, field, make_dataclass
from enum import Enum, Flag, IntEnum
from functools import cache
from itertools import permutations
from types import SimpleNamespace
from typing import NamedTuple

import pandas as pd
import pytest

import grail
from grail import I64, U64, Map, Owner, PooledApp, Set, action
from grail.client.lists.defaults import find_map_defaults
from grail.client.lists.entries import read_entries
from grail.contract.app_class.utxo_classes import get_maps
from grail.errors import InvalidInput


class Plan(IntEnum):
    MONTHLY = 5
    EARLY_BIRD = 1


class Level(Enum):
    NONE = 0
    BASIC = 1


class Right(Flag):
    READ = 1
    WRITE_ALL = 2


@dataclass
class Grant:
    amount: U64
    cliff: U64 | None = None


@dataclass
class Claim:
    amount: U64
    claimed: bool = False


class Terms(NamedTuple):
    rate: U64
    months: U64 = 12


@dataclass
class Loan:
    debt: U64
    terms: Terms | None = None
    closed: bool = False


class Payment(NamedTuple):
    amount: U64
    fee: U64
    urgent: bool = True


class Label(NamedTuple):
    size: U64 | None = None
    text: str | None = None


class Seat(NamedTuple):
    price: U64
    offset: I64 = I64(-4)
    terms: Terms = Terms(U64(2))


GRANTS = Map[Owner, Grant]
CLAIMS = Map[Owner, Claim]
LOANS = Map[Owner, Loan]
NESTED = Map[Owner, Map[Owner, U64]]
GAP = "address,amount,cliff\nalice,100,6\nbob,200,\n"
TWO_GRANTS = {"alice": (100, 6), "bob": (200, None)}
PEOPLE = ["alice", "bob", "carol"]


def find_owner(name):
    if not isinstance(name, str) or name not in PEOPLE:
        raise InvalidInput(f"no wallet is called {name!r}")
    return PEOPLE.index(name) + 1


def encode(_name, column, value):
    return column.abi.from_python(value, SimpleNamespace(owner=find_owner))


@cache
def make_app(hint):
    return type("Listed", (PooledApp,), {"__annotations__": {"rows": hint}, "__module__": __name__})


def read(hint, data):
    """A string stands for a file."""
    app = make_app(hint)
    source = io.StringIO(data) if isinstance(data, str) else data
    return read_entries(get_maps(app)["rows"].shape, source, encode, find_map_defaults(app, "rows"))


def decode(parsed):
    def decode_parts(columns, numbers):
        parts = [
            PEOPLE[number - 1] if column.abi.kind == "owner" else column.abi.to_python(number)
            for column, number in zip(columns, numbers, strict=True)
        ]
        return parts[0] if len(parts) == 1 else tuple(parts)

    shape = parsed.shape
    return {
        decode_parts(shape.keys, key): decode_parts(shape.values, value)
        for key, value in parsed.iter_pairs()
    }


def read_csv(text):
    return pd.read_csv(io.StringIO(text))


@pytest.mark.parametrize(
    "data",
    [
        GAP,
        GAP.replace("200,", "200"),
        GAP.replace("200,", "200,N/A"),
        "alice,100,6\nbob,200",
        "Grants of May\n\nCliff;Wallet;Amount\n6;alice;100\nNULL;bob;200",
        "wallet,cliff_months,tokens\nalice,6,100\nbob,,200",
        read_csv(GAP),
        read_csv(GAP).set_index("address"),
        read_csv(GAP).convert_dtypes(),
        read_csv(GAP).to_csv(),
        read_csv(GAP).to_json(),
        read_csv(GAP).to_json(orient="records"),
        read_csv(GAP).set_index("address").to_json(orient="index"),
        list(read_csv(GAP)[["address", "cliff", "amount"]].itertuples(index=False)),
        list(read_csv(GAP).convert_dtypes().itertuples()),
        '{"alice": {"cliff": 6, "amount": 100}, "bob": {"amount": 200}}',
        '{"alice": [100, 6], "bob": [200, null]}',
        '{"data": [{"to": "alice", "amount": 100, "cliff": 6}, {"to": "bob", "amount": 200}]}',
        [{"to": "alice", "grant": Grant(100, 6)}, {"to": "bob", "grant": {"amount": 200}}],
        {"alice": NamedTuple("Other", [("cliff", int), ("amount", int)])(6, 100), "bob": 200},
        {"alice": Terms(100, 6), "bob": Grant(200)},
    ],
)
def test_every_form_of_a_table_gives_the_same_records(data):
    parsed = read(GRANTS, data)
    assert decode(parsed) == TWO_GRANTS
    assert not parsed.warnings


@pytest.mark.parametrize(
    ("hint", "data", "expected"),
    [
        (CLAIMS, "address,amount\nbob,100", {"bob": (100, False)}),
        (CLAIMS, "wallet,tokens\nbob,100", {"bob": (100, False)}),
        (CLAIMS, "address,amount,email\nbob,100,b@example.org", {"bob": (100, False)}),
        (CLAIMS, "address,amount,is_claimed\nbob,100,yes", {"bob": (100, True)}),
        (GRANTS, ",address,amount\n0,bob,100", {"bob": (100, None)}),
        (GRANTS, "rank,address,amount\n1,bob,100", {"bob": (100, None)}),
        (Map[Owner, Terms], "address,rate,months\nbob,3,", {"bob": (3, 12)}),
        (Map[str, Loan], "sword,1,,no", {"sword": (1, None, False)}),
        (Map[str, Label], "sword,,note", {"sword": (None, "note")}),
        (Map[str, Label], "text,item,size\nnote,sword,", {"sword": (None, "note")}),
        (Map[U64, U64 | None], "id,price\n1,50", {1: 50}),
        (Map[str, str | None], "key,value\nsword,", {"sword": None}),
        (Map[U64, Seat], "id,price\n1,50", {1: (50, -4, (2, 12))}),
        (Map[str, Terms], "item,rate\nsword,3", {"sword": (3, 12)}),
        (LOANS, "address,debt,terms.rate\nbob,1,3", {"bob": (1, (3, 12), False)}),
        (LOANS, "address,months,rate,debt\nbob,,,1", {"bob": (1, None, False)}),
        (LOANS, "bob,1,3:4,yes", {"bob": (1, (3, 4), True)}),
        (LOANS, "bob,1,3,4,yes", {"bob": (1, (3, 4), True)}),
        (Set[Terms], "months,rate\n4,3", {(3, 4): True}),
        (Set[Terms], '[{"months": 4, "rate": 3}]', {(3, 4): True}),
        (Map[Terms, U64], "months,rate,price\n4,3,9", {(3, 4): 9}),
        (Map[Owner, Plan], "id,address,plan\n5,bob,1", {"bob": Plan.EARLY_BIRD}),
        (Map[Owner, Plan], "id,address,choice\n1,bob,monthly", {"bob": Plan.MONTHLY}),
        (Map[str, Plan], "sword,Early Bird", {"sword": Plan.EARLY_BIRD}),
        (Map[str, Level], "item,tier\nsword,basic", {"sword": Level.BASIC}),
        (Map[Owner, Level | None], "bob,NONE\nalice,", {"bob": Level.NONE, "alice": None}),
        (Map[Owner, Right], 'bob,"read, Write all"', {"bob": Right(3)}),
        (NESTED, '{"alice": {"bob": 5, "carol": 6}}', {("alice", "bob"): 5, ("alice", "carol"): 6}),
        (NESTED, '{"alice": {"spender": "bob", "amount": 5}}', {("alice", "bob"): 5}),
        (Map[U64, Set[U64]], '{"1": [2, 3]}', {(1, 2): True, (1, 3): True}),
    ],
)
def test_a_table_with_one_meaning_is_read_without_a_warning(hint, data, expected):
    parsed = read(hint, data)
    assert decode(parsed) == expected
    assert not parsed.warnings


def test_none_beside_a_member_of_that_name_gets_a_warning():
    [warning] = read(Map[Owner, Level | None], "address,level\nbob,none").warnings
    assert "line 2" in warning
    assert "Level.NONE" in warning


@pytest.mark.parametrize(
    ("hint", "data", "facts"),
    [
        (CLAIMS, "address,amount,eligible\nbob,100,yes", ["claimed", "eligible"]),
        (CLAIMS, "address,amount,not_claimed\nbob,100,yes", ["not_claimed"]),
        (GRANTS, "address,age,total\nbob,6,100", ["amount", "age", "cliff", "total"]),
        (Map[U64, U64 | None], "price,id\n50,1", ["price", "id"]),
        (LOANS, "key,debt,terms,terms.rate,terms.months\nbob,1,3:4,5,4", ["line 2", "terms.rate"]),
    ],
)
def test_no_column_is_chosen_by_a_guess(hint, data, facts):
    with pytest.raises(InvalidInput) as rejected:
        read(hint, data)
    assert rejected.value.error_code == "ambiguous_column"
    assert all(fact in str(rejected.value) for fact in facts)


@pytest.mark.parametrize(
    ("hint", "data", "facts"),
    [
        (GRANTS, "address,amount,weeks,days\nbob,1,2,3", ["cliff", "weeks", "days"]),
        (GRANTS, "address,cliff\nbob,6", ["amount"]),
        (GRANTS, "address,amount,cliff\nbob,,6", ["line 2", "amount"]),
        (GRANTS, "alice,200\nbob,1,500", ["line 2", "1,500"]),
        (GRANTS, "address,amount,cliff\nalice,200\nbob,1,500", ["line 3", "1,500"]),
        (GRANTS, {"bob": {"amount": 1, "clif": 6}}, ["clif'"]),
        (GRANTS, {"bob": (1, 6.5)}, ["cliff", "6.5"]),
        (GRANTS, {"bob": (1, 2.0**53)}, ["cliff"]),
        (LOANS, "address,debt,eligible\nbob,1,yes", ["closed", "eligible"]),
        (LOANS, "address,debt,rate,months\nbob,1,,4", ["line 2", "rate"]),
        (Map[Owner, Payment], {"bob": "1,000"}, ["1,000"]),
        (Map[Owner, U64 | None], ",address\n0,bob", ["value"]),
        (Map[str, Label], "Our stock\nsword,1,x", ["line 1"]),
        (Map[str, Level], "sword,basci\nshield,basic", ["line 1", "basci"]),
        (Map[str, Level], "sword,gold\nshield,basic", ["line 1", "gold"]),
        (Map[str, bool], "sword,ture\nshield,false", ["line 1", "ture"]),
        (Map[Owner, Plan], "MONTHLY,alice\nMONTHLY,bob", ["line 1", "MONTHLY"]),
        (Map[str, U64], '{"amount": {"axe": 1}, "email": {"axe": "a@b.c"}}', ["email"]),
        (Set[U64], read_csv("5\n9"), ["'5'"]),
        (Set[U64], '{"0": {"x": 5}, "1": {"x": 9}}', ["'x'"]),
        (Map[str, U64], '{"tin": 1, "price": {"gold": 2, "iron": 3}}', ["entry 2"]),
        (Map[Owner, Plan], "bob,0", ["line 1", "MONTHLY"]),
        (Map[Owner, Plan], "bob,monthly+", ["monthly+"]),
    ],
)
def test_an_ambiguous_or_faulty_table_is_rejected(hint, data, facts):
    with pytest.raises(InvalidInput) as caught:
        read(hint, data)
    assert all(fact in str(caught.value) for fact in facts)


def test_named_tuples_are_read_by_name_and_plain_ones_by_order():
    record = make_dataclass("Vote", [("seat", U64), ("agrees", bool | None), ("paid", bool)])
    frame = pd.DataFrame([["bob", 2, True, False]], columns=["who", "seat", "choice", "fee"])
    with pytest.raises(InvalidInput, match="'choice'"):
        read(Map[Owner, record], list(frame.itertuples(index=False)))
    parsed = read(Map[Owner, record], list(frame.itertuples(index=False, name=None)))
    assert decode(parsed) == {"bob": (2, True, False)}


EXAMPLES = {
    U64: [0, 1, 10**14],
    I64: [-7, 0, 3],
    bool: [False, True],
    str: ["a, b", "note", "x"],
    Plan: list(Plan),
    Right: [Right.READ, Right(3)],
    U64 | None: [None, 0, 8],
    bool | None: [None, False, True],
    Plan | None: [None, *Plan],
    Terms: [Terms(1, 2), Terms(0)],
    Terms | None: [None, Terms(5, 6)],
}


def write_cells(name, hint, value, rng):
    if hint in (Terms, Terms | None):
        return {f"{name}.{part}": getattr(value, part, None) for part in Terms._fields}
    if isinstance(value, Enum):
        return {name: rng.choice([value.name, value.name.replace("_", " ").title(), value.value])}
    return {name: value}


@pytest.mark.parametrize("seed", range(30))
def test_random_records_survive_every_format_and_column_order(seed):
    rng = random.Random(seed)
    names = rng.sample(["size", "due_day", "kind", "extra", "bonus"], rng.randint(2, 4))
    hints = {name: rng.choice(list(EXAMPLES)) for name in names}
    defaults = {name: rng.choice(EXAMPLES[hints[name]]) for name in names[rng.randint(1, 4) :]}
    omitted = {name: default for name, default in defaults.items() if rng.random() < 0.5}
    declared = [
        (name, hints[name], field(default=defaults[name]) if name in defaults else field())
        for name in names
    ]
    hint = Map[Owner, make_dataclass("Row", declared)]
    expected = {}
    rows = []
    for person in PEOPLE:
        values = {name: rng.choice(EXAMPLES[hints[name]]) for name in names} | omitted
        expected[person] = tuple(values.values())
        row = {"address": person}
        for name in names:
            if name not in omitted:
                row |= write_cells(name, hints[name], values[name], rng)
        rows.append(row)
    order = rng.sample(list(rows[0]), len(rows[0]))
    frame = pd.DataFrame(rows)[order].rename(columns=rng.choice([str, str.upper, str.title]))
    text = frame.to_csv(index=rng.random() < 0.5)
    for data in (rows, json.dumps(rows), frame, text, read_csv(text), frame.to_json()):
        parsed = read(hint, data)
        assert decode(parsed) == expected, data
        assert not parsed.warnings, data


class Bank(PooledApp):
    loans: Map[Owner, Loan] = Map(..., capacity=7)
    offers: list[Terms] = [...] * 2

    @action
    def pay(self, _tx, payments: list[Payment]):
        return payments[0]


def test_deploys_and_calls_apply_defaults_and_read_their_own_frames():
    alice = grail.simulate().wallet("alice")
    offers = read_csv("rate\n1\n2")
    bank = alice.deploy(Bank(loans=read_csv("address,debt,rate\nalice,9,3"), offers=offers))
    assert bank.state.offers == [Terms(1), Terms(2)]
    assert bank.state.loans == {"alice": Loan(9, Terms(3))}
    frame = bank.state.loans.to_frame()
    for data in (frame, io.StringIO(frame.to_csv())):
        assert alice.deploy(Bank(loans=data, offers=offers)).state.loans == bank.state.loans
    for data in (read_csv("id,fee,amount\n1,2,50"), [{"fee": 2, "amount": 50}], ["50:2"]):
        assert alice.use(bank.pay(data)).returned == Payment(50, 2)


@pytest.mark.parametrize("names", list(permutations(["address", "amount", "cliff"])))
def test_each_layout_that_pandas_saves_is_read_by_name(names):
    rng = random.Random(str(names))
    people = rng.sample(PEOPLE, rng.randint(1, 3))
    grants = {who: (rng.randrange(10**9), rng.randrange(10**4)) for who in people}
    rows = [(who, *grant) for who, grant in grants.items()]
    frame = pd.DataFrame(rows, columns=["address", "amount", "cliff"])[list(names)]
    filtered = frame.set_axis(rng.sample(range(50), len(frame)))
    saved = [frame.to_json(orient="split", index=False), frame.to_dict("list")]
    for table in (frame, filtered, frame.set_index("address")):
        saved += [table.to_json(orient=name) for name in ("split", "table", "index", "columns")]
        saved += [table.to_dict(name) for name in ("dict", "series", "split", "tight", "index")]
    for data in saved:
        parsed = read(GRANTS, data)
        assert (decode(parsed), parsed.warnings) == (grants, []), data


@pytest.mark.parametrize("key", ["columns", "column_names", "headers", "fields"])
def test_an_api_may_list_the_names_beside_the_rows(key):
    names = ["cliff", "address", "amount"]
    for header in (names, [{"name": name, "type": "any"} for name in names]):
        answer = {"result": {key: header, "rows": [[6, "alice", 100], [None, "bob", 200]]}}
        assert decode(read(GRANTS, json.dumps(answer))) == TWO_GRANTS


@pytest.mark.parametrize(("key_type", "keys"), [(U64, [17, 11]), (str, ["axe", "bow"])])
def test_row_numbers_beside_a_column_of_keys_are_rejected(key_type, keys):
    frame = pd.DataFrame({"id": keys, "amount": [100, 200], "cliff": [6, 7]})
    with pytest.raises(InvalidInput, match="'id'"):
        read(Map[key_type, Grant], frame.to_json(orient="index"))
    by_id = frame.set_index("id", drop=False)
    for text in (frame.to_json(orient="records"), by_id.to_json(orient="index")):
        parsed = read(Map[key_type, Grant], text)
        assert (list(decode(parsed)), parsed.warnings) == (keys, [])


@pytest.mark.parametrize("names", list(permutations(["address", "amount", "note"])))
def test_an_entry_that_became_a_frames_header_is_rejected_in_any_order(names):
    frame = pd.DataFrame({"address": PEOPLE, "amount": [100, 200, 300], "note": "thanks"})
    text = frame[list(names)].to_csv(header=False, index=False)
    with pytest.raises(InvalidInput) as caught:
        read(Map[Owner, U64], read_csv(text))
    assert "header=None" in caught.value.hint
    parsed = read(Map[Owner, U64], pd.read_csv(io.StringIO(text), header=None))
    assert (decode(parsed), parsed.warnings) == ({"alice": 100, "bob": 200, "carol": 300}, [])


def test_names_that_may_be_an_entry_are_rejected():
    frame = read_csv("100,alice\n200,bob\n")
    for hint, data in [
        (Map[str, U64], frame),
        (Map[Owner, U64], frame.set_index("alice")["100"]),
        (Set[Owner], frame["alice"]),
    ]:
        with pytest.raises(InvalidInput) as caught:
            read(hint, data)
        assert "header=None" in caught.value.hint
    assert not read(Map[Owner, U64], read_csv("2024,address\n200,bob\n")).warnings
