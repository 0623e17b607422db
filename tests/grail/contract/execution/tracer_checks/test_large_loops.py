"""A `while` whose rounds are so large that the class is too large before the loop seems endless."""

from functools import partial

import pytest

from grail import U64, PooledApp, action
from grail.contract.circuits import compact
from grail.contract.execution.merging import hooks
from grail.contract.execution.tracer_checks import endless_loops
from grail.contract.pipeline.pooled_compiler import check_without_keys, describe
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
    with pytest.raises(InvalidInput, match=r"loops\.py:21: ") as caught:
        check_without_keys(Halving)
    assert not isinstance(caught.value, TooLarge)


class Countdown:
    left = 12

    def pop(self):
        self.left -= 1

    def __bool__(self):
        return self.left > 0


class Cell(list):
    def pop(self):
        self[0] -= 1

    def __bool__(self):
        return self[0] > 0


@pytest.mark.parametrize(
    "rounds",
    [partial(set, range(12)), partial(Cell, [12]), Countdown],
    ids=["set", "list", "object"],
)
def test_a_loop_may_count_in_a_set_a_list_or_an_object(monkeypatch, rounds):
    class Bounded(PooledApp):
        total: U64 = 0

        @action
        def add(self, _tx, n: U64):
            for bit in range(4):  # so many branches merge
                if n >> bit == 1:
                    self.total += 1
            todo = rounds()
            while todo:
                todo.pop()
                self.total = (self.total + n) // 3

    monkeypatch.setattr(hooks, "IDLE_CONSTRAINTS", 100)
    check_without_keys(Bounded)
