"""`children`, `leaves` and `build` agree with each other, and with how values are decoded."""

import json

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from grail.contract.datatypes.abi.composites import Items, ListOf
from grail.contract.datatypes.abi.defined import (
    EnumType,
    OptionalType,
    RecordType,
    TupleType,
    count_words,
)
from grail.contract.datatypes.abi.parsing import parse_parameter_type
from grail.contract.datatypes.abi.results import Results, pack_results
from grail.contract.datatypes.abi.scalars import BOOL, BYTES32, I64, OWNER, U64, U128, get_scalar
from grail.errors import InvalidInput

TIER = EnumType("Tier", {"BASIC": 0, "GOLD": 1}, "", has_zero=True)


def make_optional(inner):
    return OptionalType("", {"is_set": BOOL, "value": inner})


def nest(types):
    fields = st.dictionaries(st.sampled_from(["a", "b", "value"]), types, min_size=1)
    return st.one_of(
        fields.map(lambda parts: RecordType("Group", parts)),
        st.lists(types, min_size=1, max_size=3).map(TupleType),
        types.filter(lambda type_: not isinstance(type_, OptionalType)).map(make_optional),
    )


TYPES = st.recursive(
    st.sampled_from([U64, I64, U128, BOOL, OWNER, BYTES32, TIER]), nest, max_leaves=4
)
JOB = RecordType("Job", {"tier": TIER, "pay": make_optional(U64), "span": TupleType([U64, U64])})


def flatten(value):
    if isinstance(value, tuple):
        return [leaf for part in value for leaf in flatten(part)]
    return [] if value is None else [value]


@settings(max_examples=60, deadline=None)
@given(TYPES, st.randoms(use_true_random=False), st.booleans())
def test_build_and_leaves_are_inverses(type_, random, is_result):
    if is_result:
        type_ = Results(json.dumps([I64.name, {"inner": type_.name}]))
    drawn = {}

    def draw_leaf(path, leaf_type):
        assert path not in drawn
        assert not leaf_type.children
        drawn[path] = random.getrandbits(leaf_type.bits)
        return drawn[path]

    stored = type_.build(draw_leaf, "x")
    leaves = list(type_.iter_leaves(stored, "x"))
    numbers = {leaf.path: leaf.number for leaf in leaves}
    present = [leaf for leaf in leaves if leaf.number is not None]

    assert list(numbers) == list(drawn) == [leaf.path for leaf in type_.iter_leaves(None, "x")]
    assert all(leaf.number == drawn[leaf.path] for leaf in present)
    assert type_.build(lambda path, _: numbers[path], "x") == stored
    decoded = [leaf.type.to_python(leaf.number) for leaf in present if not leaf.is_presence_flag]
    assert decoded == flatten(type_.to_python(stored))


@pytest.mark.parametrize(("pay", "is_set"), [(None, 0), (0, 1)])
def test_leaves_tell_none_from_zero(pay, is_set):
    leaves = list(JOB.iter_leaves(JOB.from_python(("GOLD", pay, (3, 4)), None), "job"))
    assert leaves == [
        ("job.tier", TIER, 1),
        ("job.pay?", BOOL, is_set),
        ("job.pay", U64, pay),
        ("job.span[0]", U64, 3),
        ("job.span[1]", U64, 4),
    ]
    assert sum(count_words(leaf.type) for leaf in leaves) == JOB.pieces


@pytest.mark.parametrize(
    ("type_", "stored", "numbers"),
    [
        (ListOf((U64,), 1, 2), Items(((7,), (8,))), {"x[0]": 7, "x[1]": 8}),
        (ListOf((OWNER, U64), 1, 1), Items(((7, 8),)), {"x[0][0]": 7, "x[0][1]": 8}),
        (parse_parameter_type("Signed[Pay to:Owner n:Number]"), (7, 8), {"x.to": 7, "x.n": 8}),
        (Results('["Number",{"to":"Owner"}]'), pack_results([7, 8]), {"x[0]": 7, "x[1].to": 8}),
        (Results("Bytes32"), pack_results([1, 2]), {"x": (1 << 128) + 2}),
    ],
)
def test_lists_messages_and_results_have_leaves(type_, stored, numbers):
    assert {leaf.path: leaf.number for leaf in type_.iter_leaves(stored, "x")} == numbers
    assert type_.build(lambda path, _: numbers[path], "x") == stored


def test_a_list_is_built_with_the_requested_length():
    assert ListOf((U64,), 0, 8).build(lambda *_: 5, length=0) == Items(())


def test_a_tuple_is_encoded_as_a_record_and_decoded_as_a_tuple():
    pair = get_scalar(RecordType("tuple", {"item0": U64, "item1": I64}).name)
    stored = pair.from_python((3, -4), None)
    assert repr(pair.to_python(stored)) == "(3, -4)"
    for text in ("3:-4", "[3, -4]", '{"1": -4, "0": 3}', pair.to_json(stored)):
        assert pair.from_python(pair.from_text(text), None) == stored
    for text in ("3", "[3, 4, 5]", "[3,"):
        with pytest.raises(InvalidInput):
            pair.from_text(text)
