"""The reader of maps, sets and lists gives the clean result, or names the row."""

from __future__ import annotations

import csv
import io
import itertools
import json
from contextlib import suppress
from dataclasses import make_dataclass
from types import SimpleNamespace

import numpy as np
import pandas as pd
import pytest
from harness.sample_size import sample_size
from hypothesis import given, settings
from hypothesis import strategies as st

from grail.client.arguments.app_arguments import ArgumentReader
from grail.client.lists.entries import read_entries, read_list_field
from grail.contract.datatypes.maps.journal import Column, MapShape
from grail.errors import InvalidInput, TooLarge
from grail.user_input.tables import table

PEOPLE = ["alice", "bob", "carol", "owner", *(f"bcrt1q{digit * 38}" for digit in "0234")]
QUICK = settings(max_examples=60, derandomize=True, deadline=None)


class Offline(ArgumentReader):
    def owner(self, given):
        if not isinstance(given, str) or given not in PEOPLE:
            raise InvalidInput(f"no wallet is called {given!r}")
        return PEOPLE.index(given) + 1


NAMED = make_dataclass("Named", ["name"])
READ = Offline(SimpleNamespace(get_method=NAMED), None, None).part


def shape(name, keys, depth=2, **values):
    def column(name, means):
        return Column(name, means, "id" if means in {"Owner", "Text"} else "u64")

    parts = tuple(column(*each) for each in (values or {"value": "Condition"}).items())
    return MapShape(name, tuple(column("key", k) for k in keys.split()), parts, not values, depth)


WINNERS = shape("winners", "Owner", value="Number")
PRICES = shape("prices", "Number", value="Number")
STOCK = shape("stock", "Text", value="Number")
FLAGS = shape("flags", "Owner", value="Condition")
LOTS = shape("lots", "Text Number", units="I64", label="Text")
MEMBERS, CODES, SEATS = shape("members", "Owner"), shape("codes", "Text"), shape("seats", "Number")
SHAPES = [WINNERS, PRICES, STOCK, FLAGS, LOTS, MEMBERS, CODES, SEATS]

TWO = [("alice", 100), ("bob", 200)]
FRAME = pd.DataFrame(TWO, columns=["address", "amount"])
SEATED = pd.DataFrame({"seat": [5, 9], "price": [10, 20]})


def read(of, given):
    """A text or bytes stand for a file."""
    given = given.encode() if isinstance(given, str) else given
    return read_entries(of, io.BytesIO(given) if isinstance(given, bytes) else given, READ)


def cells(of, given):
    return [tuple(entry.cells) for entry in read(of, given).entries]


@pytest.mark.parametrize(
    "given",
    [
        dict(TWO),
        [["alice", "100"], ("bob", np.int64(200))],
        FRAME,
        FRAME[["amount", "address"]].assign(note="x"),
        FRAME.set_index("address"),
        FRAME.set_index("address")["amount"],
        FRAME.astype(str),
        FRAME.to_numpy(),
        FRAME.to_dict("records"),
        FRAME.to_json(orient="records"),
        FRAME.to_csv(),
        pd.DataFrame(TWO).to_csv(),
        pd.DataFrame(TWO).to_csv(index=False),
        pd.Series(dict(TWO)).to_csv(),
        csv.reader(["who,units", "alice,100", "bob,200"]),
        csv.DictReader(["who,units", "alice,100", "bob,200"]),
        '{"alice": "100", "bob": 200}',
        '{"winners": [["alice", 100], ["bob", "0xc8"]]}',
        "Winners, spring\naddress,amount\nalice,100\nbob,200",
        "Winners of 2027,,\n,,\n,address,amount\n,alice,100\n,bob,200",
        "address,amount 2027\nalice,100\nbob,200",
        "owner,amount\nalice,100\nbob,200",
        "sep=;\r\nalice;100\r\nbob;200\r\n",
        "e-mail,amount,since,address\na1@b.c,100,2026-01-02,alice\n,200,,bob",
        "Empf\xe4nger;Betrag;Ort\r\nalice;100;K\xf6ln\r\nbob;200\r\n".encode("utf-16"),
    ],
)
def test_each_form_gives_the_same_entries(given):
    found = read(WINNERS, given)
    assert [*found.iter_pairs()] == [((1,), (100,)), ((2,), (200,))]
    assert found.format_summary().startswith("winners: 2 entries, 300 in all")
    assert not found.warnings


