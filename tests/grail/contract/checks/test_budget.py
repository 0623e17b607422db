"""A quick check ends quietly when its budget is used up."""

import sys
from contextlib import suppress

from grail import U64, PooledApp, action
from grail.contract.checks.budget import OutOfBudget, limit_work


def has_positive(numbers):
    return any(number > 0 for number in numbers)  # Python closes the unfinished generator


class Looping(PooledApp):
    total: U64 = 0

    @action
    def add(self, tx):
        tx.require(has_positive([1, 2]))
        self.total += 1


def test_a_budget_that_ends_while_a_generator_closes_prints_no_traceback(monkeypatch):
    ignored = []
    monkeypatch.setattr(sys, "unraisablehook", ignored.append)
    results = []
    for budget in range(100):
        with suppress(OutOfBudget), limit_work(Looping, budget):
            results.append(has_positive([1, 2]))
    assert 0 < len(results) < 100
    assert ignored == []
