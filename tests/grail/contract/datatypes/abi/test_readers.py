"""The shell, the JSON API, a CSV file and a deploy's list read one text in one way."""

import json
from contextlib import suppress
from functools import cache
from types import SimpleNamespace

import numpy as np
import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st
from sample_apps.swap_apps import DEPTH, Shop
from sample_apps.typed_apps import READERS, TYPES, app_with
from scenarios.risks import accept_all_risks

import grail
from grail import U64, Guarded, PooledApp, action
from grail.contract.datatypes.abi.composites import GuardedCoinsType, NoteType
from grail.contract.datatypes.abi.parsing import AppTypeNames, parse_parameter_type
from grail.contract.datatypes.abi.scalars import APP, SCALARS, Internal
from grail.contract.language.texts import encode_text_as_number
from grail.contract.pipeline.pooled_compiler import describe
from grail.errors import InvalidInput
from grail.page.api.values import to_json_value
from grail.simulation.engine.arguments import SimulatedReader
from grail.simulation.reading.views import Views

QUICK = settings(max_examples=25, derandomize=True, deadline=None)
HEX = "1b" * 32
N, BIAS = int(HEX, 16), 1 << 63
SECRET = grail.Secret(7, 0)


@pytest.fixture(scope="module")
def chain():
    with grail.local(1, 1, proofs=False, automine=True) as net:
        yield furnished(net)


@pytest.fixture(scope="module")
def simulation():
    return furnished(grail.simulate())


def furnished(net):
    alice, bob = net.wallet("alice"), net.wallet("bob")
    gold = alice.issue(5, "GOLD").token
    first = {"flag": True, "text": "a", "owner": bob, "token": gold, "bytes": HEX}

    @cache
    def opened(name):
        value = first.get(name, 1 if name in {"u64", "u128", "i64"} else N)
        if name == "exchange":  # it is stored as its adapter
            usd, oil = (alice.issue(DEPTH, token).token for token in ("USD", "OIL"))
            value = alice.deploy(Shop(left=usd, right=oil), name="SHOP")
        app = alice.deploy(app_with(TYPES[name]), items=[value])
        if inner := getattr(app, "inner", None):
            return app, inner.description, inner.reader, inner.make_decoder(inner.get_chain_state())
        state = alice._world.apps[app.contract.identity]
        reader = SimulatedReader(alice._world, state.app)
        return app, state.app.outline, reader, Views(alice._world, state)

    return SimpleNamespace(net=net, alice=alice, bob=bob, gold=gold, opened=opened)


@pytest.fixture(params=["chain", "simulation"])
def world(request):
    return request.getfixturevalue(request.param)


def readings(world, name, text, readers=READERS):
    """What each reader stores for a text; None if it refuses."""
    _, description, reader, _ = world.opened(name)
    found = dict.fromkeys(readers)
    for each in readers:
        with suppress(InvalidInput):
            found[each] = READERS[each](SimpleNamespace(description=description), reader, text)
    return found


NUMBERS = {"16": 16, "016": 16, "+16": 16, "0x10": 16, "0X1f": 31, " 16 ": 16, "'16'": 16, "-0": 0}
NUMBERS |= {"\u0661\u0666": 16, "\u200b16": 16, "0" * 101: 0}
NO_NUMBERS = dict.fromkeys(["", "1_000", "1.0", "1e3", "-0x10", "yes", "@x", str(2**128)])
DIGITS = dict.fromkeys([HEX, HEX.upper(), f"0x{HEX}", f"0X{HEX}", f" {HEX} ", f'"{HEX}"'], N)
DIGITS |= {f"{HEX[:32]}\n{HEX[32:]}": N, HEX[1:]: None, "": None, "bob": None}
IDS = DIGITS | {str(N): N, "ff" * 32: None, "1" * 64: int("1" * 64, 16), "-16": None}
TABLE = {
    "u64": NUMBERS | NO_NUMBERS | {"-16": None, str(2**64): None},
    "u128": NUMBERS | NO_NUMBERS | {str(2**64): 2**64},
    "i64": {text: n + BIAS for text, n in NUMBERS.items()} | NO_NUMBERS | {str(-BIAS): 0},
    "flag": {"yes": 1, "TRUE": 1, "1": 1, " yes ": 1, "No": 0, "false": 0, "0": 0, "y": None, "2": None},
    "text": {text: encode_text_as_number(text) for text in ("0x10", "yes", "@x", "a:b", "'16'", "bob")},
    "hash": IDS | {"0": 0, "0" * 64: 0, "16": None, f"0x{HEX[1:]}": None},
    "key": IDS | {"0": None, "16": None, f"0x{HEX[1:]}": None},
    "oracle": IDS | {"0": None, "16": 16, "0x10": 16, "9" * 64: 10**64 - 1, "nobody": None},
    "seal": IDS | {"16": None, f"0x{HEX[1:]}": int(HEX[1:], 16)},
    "bytes": DIGITS | {"ff" * 32: 2**256 - 1, str(N): None, "0": None},
}  # fmt: skip
"""Each text that has a value here had that value in at least one reader of 0.5.0."""


@pytest.mark.parametrize("name", TABLE)
def test_a_text_has_one_value_wherever_it_is_given(world, name):
    for text, value in TABLE[name].items():
        expected = dict.fromkeys(READERS, value)
        if text == "1.0":  # pandas and spreadsheets save whole numbers so
            expected["csv"] = 1 + BIAS * (name == "i64")
        if (name, text) == ("oracle", "bob"):  # a wallet can be an oracle
            _, _, reader, _ = world.opened(name)
            expected = dict.fromkeys(READERS, reader.prices.derive_signer("bob").key)
        assert readings(world, name, text) == expected, text