@pytest.mark.parametrize(
    ("of", "given", "expected"),
    [
        (MEMBERS, "address\nalice\nbob", [("alice",), ("bob",)]),
        (MEMBERS, "owner\nbob", [("owner",), ("bob",)]),
        (MEMBERS, FRAME, [("alice",), ("bob",)]),
        (CODES, "code\nred\nblue", [("red",), ("blue",)]),
        (CODES, "red\na;b\nblue", [("red",), ("a;b",), ("blue",)]),
        (CODES, pd.DataFrame({"voucher": ["red"]}), [("red",)]),
        (WINNERS, "name,seat\nbob,7", [("bob", 7)]),
        (shape("seats", "Owner", value="Number"), "seat,name\n7,bob", [("bob", 7)]),
        (SEATS, "0\n1", [(0,), (1,)]),
        (SEATS, "Hall A\nseat\n7", [(7,)]),
        (PRICES, "value,key\n10,5", [(5, 10)]),
        (PRICES, "value,count\n10,5", [(10, 5)]),
        (PRICES, "key,value\n0,1", [(0, 1)]),
        (PRICES, SEATED, [(5, 10), (9, 20)]),
        (PRICES, SEATED.set_index("seat")["price"], [(5, 10), (9, 20)]),
        (PRICES, pd.Series([10, 20]), [(0, 10), (1, 20)]),
        (FLAGS, "alice,1\nbob,FALSE", [("alice", True), ("bob", False)]),
        (FLAGS, {"alice": np.True_}, [("alice", True)]),
        (LOTS, "label,key 0,key 1,units\nx,a,1,-5", [("a", 1, -5, "x")]),
        (LOTS, "a,1,-5,\n", [("a", 1, -5, "")]),
        (LOTS, {'"a, b", 1': {"label": "x", "units": 2}}, [("a, b", 1, 2, "x")]),
        (WINNERS, {}, []),
    ],
)
def test_headers_and_columns_are_understood(of, given, expected):
    assert cells(of, given) == expected


