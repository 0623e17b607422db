"""The cache of verified spells saves checks, and never changes a verdict."""

from __future__ import annotations

import errno
import fcntl
import math
import os
import runpy
import shutil
import subprocess
import sys
from dataclasses import replace
from pathlib import Path
from unittest.mock import Mock

import pytest
from generators import spellbook as book
from generators.spellbook import NETWORK, TOKEN, ZKBTC, Draft, person

import grail
from grail import _IMPORT_TIME_NS, native
from grail.bitcoin.network import SIGNET
from grail.contract.circuits.key_cache import Cache
from grail.errors import ProofInvalid, SpellIncorrect
from grail.payments.session import Session
from grail.protocol.charms.roster_record import Record
from grail.protocol.charms.rules import RULES, CheckedTx, correct
from grail.wallet import spell_cache
from grail.wallet.ledger import Ledger
from grail.wallet.spell_cache import open_spell_cache
from grail.zk import groth16


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch) -> Path:
    """Turn the cache on, in an empty folder."""
    root = tmp_path / "cache"
    monkeypatch.setattr(spell_cache, "cache_root", lambda: root)
    monkeypatch.setattr(spell_cache, "open_spell_cache", open_spell_cache)
    # As in a process that started after the last change of any file.
    monkeypatch.setattr(grail, "_IMPORT_TIME_NS", math.inf)
    return root / "spells"


@pytest.fixture
def verifier(monkeypatch) -> Mock:
    """Accept and count the spellbook's placeholder proofs."""
    mock = Mock(return_value=None)
    monkeypatch.setattr(native, "groth16_verify", mock)
    return mock


def judge(draft: Draft, rules=RULES) -> CheckedTx | str:
    """Return the checked transaction, or the name of the broken rule."""
    prevouts = [prevout for _, prevout in draft.inputs]
    try:
        return correct(
            draft.tx(), prevouts, draft.bundles, draft.record, draft.network, rules=rules
        )
    except SpellIncorrect as error:
        return error.rule


def judge_with_cache(draft: Draft, network=NETWORK) -> CheckedTx | str:
    """Judge as a new process does."""
    cache = open_spell_cache(network)
    verdict = judge(draft, cache.rules)
    cache.save()
    return verdict


@pytest.mark.parametrize(
    "make", [book.deploy, book.peg_in, book.create, book.swap, book.batch, book.new_roster]
)
def test_a_spell_is_verified_once_and_keeps_its_verdict(make, verifier) -> None:
    verdicts = [judge_with_cache(make()) for _ in range(2)]
    assert verifier.call_count == 1
    assert verdicts == [judge(make())] * 2


def test_a_failure_is_not_cached(verifier) -> None:
    verifier.side_effect = ProofInvalid("forged")
    cache = open_spell_cache(NETWORK)
    assert [judge(book.swap(), cache.rules) for _ in range(2)] == ["ProofInvalid"] * 2
    cache.save()
    assert judge_with_cache(book.swap()) == "ProofInvalid"


def spending(draft: Draft, **changes) -> Draft:
    """The same transaction, with another coin at its first input."""
    (outpoint, prevout), *others = draft.inputs
    return replace(draft, inputs=[(outpoint, replace(prevout, **changes)), *others])


CHANGES = {
    "burned input": (book.transfer, lambda d: spending(d, charms={})),
    "fewer units": (book.transfer, lambda d: spending(d, charms={TOKEN.token: 999})),
    "other sats": (book.peg_out, lambda d: spending(d, sats=600_000)),
    "other script": (book.peg_out, lambda d: spending(d, script=person("eve"))),
    "other transaction": (book.batch, lambda d: replace(d, locktime=0)),
    "no roster": (book.peg_in, lambda d: replace(d, record=Record(ZKBTC))),
    "other chain": (book.issue, lambda d: replace(d, network=replace(NETWORK, chain=SIGNET))),
    "missing bundle": (book.issue, lambda d: replace(d, bundles={})),
    "wrong bundle": (book.issue, lambda d: replace(d, bundles={TOKEN.vk: book.CEREMONY})),
}


@pytest.mark.usefixtures("verifier")
@pytest.mark.parametrize(("make", "change"), CHANGES.values(), ids=CHANGES)
def test_an_entry_holds_only_for_what_was_verified(make, change) -> None:
    changed = change(make())
    broken_rule = judge(changed)
    assert isinstance(broken_rule, str)
    assert judge_with_cache(changed) == broken_rule
    assert isinstance(judge_with_cache(make()), CheckedTx)
    assert judge_with_cache(changed) == broken_rule


