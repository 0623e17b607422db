"""What is kept for a network's user: the same on disk as in memory, and never half of it."""

from __future__ import annotations

import os
import threading
from collections.abc import Callable
from pathlib import Path

import pytest

from grail.bitcoin.network import REGTEST
from grail.errors import InvalidInput, Unavailable
from grail.storage.store import DiskStore, MemoryStore, Store
from grail.wallet.account import Account


@pytest.fixture(params=["disk", "memory"])
def store(request: pytest.FixtureRequest, tmp_path: Path) -> Store:
    return DiskStore.open(tmp_path) if request.param == "disk" else MemoryStore()


def test_files_are_read_listed_and_removed_by_name(store: Store) -> None:
    assert store.read("labels.json") is None
    assert store.list_names("wallets") == []
    store.write("labels.json", b"1")
    store.write("wallets/bob", b"2")
    store.write("wallets/alice", b"3", lasting=True)
    store.write("wallets/alice", b"4")
    assert store.read("wallets/alice") == b"4"
    assert store.list_names("wallets") == ["alice", "bob"]
    store.remove("wallets/alice")
    store.remove("wallets/alice")
    assert store.read("wallets/alice") is None
    assert store.read("labels.json") == b"1"


def test_what_is_there_is_not_created_again(store: Store) -> None:
    store.create("wallets/alice", b"1")
    with pytest.raises(FileExistsError):
        store.create("wallets/alice", b"2")
    assert store.read("wallets/alice") == b"1"


def test_a_key_is_found_in_the_store_that_it_was_made_in(store: Store) -> None:
    assert Account.find(store, "wallets/alice.json", REGTEST) is None
    made = Account.create_in(store, "wallets/alice.json", REGTEST)
    found = Account.find(store, "wallets/alice.json", REGTEST)
    assert found is not None
    assert (found.name, found.script) == ("alice", made.script)
    with pytest.raises(InvalidInput, match="exists already"):
        Account.create_in(store, "wallets/alice.json", REGTEST)


def add_lines(store: Store, count: int) -> None:
    for _ in range(count):
        with store.hold_lock():
            store.write("lines", (store.read("lines") or b"") + b"x")


@pytest.mark.parametrize("again", [DiskStore.open, lambda _: None])
def test_two_who_change_a_file_under_the_lock_lose_nothing(
    tmp_path: Path, again: Callable[[Path], Store | None]
) -> None:
    """Two stores of one folder, as two programs have them, or two threads with one in memory."""
    first: Store = again(tmp_path) or MemoryStore()
    stores = [first, again(tmp_path) or first]
    threads = [threading.Thread(target=add_lines, args=(each, 200)) for each in stores]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert first.read("lines") == b"x" * 400


def test_memory_goes_back_to_a_copy() -> None:
    store = MemoryStore()
    store.write("wallets/alice", b"1")
    before = store.copy()
    store.write("wallets/alice", b"2")
    store.write("wallets/bob", b"3")
    for _ in range(2):  # what is done after it does not change the copy
        store.restore(before)
        assert store.list_names("wallets") == ["alice"]
        assert store.read("wallets/alice") == b"1"
        store.write("wallets/alice", b"4")


def test_files_on_disk_are_closed_and_halves_are_not_listed(tmp_path: Path) -> None:
    DiskStore.open(tmp_path).write("sent/one", b"1")
    assert (tmp_path / "sent").stat().st_mode & 0o777 == 0o700
    assert (tmp_path / "sent" / "one").stat().st_mode & 0o777 == 0o600
    (tmp_path / "sent" / f".two.{os.getpid()}.0123abcd").touch()  # its writer lives
    (tmp_path / "sent" / ".two.4194305.0123abcd").touch()  # beyond the highest process id
    assert DiskStore(tmp_path).list_names("sent") == ["one"]
    DiskStore.open(tmp_path)
    assert {path.name for path in (tmp_path / "sent").iterdir()} == {
        "one",
        f".two.{os.getpid()}.0123abcd",
    }


@pytest.mark.parametrize("name", ["wallets", "unfinished", "sent"])
def test_D8_a_store_in_which_others_may_enter_a_folder_is_not_opened(
    tmp_path: Path, name: str
) -> None:
    (tmp_path / name).mkdir()
    (tmp_path / name).chmod(0o755)
    with pytest.raises(InvalidInput, match="expected 0700"):
        DiskStore.open(tmp_path)


def test_a_folder_that_is_gone_has_typed_errors(tmp_path: Path) -> None:
    """As when the devnet was stopped; it is not made anew."""
    store = DiskStore.open(tmp_path)
    (tmp_path / "wallets").rmdir()
    assert store.read("wallets/alice") is None
    store.remove("wallets/alice")
    with pytest.raises(InvalidInput, match="cannot be read"):
        store.list_names("wallets")
    with pytest.raises(Unavailable, match="cannot be written"):
        store.write("wallets/alice", b"1")
    with pytest.raises(Unavailable, match="cannot be written"), store.hold_lock():
        pass
    with pytest.raises(InvalidInput, match="cannot be read"):
        store.read("sent")  # a folder, not a file


def test_a_file_may_lie_in_a_folder_that_the_store_did_not_have(store: Store) -> None:
    """Else a new kind of file works in memory, where most tests run, and fails on a devnet."""
    store.write("results/first", b"1")
    assert (store.list_names("results"), store.read("results/first")) == (["first"], b"1")