@pytest.mark.parametrize(
    ("of", "given", "named"),
    [
        (WINNERS, "alice,\nbob,200", "line 1"),
        (WINNERS, "alcie,\nbob,200", "line 1"),
        (WINNERS, "alice,many\nbob,200", "line 1"),
        (WINNERS, "alice,\naddress,amount\nbob,200", "line 1"),
        (STOCK, "red,n/a\nblue,2", "line 1"),
        (STOCK, "red,USD 100\nblue,2", "line 1"),
        (MEMBERS, "alcie\nbob", "line 1"),
        (MEMBERS, "name,eligible\nalice,TRUE\nbob,FALSE", "line 3"),
        (WINNERS, "name,value,note\nalice,1,000", "line 2"),
        (WINNERS, "name,value,note\nbob,5,late\nalice,1,250", "line 3"),
        (WINNERS, "who,n\nbob,1,000", "line 2"),
        (WINNERS, "bob;1,5", "line 1.*'1,5'"),
        (WINNERS, "bob,1\n\nalcie,2", "line 3"),
        (WINNERS, "bob,1\ralice,2\rbob,3", "line 3.*'bob'.*line 1"),
        (WINNERS, "bob,1\nTotal,1", "line 2"),
        (STOCK, "red,1\nblue,2\nTotal,3", "line 3"),
        (CODES, 'red\n"blue\ngreen', "line 2"),
        (CODES, "red\ngr\xfcn".encode("cp1252"), "UTF-8.*line 2"),
        (WINNERS, "Empf\xe4nger;Betrag\r\nalice;100".encode("cp1252"), "UTF-8.*line 1"),
        (WINNERS, "address,amount,bonus\nbob,1,2", "line 1.*bonus"),
        (WINNERS, "id,address,amount\n1,bob,", "line 2"),
        (WINNERS, "id,address,email\n1,bob,a@b.c", "line 1.*'id'"),
        (WINNERS, "rank,winner\n1,bob", "line 1.*'rank'"),
        (WINNERS, "name,date,gewinn\nbob,20270101,", "line 1.*'date'"),
        (WINNERS, FRAME[["address"]].to_csv(), "line 1"),
        (WINNERS, FRAME[["address"]].reset_index(), "'index'"),
        (PRICES, SEATED[["price"]], "DataFrame"),
        (WINNERS, pd.read_csv(io.StringIO("alice,100\nbob,200")), "alice, 100"),
        (WINNERS, {"alice": 100, "bob": -7}, "entry 2.*bob"),
        (WINNERS, pd.Series({"alice": 100, "bob": None}), "entry 2.*bob"),
        (WINNERS, FRAME.assign(amount=[100, None]), "row 2"),
        (WINNERS, {"bob": 1.0}, "entry 1"),
        (WINNERS, {"bob": (1, 2)}, "entry 1"),
        (WINNERS, ["bob"], "entry 1"),
        (WINNERS, '{"bob": 1, "alice": 1, "alice": 2}', "alice"),
        (WINNERS, b"PK\x03\x04\x14\x00\x00", "xlsx"),
        (WINNERS, "address,amount\n", "no entries"),
        (WINNERS, FRAME[:0], "no entries"),
        (WINNERS, zip([], [], strict=True), "no entries"),
        (WINNERS, 5, "5"),
        (shape("few", "Number", depth=1), range(8), "8 entries.*7"),
    ],
)
def test_a_fault_is_refused_with_its_place(of, given, named):
    with pytest.raises(InvalidInput, match=f"^{of.name}: .*{named}"):
        read(of, given)


@pytest.mark.parametrize(
    ("of", "given", "expected", "named"),
    [
        (PRICES, "0,1\n1,2", [(0, 1), (1, 2)], "line 1"),
        (PRICES, SEATED["price"], [(0, 10), (1, 20)], "'price'"),
        (PRICES, SEATED["price"].to_csv(), [(0, 10), (1, 20)], "line 1"),
    ],
)
def test_a_table_that_can_be_right_is_read_with_a_doubt(of, given, expected, named):
    assert cells(of, given) == expected
    [doubt] = read(of, given).warnings
    assert named in doubt


@pytest.mark.parametrize(
    ("of", "given", "corrected", "expected"),
    [
        (WINNERS, "token_id,owner\n7041,bob", "value,owner\n7041,bob", [("bob", 7041)]),
        (PRICES, "price,seat\n10,5", "value,key\n10,5", [(5, 10)]),
        (WINNERS, "Address,Quantity,Value\nbob,2,5", "Address,Quantity\nbob,2", [("bob", 2)]),
    ],
)
def test_a_column_whose_name_contradicts_its_use_is_rejected(of, given, corrected, expected):
    with pytest.raises(InvalidInput) as rejected:
        read(of, given)
    assert rejected.value.error_code == "ambiguous_column"
    assert cells(of, corrected) == expected


def test_a_first_line_that_could_be_a_header_is_never_read_in_silence():
    assert "'voucher'" in read(CODES, "voucher\nred").format_summary()
    assert read(CODES, "name\nred").warnings
    assert read(PRICES, SEATED["price"][1:]).warnings


def test_a_file_is_named_and_an_endless_one_is_refused(tmp_path, monkeypatch):
    with pytest.raises(InvalidInput, match=r"nowhere\.csv"):
        read(WINNERS, tmp_path / "nowhere.csv")
    monkeypatch.setattr(table, "MAX_ROWS", 100)
    with pytest.raises(TooLarge):
        read(SEATS, itertools.count())


