"""Chosen coins: held for one call, seen by all programs of a user, and free when it is over."""

from __future__ import annotations

import contextlib
import json
import random
import subprocess
import sys
from pathlib import Path

import pytest

from grail.errors import CoinsTaken, DecodeError, TooNew
from grail.open_payments import answered
from grail.store import CLAIMS, DiskStore
from grail.submission.claims import Claims
from grail.types import OutPoint, Txid

ONE, TWO, THREE = (OutPoint(Txid(bytes(32)), index) for index in range(3))

HOLDS = """
import sys
from pathlib import Path
from grail.store import DiskStore
from grail.submission.claims import Claims
from grail.types import OutPoint, Txid
with Claims(DiskStore(Path(sys.argv[1]))).claiming([OutPoint(Txid(bytes(32)), 0)]):
    print("held", flush=True)
    sys.stdin.read()
"""


@pytest.fixture
def store(tmp_path: Path) -> DiskStore:
    return DiskStore.open(tmp_path)


def test_coins_are_held_all_or_none_and_for_the_call_alone(store: DiskStore) -> None:
    first, second = Claims(store), Claims(store)
    with first.claiming([ONE, TWO]):
        assert second.claimed() == {ONE, TWO}
        with pytest.raises(CoinsTaken, match=str(TWO)), second.claiming([TWO, THREE]):
            pass
        assert second.claimed() == {ONE, TWO}
        with second.claiming([THREE]):
            assert first.claimed() == {ONE, TWO, THREE}
    assert second.claimed() == set()
    assert store.read(CLAIMS) is None
    with pytest.raises(ZeroDivisionError), first.claiming([ONE]):
        _ = 1 // 0
    assert second.claimed() == set()


def test_another_program_sees_them_until_it_dies(store: DiskStore, tmp_path: Path) -> None:
    claims = Claims(store)
    with subprocess.Popen(
        [sys.executable, "-c", HOLDS, str(tmp_path)],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        text=True,
    ) as other:
        assert other.stdout is not None
        assert other.stdout.readline() == "held\n"
        with pytest.raises(CoinsTaken), claims.claiming([ONE]):
            pass
        other.kill()  # nothing of it is tidied up
    assert store.read(CLAIMS) is not None
    with claims.claiming([ONE]):
        assert claims.claimed() == {ONE}


def test_a_file_that_cannot_be_read_is_named(store: DiskStore) -> None:
    store.write(CLAIMS, b"{")
    with pytest.raises(DecodeError, match=store.shown(CLAIMS)):
        Claims(store).claimed()
    store.write(CLAIMS, json.dumps({"format": 2, "coins": {}}).encode())
    with pytest.raises(TooNew):
        Claims(store).claimed()


@pytest.mark.parametrize("seed", range(10))
def test_claimed_coins_are_those_of_the_running_calls(store: DiskStore, seed: int) -> None:
    """Two connections claim and release at random. Each remembers claims, and must not be stale."""
    dice, both = random.Random(seed), [Claims(store), Claims(store)]
    running: list[tuple[set[OutPoint], contextlib.ExitStack]] = []
    for _ in range(40):
        if running and dice.random() < 0.4:
            running.pop(dice.randrange(len(running)))[1].close()
        else:
            coins = {OutPoint(ONE.txid, dice.randrange(12)) for _ in range(dice.randint(1, 3))}
            with contextlib.suppress(CoinsTaken), contextlib.ExitStack() as stack:
                stack.enter_context(dice.choice(both).claiming(coins))
                running.append((coins, stack.pop_all()))
        asked, expected = dice.choice(both), [coins for coins, _ in reversed(running)]
        assert asked.by_call() == expected
        assert asked.claimed() == set().union(*expected)
    for _, stack in running:
        stack.close()


def test_a_shrunk_claim_keeps_one_coin_until_its_call_ends(store: DiskStore) -> None:
    claims, other = Claims(store), Claims(store)

    @answered
    def call() -> None:
        with claims.claiming([ONE, TWO]), claims.claiming([THREE]):
            assert other.claimed() == {ONE, TWO, THREE}
        claims.shrink(ONE)
        assert other.claimed() == claims.claimed() == {ONE, THREE}
        with pytest.raises(CoinsTaken), other.claiming([ONE, TWO]):
            pass

    call()
    assert other.claimed() == set()
    assert store.read(CLAIMS) is None