def test_a_replaced_verifier_adds_no_entry(monkeypatch) -> None:
    with monkeypatch.context() as patch:
        patch.setattr(groth16, "verify", book.yes)
        assert isinstance(judge_with_cache(book.swap()), CheckedTx)
    assert judge_with_cache(book.swap()) == "ProofInvalid"


def test_a_verifier_replaced_before_the_import_adds_no_entry(folder, monkeypatch) -> None:
    with monkeypatch.context() as patch:
        patch.setattr(groth16, "verify", book.yes)
        fresh_module = runpy.run_path(spell_cache.__file__)
        cache = fresh_module["SpellCache"](Cache(folder), NETWORK, b"code")
        assert isinstance(judge(book.swap(), cache.rules), CheckedTx)
    assert judge(book.swap(), cache.rules) == "ProofInvalid"
    cache.save()
    assert not folder.exists()


def test_changed_code_verifies_again(verifier, tmp_path, monkeypatch) -> None:
    monkeypatch.setattr(spell_cache, "_PACKAGE", tmp_path)
    for text in ("old", "new"):
        (tmp_path / "codec.py").write_text(text)
        judge_with_cache(book.swap())
    monkeypatch.setattr(spell_cache, "compute_compiler_digest", lambda: b"another extension")
    judge_with_cache(book.swap())
    assert verifier.call_count == 3


@pytest.mark.usefixtures("verifier")
@pytest.mark.parametrize("name", ["codec.py", "_native.so"])
def test_an_upgrade_turns_the_cache_off_in_a_running_process(
    name, folder, tmp_path, monkeypatch
) -> None:
    monkeypatch.setattr(spell_cache, "_PACKAGE", tmp_path)
    monkeypatch.setattr(grail, "_IMPORT_TIME_NS", _IMPORT_TIME_NS - 10**9)  # file times are coarse
    cache = open_spell_cache(NETWORK)
    (tmp_path / name).write_text("new")
    os.utime(tmp_path / name, (0, 0))
    judge(book.swap(), cache.rules)
    cache.save()
    assert list(folder.iterdir()) == []
    assert open_spell_cache(NETWORK) is None


def test_all_code_that_the_rules_import_is_hashed() -> None:
    code = """
import sys, grail.protocol.charms.history
for name, module in list(sys.modules.items()):
    if name.startswith("grail.") and not hasattr(module, "__path__"):
        print(module.__file__)
"""
    lines = subprocess.check_output([sys.executable, "-c", code], text=True).splitlines()
    imported = {Path(line) for line in lines if line.endswith(".py")}
    assert Path(groth16.__file__) in imported
    assert imported - set(spell_cache._list_sources()) == set()


DAMAGE = {
    "emptied": lambda file: file.write_bytes(b""),
    "truncated": lambda file: file.write_bytes(file.read_bytes()[:-1]),
    "overwritten": lambda file: file.write_bytes(bytes(32) + file.read_bytes()[32:]),
    "deleted": lambda file: shutil.rmtree(file.parents[1]),
}


@pytest.mark.parametrize("damage", DAMAGE.values(), ids=DAMAGE)
def test_a_damaged_file_is_rebuilt(damage, folder, verifier) -> None:
    verdict = judge_with_cache(book.swap())
    damage(*folder.iterdir())
    assert [judge_with_cache(book.swap()) for _ in range(2)] == [verdict] * 2
    assert verifier.call_count == 2


def test_a_lock_on_the_file_stops_nothing(folder, verifier) -> None:
    judge_with_cache(book.swap())
    (path,) = folder.iterdir()
    with path.open("rb") as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        for make in (book.issue, book.swap, book.issue):
            judge_with_cache(make())
    assert verifier.call_count == 2


@pytest.mark.parametrize("code", [errno.EROFS, errno.ENOSPC])
def test_an_unwritable_cache_is_still_read(code, verifier, monkeypatch) -> None:
    judge_with_cache(book.swap())
    with monkeypatch.context() as patch:  # a mode would not stop root
        patch.setattr(os, "open", Mock(side_effect=OSError(code, os.strerror(code))))
        for make in (book.issue, book.swap, book.issue):
            assert isinstance(judge_with_cache(make()), CheckedTx)
    assert verifier.call_count == 3


@pytest.mark.usefixtures("verifier")
def test_a_folder_that_others_can_write_is_not_used(folder) -> None:
    cache = open_spell_cache(NETWORK)
    judge(book.swap(), cache.rules)
    folder.chmod(0o777)
    cache.save()
    assert list(folder.iterdir()) == []
    assert open_spell_cache(NETWORK) is None