def test_a_list_may_repeat_an_item_and_a_python_set_has_one_order():
    found = read_list_field("weights", "Number", pd.Series([2, 1, 2]), READ)
    assert [entry.cells[0] for entry in found.entries] == [2, 1, 2]
    assert cells(SEATS, {64, 1, 32}) == [(1,), (32,), (64,)]


AMOUNTS = st.dictionaries(st.sampled_from(PEOPLE), st.integers(1, 2**64 - 1), min_size=1)


@st.composite
def savers(draw):
    """A way to save rows, and the line of the first row."""
    delimiter, end = draw(st.sampled_from(",;\t")), draw(st.sampled_from(["\n", "\r\n", "\r"]))
    head = [[]] * draw(st.integers(0, 2))
    head += draw(st.sampled_from([[], [["Wer", "Wie viel"]], [["List"], [], ["address", "sats"]]]))
    quoting = draw(st.sampled_from([csv.QUOTE_MINIMAL, csv.QUOTE_ALL]))
    left, right = ([""] * draw(st.integers(0, 2)) for _ in range(2))
    encoding = draw(st.sampled_from(["utf-8", "utf-8-sig", "utf-16", "cp1252"]))

    def save(rows):
        text = io.StringIO(newline="")
        writer = csv.writer(text, delimiter=delimiter, lineterminator=end, quoting=quoting)
        writer.writerows([*left, *row, *right] for row in [*head, *rows])
        return text.getvalue().encode(encoding)

    return save, len(head) + 1


@QUICK
@given(AMOUNTS, savers())
def test_however_a_sheet_is_saved_it_gives_its_entries(amounts, saver):
    assert cells(WINNERS, saver[0](amounts.items())) == [*amounts.items()]


@QUICK
@given(AMOUNTS, savers(), st.data())
def test_one_faulty_cell_is_always_refused_with_its_line(amounts, saver, data):
    rows, (save, first) = [[*row] for row in amounts.items()], saver
    at, part = data.draw(st.integers(0, len(rows) - 1)), data.draw(st.integers(0, 1))
    faults = [["", "alcie", PEOPLE[-1][:-1]], ["", "-1", "1.5", "1,000", "many", "#REF!", 2**64]]
    rows[at][part] = data.draw(st.sampled_from(faults[part]))
    with pytest.raises(InvalidInput, match=f"line {first + at}:"):
        read(WINNERS, save(rows))


TEXTS = st.text(st.characters(codec="utf-8", exclude_characters="\0\ufffd\ufeff"), max_size=7)
TEXTS |= st.text(",;\t\"'\n|a0", max_size=7)


@QUICK
@given(st.dictionaries(TEXTS.map(str.strip).filter(bool), st.integers(0, 99), min_size=1))
def test_texts_stay_as_they_are(stock):
    frame = pd.DataFrame(stock.items(), columns=["key", "value"])
    for given_ in (frame, frame.to_csv(lineterminator="\r\n"), json.dumps(stock)):
        assert cells(STOCK, given_) == [*stock.items()]


WORDS = [*',,;\t\n\n\r"[]{}:', "", "0", "1", "-1", "bob", "key", "value", "Total", "sep=", "null"]
FILES = st.lists(st.sampled_from(WORDS), max_size=14).map("".join) | st.binary(max_size=20)
VALUES = st.recursive(
    st.none() | st.integers(0, 2) | st.floats() | st.sampled_from(WORDS),
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(st.sampled_from(WORDS), inner),
    max_leaves=6,
)


@settings(QUICK, max_examples=sample_size(150))
@given(FILES | VALUES)
def test_any_input_gives_entries_or_a_refusal(given_):
    for of in SHAPES:
        with suppress(InvalidInput):
            found = read(of, given_)
            assert len(dict(found.iter_pairs())) == len(found.entries)
