"""A `while` whose rounds are so large that the class is too large before the loop seems endless."""

import pytest

from grail import U64, PooledApp, action
from grail.contract.circuits import compact
from grail.contract.merging import hooks
from grail.contract.pooled_compiler import check_without_keys, describe
from grail.contract.watching import endless_loops
from grail.errors import InvalidInput, TooLarge


class Halving(PooledApp):
    total: U64 = 0

    @action
    def add(self, tx, n: U64):
        tx.require(n > 0, "nothing to add")
        while n:
            self.total = (self.total * self.total + n) // 1_000_003
            n >>= 1


def test_the_hint_is_about_the_loop(monkeypatch):
    monkeypatch.setattr(compact, "MAX_SUMS", 9_000)
    with pytest.raises(TooLarge) as caught:
        describe(Halving)
    assert caught.value.hint == endless_loops.HINT


class Counting(PooledApp):
    total: U64 = 0

    @action
    def add(self, _tx, n: U64):
        count = 0
        while count < 12 and n:
            self.total = (self.total * self.total + n) // 1_000_003
            n, count = n >> 1, count + 1


def test_large_rounds_that_count_nothing_are_refused_before_the_class_is_too_large(monkeypatch):
    monkeypatch.setattr(hooks, "IDLE_CONSTRAINTS", 500)
    monkeypatch.setattr(compact, "MAX_SUMS", 60_000)
    check_without_keys(Counting)
    with pytest.raises(InvalidInput, match=r"loops\.py:19: ") as caught:
        check_without_keys(Halving)
    assert not isinstance(caught.value, TooLarge)