def test_an_exchange_is_read_as_its_adapter_wherever_it_is_given(world):
    [stored] = world.opened("exchange")[0].state.items
    for text in "SHOP", "SHOP.adapter", str(stored), str(stored.token), str(stored.adapter):
        assert readings(world, "exchange", text) == dict.fromkeys(READERS, stored.adapter.fe), text
    for text in "GOLD", "bob", "UNKNOWN", "16":
        assert readings(world, "exchange", text) == dict.fromkeys(READERS), text


def test_a_seal_is_also_given_by_its_secret_and_no_error_repeats_that(world):
    readers = ["shell", "api", "csv"]  # in a deploy's list, a comma ends an item
    found = readings(world, "seal", json.dumps(dict(SECRET)), readers)
    assert found == dict.fromkeys(readers, SECRET.seal)
    _, description, reader, _ = world.opened("seal")
    for read in READERS.values():
        with pytest.raises(InvalidInput) as caught:
            read(SimpleNamespace(description=description), reader, "424242")
        assert "424242" not in str(caught.value)


def test_each_registered_type_is_tested_here(simulation):
    tested = {simulation.opened(name)[1].get_method("put").types["value"] for name in TYPES}
    tested.add(APP)  # the table of pairs reads it: it needs an app with an interface
    assert tested == {each for each in SCALARS.values() if not isinstance(each, Internal)}


def round_trip(world, name, value):
    app, description, reader, names = world.opened(name)
    type_ = description.get_method("put").types["value"]
    stored = type_.from_python(value, reader)
    shown = type_.to_python(stored, names)
    assert type_.from_python(shown, reader) == stored
    assert readings(world, name, str(shown)) == dict.fromkeys(READERS, stored)
    assert type_.to_json(stored, names) == to_json_value(shown)
    sent = json.loads(json.dumps(to_json_value(shown)))
    assert type_.from_python(type_.from_json(sent), reader) == stored
    return app, shown


LARGE = st.integers(1 << 64, (1 << 253) - 1)
VALUES = {
    "u64": st.integers(0, 2**64 - 1),
    "u128": st.integers(0, 2**128 - 1),
    "i64": st.integers(-BIAS, BIAS - 1),
    "flag": st.booleans(),
    "text": st.text("aZ09é語@:=\"'-", min_size=1, max_size=10),
    "hash": LARGE | st.just(0),
    "key": LARGE,
    "oracle": st.integers(1, (1 << 253) - 1),
    "seal": LARGE,
    "bytes": st.binary(min_size=32, max_size=32),
}


@pytest.mark.parametrize("name", VALUES)
@QUICK
@given(data=st.data())
def test_what_is_shown_is_read_again(simulation, name, data):
    round_trip(simulation, name, data.draw(VALUES[name]))


@pytest.mark.filterwarnings("ignore:.*same sealed secret")
@pytest.mark.parametrize("name", TYPES)
def test_a_value_of_a_state_goes_through_an_action_unchanged(world, name):
    [value] = world.opened(name)[0].state.items
    app, shown = round_trip(world, name, value)
    with accept_all_risks():  # the state has this seal already
        assert shown == value == world.alice.use(app.put(value)).events[0].value


def test_numpy_values_are_arguments_and_a_trace_shows_them_as_python_does(world):
    for name, value in (("flag", np.True_), ("flag", np.False_), ("u64", np.uint8(7))):
        receipt = world.alice.use(world.opened(name)[0].put(value))
        assert repr(world.net.trace(receipt).calls[0].arguments) == repr({"value": value.item()})
    for wrong in (np.int64(1), np.array([True]), 1):
        with pytest.raises(InvalidInput):
            world.alice.use(world.opened("flag")[0].put(wrong))
    with pytest.raises(InvalidInput):
        world.alice.use(world.opened("u64")[0].put(np.True_))


class Secret(PooledApp):
    """The app and its coin have the names of the SDK's types."""

    class Note(Guarded):
        n: U64

    seal: grail.Seal

    @action
    def show(self, tx, secret: grail.Secret):
        tx.require(secret.opens(self.seal), "another secret")
        tx.open(self.Note(n=secret.number))

    @action
    def close(self, tx, note: Note):
        tx.close(note)


def test_an_app_and_its_coins_may_have_the_names_of_types(world):
    assert isinstance(describe(Secret).get_method("close").types["note"], GuardedCoinsType)
    assert isinstance(parse_parameter_type("Note"), NoteType)
    app = world.alice.deploy(Secret, seal=SECRET)
    world.alice.use(app.show({part: str(n) for part, n in SECRET.items()}))
    world.alice.use(app.close(np.int64(app.positions[0].serial)))
    assert not app.positions


PIECES = ["list[", "Signed[", "]", "[1..8]", "Number", "Root", "Loan", ", ", ",", ".", "box", " a:"]


@settings(QUICK, max_examples=200)
@given(st.lists(st.sampled_from(PIECES), max_size=7).map("".join), st.text(max_size=9))
@example("list[Root][1..8]", "1")
@example("Signed[Loan a:Future]", "")
def test_any_text_of_a_strangers_description_is_a_type_with_the_same_bytes(written, word):
    type_ = parse_parameter_type(written, AppTypeNames(("Loan",), None, ("box",)))
    assert type_.name == written
    with suppress(InvalidInput):
        type_.from_text(word)
