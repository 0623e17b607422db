"""Chosen coins: held for one call, seen by all programs of a user, and free when it is over."""

from __future__ import annotations

import contextlib
import json
import random
import re
import subprocess
import sys
from pathlib import Path

import pytest

from grail.calls.open_payments import acknowledged_on_return
from grail.errors import CoinsTaken, DecodeError, TooNew
from grail.payments.coin_locks import CoinLocks
from grail.storage.store import CLAIMS, DiskStore
from grail.types import OutPoint, Txid

ONE, TWO, THREE = (OutPoint(Txid(bytes(32)), index) for index in range(3))

HOLDS = """
import sys
from pathlib import Path
from grail.storage.store import DiskStore
from grail.payments.coin_locks import CoinLocks
from grail.types import OutPoint, Txid
with CoinLocks(DiskStore(Path(sys.argv[1]))).lock([OutPoint(Txid(bytes(32)), 0)]):
    print("held", flush=True)
    sys.stdin.read()
"""


@pytest.fixture
def store(tmp_path: Path) -> DiskStore:
    return DiskStore.open(tmp_path)


def test_coins_are_held_all_or_none_and_for_the_call_alone(store: DiskStore) -> None:
    first, second = CoinLocks(store), CoinLocks(store)
    with first.lock([ONE, TWO]):
        assert second.read_locked_coins() == {ONE, TWO}
        with pytest.raises(CoinsTaken, match=str(TWO)), second.lock([TWO, THREE]):
            pass
        assert second.read_locked_coins() == {ONE, TWO}
        with second.lock([THREE]):
            assert first.read_locked_coins() == {ONE, TWO, THREE}
    assert second.read_locked_coins() == set()
    assert store.read(CLAIMS) is None
    with pytest.raises(ZeroDivisionError), first.lock([ONE]):
        _ = 1 // 0
    assert second.read_locked_coins() == set()


def test_another_program_sees_them_until_it_dies(store: DiskStore, tmp_path: Path) -> None:
    claims = CoinLocks(store)
    with subprocess.Popen(
        [sys.executable, "-c", HOLDS, str(tmp_path)],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        text=True,
    ) as other:
        assert other.stdout is not None
        assert other.stdout.readline() == "held\n"
        with pytest.raises(CoinsTaken), claims.lock([ONE]):
            pass
        other.kill()  # nothing of it is tidied up
    assert store.read(CLAIMS) is not None
    with claims.lock([ONE]):
        assert claims.read_locked_coins() == {ONE}


def test_a_file_that_cannot_be_read_is_named(store: DiskStore) -> None:
    store.write(CLAIMS, b"{")
    with pytest.raises(DecodeError, match=re.escape(store.format_path(CLAIMS))):
        CoinLocks(store).read_locked_coins()
    store.write(CLAIMS, json.dumps({"format": 2, "coins": {}}).encode())
    with pytest.raises(TooNew):
        CoinLocks(store).read_locked_coins()


@pytest.mark.parametrize("seed", range(10))
def test_claimed_coins_are_those_of_the_running_calls(store: DiskStore, seed: int) -> None:
    """Two connections claim and release at random. Each remembers claims, and must not be stale."""
    dice, both = random.Random(seed), [CoinLocks(store), CoinLocks(store)]
    running: list[tuple[set[OutPoint], contextlib.ExitStack]] = []
    for _ in range(40):
        if running and dice.random() < 0.4:
            running.pop(dice.randrange(len(running)))[1].close()
        else:
            coins = {OutPoint(ONE.txid, dice.randrange(12)) for _ in range(dice.randint(1, 3))}
            with contextlib.suppress(CoinsTaken), contextlib.ExitStack() as stack:
                stack.enter_context(dice.choice(both).lock(coins))
                running.append((coins, stack.pop_all()))
        asked, expected = dice.choice(both), [coins for coins, _ in reversed(running)]
        assert asked.by_call() == expected
        assert asked.read_locked_coins() == set().union(*expected)
    for _, stack in running:
        stack.close()


def test_a_shrunk_claim_keeps_one_coin_until_its_call_ends(store: DiskStore) -> None:
    claims, other = CoinLocks(store), CoinLocks(store)

    @acknowledged_on_return
    def call() -> None:
        with claims.lock([ONE, TWO]), claims.lock([THREE]):
            assert other.read_locked_coins() == {ONE, TWO, THREE}
        claims.shrink(ONE)
        assert other.read_locked_coins() == claims.read_locked_coins() == {ONE, THREE}
        with pytest.raises(CoinsTaken), other.lock([ONE, TWO]):
            pass

    call()
    assert other.read_locked_coins() == set()
    assert store.read(CLAIMS) is None


def test_a_call_that_has_returned_does_not_block_the_next_one(store):
    locks = CoinLocks(store)

    @acknowledged_on_return
    def spend():
        with locks.lock([ONE]):
            return "spent"

    assert [spend(), spend()] == ["spent", "spent"]