def test_two_writers_keep_each_others_entries(verifier) -> None:
    caches = {make: open_spell_cache(NETWORK) for make in (book.swap, book.issue)}
    for make, cache in caches.items():
        judge(make(), cache.rules)
        cache.save()
    for make in caches:
        judge_with_cache(make())
    assert verifier.call_count == 2


def test_a_full_file_drops_unused_entries(verifier, monkeypatch) -> None:
    monkeypatch.setattr(spell_cache, "MAX_SPELLS", 2)
    judge_with_cache(book.swap())
    judge_with_cache(book.batch())
    for _ in range(2):
        cache = open_spell_cache(NETWORK)
        judge(book.swap(), cache.rules)
        judge(book.issue(), cache.rules)
        cache.save()
    assert verifier.call_count == 3
    judge_with_cache(book.batch())
    assert verifier.call_count == 4


def test_the_least_recently_used_files_are_deleted(folder, verifier, monkeypatch) -> None:
    monkeypatch.setattr(spell_cache, "MAX_FILES", 2)
    for name in "abaca":
        judge_with_cache(book.swap(), replace(NETWORK, grail_outpoint=book.outpoint(name)))
        for path in folder.iterdir():  # file times may be coarse
            os.utime(path, (0, path.stat().st_mtime - 100))
    assert len(list(folder.iterdir())) == 2
    assert verifier.call_count == 3


# ---- sessions, with real proofs


@pytest.fixture(scope="module")
def shared():
    with grail.local(operators=1, quorum=1) as net:
        net.wallet("alice").issue(1_000, "OLD")
        net.mine()
        yield net


@pytest.fixture
def net(shared):
    with shared.undo():
        yield shared


@pytest.fixture
def open_session(net, tmp_path, monkeypatch):
    """Open a session as `grail.connect` does. Returns it, and how many proofs it verified."""
    first = net.session
    configuration = tmp_path / "configuration.json"
    configuration.write_text(first.configuration.to_json())
    file = replace(first.file, folder=tmp_path / "network", configuration=configuration)

    def open_and_count() -> tuple[Session, int]:
        counter = Mock(wraps=native.groth16_verify)
        with monkeypatch.context() as patch:
            patch.setattr(native, "groth16_verify", counter)
            session = net.portal.call(Session.open, file, first.apps, "full", None, first.node)
        assert_same_as_uncached(net, session.ledger)
        return session, counter.call_count

    return open_and_count


def assert_same_as_uncached(net, ledger: Ledger) -> None:
    uncached = Ledger(ledger.node, ledger.network, net.session.zkbtc, ledger.bundles.values())
    net.portal.call(uncached.follow_node)
    assert ledger.state_hash() == uncached.state_hash()
    for tx in uncached.iter_newest_first():
        assert ledger.get_verdict(tx.txid) == uncached.get_verdict(tx.txid)


def test_a_new_session_verifies_only_new_proofs(net, open_session) -> None:
    assert [open_session()[1] for _ in range(2)] == [2, 0]
    net.wallet("alice").issue(5, "NEW")
    assert open_session()[1] == 1
    net.mine()
    assert open_session()[1] == 0


def test_a_session_opens_without_a_cache_folder(folder, open_session) -> None:
    folder.parent.write_text("a file")
    assert [open_session()[1] for _ in range(2)] == [2, 2]


def test_the_cache_survives_an_undo_and_a_reorg(net, open_session) -> None:
    with net.undo():
        undone = net.wallet("alice").issue(5, "NEW").txid
        net.mine()
        session, _ = open_session()
    net.wallet("alice").issue(6, "NEW")
    net.mine(2)
    net.portal.call(session.ledger.follow_node)  # to this session, the undo is a reorg
    assert session.ledger.get_verdict(undone) is None
    assert_same_as_uncached(net, session.ledger)
    assert open_session()[1] == 1


def test_closing_saves_outside_the_networks_folder(net, open_session) -> None:
    """So saved states lack the cache, and a deleted network's folder stays deleted."""
    session, _ = open_session()
    net.wallet("alice").issue(5, "NEW")
    net.portal.call(session.refresh)
    shutil.rmtree(session.file.folder)
    net.portal.call(session.close)
    assert not session.file.folder.exists()
    assert open_session()[1] == 0


def test_other_rules_add_no_entry(net, open_session) -> None:
    session, _ = open_session()
    session.ledger.judge_by([])
    net.wallet("alice").issue(5, "NEW")
    net.portal.call(session.refresh)
    net.portal.call(session.close)
    assert open_session()[1] == 1


def test_a_local_network_and_its_enclaves_use_no_cache(net, folder) -> None:
    with net.connect() as other:
        other.wallet("alice").issue(5, "NEW")
    assert not folder.exists()
