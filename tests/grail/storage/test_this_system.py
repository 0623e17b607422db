"""What files and locks guarantee on every system. The campaign `windows` runs this under Wine."""

import os
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import pytest

from grail.errors import CoinsTaken
from grail.payments.coin_locks import CoinLocks
from grail.storage.network_file import start_time
from grail.storage.store import WALLETS, DiskStore
from grail.storage.this_system import system
from grail.types import OutPoint

PREAMBLE = """
import os, sys
from pathlib import Path
from grail.storage.store import DiskStore

store = DiskStore(Path(sys.argv[1]))

def pause(*_):
    print("paused", flush=True)
    sys.stdin.read()
"""


@pytest.fixture
def store(tmp_path):
    return DiskStore.open(tmp_path)


@contextmanager
def pause_and_kill(folder, program):
    """Run a program until it calls `pause`, and kill it after the block."""
    command = [sys.executable, "-c", PREAMBLE + program, str(folder)]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        try:
            assert process.stdout.readline().strip() == b"paused"
            yield process
        finally:
            process.kill()


def test_a_coin_and_the_store_are_locked_until_their_process_is_killed(store, tmp_path):
    coin = OutPoint.from_text(f"{'ab' * 32}:0")
    program = f"""
from grail.payments.coin_locks import CoinLocks
from grail.types import OutPoint
with CoinLocks(store).lock([OutPoint.from_text("{coin}")]):
    print("paused", flush=True)
    input()
    with store.hold_lock():
        pause()
"""
    handle = system.open_folder_lock(tmp_path / WALLETS)
    with pause_and_kill(tmp_path, program) as process:
        with pytest.raises(CoinsTaken), CoinLocks(store).lock([coin]):
            pass
        process.stdin.write(b"\n")
        process.stdin.flush()
        process.stdout.readline()
        with pytest.raises(BlockingIOError):
            system.lock_file(handle, wait=False)
    os.close(handle)
    assert start_time(process.pid) is None
    with CoinLocks(store).lock([coin]):
        assert store.list_names(WALLETS) == []


def test_a_killed_writer_leaves_the_old_content_and_no_temporary_file(store, tmp_path):
    store.write("file", b"old")
    with pause_and_kill(tmp_path, "os.fsync = pause\nstore.write('file', b'new', lasting=True)"):
        DiskStore.open(tmp_path)
        [temp_path] = tmp_path.glob(".file.*")
    assert DiskStore.open(tmp_path).read("file") == b"old"
    assert not temp_path.exists()


def test_no_update_is_lost_while_others_read_the_file(store):
    def increment(_):
        assert store.read("count").isdigit()
        with store.hold_lock():
            store.write("count", b"%d" % (int(store.read("count")) + 1))

    store.write("count", b"0")
    with ThreadPoolExecutor(4) as pool:
        list(pool.map(increment, range(60)))
    assert store.read("count") == b"60"


def test_a_key_keeps_its_bytes_and_is_never_overwritten(store):
    key = b"\n\r\n\x1a\xff"  # the text mode of Windows changes line ends, and stops at Ctrl-Z
    store.create("key", key)
    with pytest.raises(FileExistsError):
        store.create("key", b"other")
    assert store.read("key", secret=True) == key
