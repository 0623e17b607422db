"""Names in results equal the things that they name, and those things work as keys."""

from __future__ import annotations

import copy
import dataclasses
import json
import pickle

import pytest

from grail import NOBODY, SATS
from grail.protocol.charms.app import App, script_fe
from grail.storage.store import MemoryStore
from grail.wallet.named_values import ByOwner, Gets, OwnerName, TokenName
from grail.wallet.names import Labels

ZKBTC, GOLD, TIN, LEAD = (App("t", bytes([n]) * 32, bytes(32)) for n in range(4))
ALICE, BOB = (type("Wallet", (), {"script": script})() for script in (b"a", b"b"))
WHO = OwnerName("alice", script_fe(b"a"), "bcrt1alice")


@pytest.fixture
def labels():
    made = Labels(MemoryStore(), ZKBTC)
    made.give("GOLD", GOLD)
    made.give("TIN", TIN)
    return made


@pytest.mark.parametrize(
    ("name", "same", "other"),
    [
        (WHO, [ALICE, "alice", "bcrt1alice", OwnerName("amy", WHO.number)], [BOB, "", NOBODY, 0]),
        (OwnerName("nobody", 0), [NOBODY, "nobody"], [ALICE, "", OwnerName("nobody", 5)]),
        (TokenName("GOLD", GOLD), [GOLD, "GOLD", GOLD.contract], [TIN, "TIN", ALICE, None]),
    ],
)
def test_a_name_equals_its_thing_and_no_other(name, same, other):
    for each in (name, pickle.loads(pickle.dumps(name)), copy.deepcopy(name)):
        for thing in same:
            assert (each == thing, thing == each, each != thing) == (True, True, False)
        for thing in other:
            assert (each == thing, each != thing) == (False, True)
        assert json.loads(json.dumps({each: each})) == {str(name): str(name)}
        assert {str(name): 1}[each] == 1


def test_a_missing_token_lists_the_keys(labels):
    with pytest.raises(KeyError, match="zkBTC"):
        Gets({"zkBTC": 70}, labels)["BTC"]


def test_a_token_is_a_key_in_every_form(labels):
    gets = Gets({"GOLD": 70, "sats": -5, str(LEAD): 1}, labels)
    for key in (GOLD, GOLD.contract, "GOLD", "gold", str(GOLD), TokenName("AU", GOLD)):
        assert (gets[key], gets.get(key, 0), key in gets) == (70, 70, True)
    for key in (TIN, "TIN", "t/x", "other", 5, None):
        assert (gets.get(key, 0), key in gets) == (0, False)
        with pytest.raises(KeyError):
            gets[key]
    labels.give("LEAD", LEAD)
    assert gets == {GOLD: 70, SATS: -5, LEAD: 1} == gets
    assert gets != {GOLD: 70, "GOLD": 70, SATS: -5, LEAD: 1}
    assert gets != {TIN: 70, SATS: -5, LEAD: 1}


def test_amounts_stay_with_their_token_when_its_name_goes_to_another(labels):
    gets = Gets({"GOLD": 70}, labels)
    labels.pass_on("GOLD")
    labels.give("GOLD", LEAD)
    for each in (gets, Gets(gets, labels), pickle.loads(pickle.dumps(gets))):
        assert (each.get(GOLD, 0), each.get(LEAD, 0), each["GOLD"]) == (70, 0, 70)


def test_a_pickle_knows_its_own_tokens_and_no_others(labels):
    holder = dataclasses.make_dataclass("Holder", ["gets"])(Gets({"GOLD": 70}, labels))
    assert pickle.loads(pickle.dumps(holder.gets))[GOLD] == 70
    assert b"TIN" not in pickle.dumps(holder.gets)
    assert dataclasses.asdict(holder) == {"gets": {"GOLD": 70}}


def test_an_owner_is_a_key_in_every_form():
    paid = ByOwner({WHO: 3})
    assert (paid[ALICE], paid["alice"], paid["bcrt1alice"], paid.get(BOB)) == (3, 3, 3, None)
    assert pickle.loads(pickle.dumps(paid))[ALICE] == 3
    assert [type(key) for key in paid] == [str]
