"""No student can take another's name, or name another's wallet or token."""

from __future__ import annotations

import pickle

import msgspec
import pytest

from grail.bitcoin.network import REGTEST
from grail.bitcoin.tx import Tx, TxIn
from grail.errors import DecodeError, InvalidInput, Refused
from grail.protocol.charms.app import App, identity_of
from grail.storage.class_list import Progress
from grail.storage.store import MemoryStore
from grail.types import OutPoint, Txid, TxOut
from grail.wallet import class_names
from grail.wallet.account import Account
from grail.wallet.class_names import ClassNames, hash_wallet_claim
from grail.wallet.names import Labels
from grail.wallet.payee import script_of
from grail_devnet.class_register import (
    MAX_NAMES,
    ClassRegister,
    StudentReport,
    TokenClaim,
    WalletClaim,
)

ZKBTC = App("t", bytes(32), bytes(32))
ANN, BEN = (Account.generate("alice", REGTEST) for _ in range(2))


@pytest.fixture
def register():
    found = ClassRegister(MemoryStore(), ZKBTC)
    found.record_report("a", StudentReport("ann", [claim("a", ANN)]))
    found.record_report("b", StudentReport("ben", [claim("b", BEN)]))
    return found


def claim(student_id, account, name="alice"):
    signature = account.prove(hash_wallet_claim(student_id, name))
    return WalletClaim(name, bytes(account.internal_key), signature)


def issued(account, name="TOK"):
    """A token that a coin of this account created, and the claim to its name."""
    parent = Tx(2, (TxIn(OutPoint(Txid(bytes(32)), 0)),), (TxOut(9, account.script),))
    token = App("t", identity_of(parent.outpoint(0)), bytes(32))
    return token, TokenClaim(name, str(token), parent.serialize(), 0)


def names(register):
    return ClassNames.parse(register.save())


@pytest.mark.parametrize("name", ["ben", "teacher", "olli", "0lli", "o1l1"])
def test_a_name_that_is_taken_or_looks_so_is_refused(register, name):
    register.enroll_student("b", "olli")  # his old name stays his
    with pytest.raises(Refused) as refusal:
        register.enroll_student("a", name)
    assert refusal.value.rule == "NameTaken"
    assert register.students["a"].name == "ann"


@pytest.mark.parametrize("name", ["", "your name", "<b>", "аnn", "ann\n", "x@ann", "a" * 33])
def test_D5_a_malformed_name_is_refused_and_nobody_joins(register, name):
    with pytest.raises(InvalidInput):
        register.enroll_student("c", name)
    assert set(register.students) == {"a", "b"}


def test_a_student_without_a_name_gets_a_free_one(register):
    register.enroll_student("b", "student-3")
    assert register.enroll_student("c").name == "student-4"


def test_names_stay_taken_when_the_network_is_shared_again(register):
    register.save()
    with pytest.raises(Refused):
        ClassRegister(register.store, ZKBTC).enroll_student("c", "ann")


def test_a_student_cannot_name_anothers_wallet_or_token(register):
    before = names(register)
    token, hers = issued(ANN)
    own_parent = msgspec.structs.replace(issued(BEN)[1], token=str(token))
    no_such_output = msgspec.structs.replace(issued(BEN)[1], vout=1)
    malformed = [TokenClaim("TOK", "t/", b"", 0), issued(BEN, "TOK@ann")[1]]
    wallets = [claim("a", ANN), claim("b", BEN, "x@ann"), WalletClaim("x", b"", b"")]
    register.record_report(
        "b", StudentReport(None, wallets, [hers, own_parent, no_such_output, *malformed])
    )
    assert names(register) == before


def test_equal_names_of_two_students_and_a_local_one_stay_apart(register):
    (hers, first), (his, second) = issued(ANN), issued(BEN)
    register.record_report("a", StudentReport(tokens=[first]))
    register.record_report("b", StudentReport(tokens=[second]))
    store = MemoryStore()
    store.write(class_names.FILE, register.save())
    labels = Labels(store, ZKBTC)
    labels.read_class()
    labels.give("TOK", his)
    assert (labels.format_token(hers), labels.format_token(his)) == ("TOK@ann", "TOK")
    assert (labels.resolve_app("tok@ann"), labels.resolve_app("TOK")) == (hers, his)
    assert labels.names == ("zkBTC", "TOK", "TOK@ann")
    assert labels.owners == {ANN.script: "alice@ann", BEN.script: "alice@ben"}
    assert script_of("alice@ben", store, REGTEST) == BEN.script
    assert pickle.loads(pickle.dumps(labels)).format_token(hers) == "TOK@ann"
    register.enroll_student("a", "anna")
    store.write(class_names.FILE, register.save())
    labels.read_class()
    assert (labels.format_token(hers), labels.owners[ANN.script]) == ("TOK@anna", "alice@anna")


@pytest.mark.parametrize("name", ["zkBTC", "alice", "<i>@ann", "a@ann\n"])
def test_a_teachers_machine_cannot_give_a_local_name(name):
    with pytest.raises(DecodeError):
        ClassNames.parse(ClassNames(tokens={name: ZKBTC}).serialize())


def test_a_solved_exercise_stays_solved_and_a_student_has_limited_room(register):
    register.record_report("a", StudentReport(results={"1a fee": Progress(True, 2)}))
    register.record_report("a", StudentReport(results={"1a fee": Progress(False, 5)}))
    assert register.students["a"].results == {"1a fee": Progress(True, 2)}
    register.record_report(
        "a", StudentReport(tokens=[issued(ANN, f"T{n}")[1] for n in range(MAX_NAMES + 1)])
    )
    assert len(names(register).tokens) == MAX_NAMES


@pytest.mark.parametrize("tag", ["\ud800", "\x1b", "\u202e"])
def test_a_token_with_an_unprintable_tag_gets_no_name_and_spoils_no_other(register, tag):
    token, good = issued(ANN)
    bad = msgspec.structs.replace(good, name="BAD", token=tag + good.token[1:])
    register.record_report("a", StudentReport(tokens=[bad, good]))
    assert names(register).tokens == {"TOK@ann": token}
