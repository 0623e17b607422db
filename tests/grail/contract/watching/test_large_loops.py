"""A `while` whose rounds are so large that the class is too large before the loop seems endless."""

import pytest

import grail
from grail import U64, PooledApp, action
from grail.contract.circuits import compact
from grail.contract.watching import endless_loops
from grail.errors import TooLarge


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
    with grail.local(1, 1, proofs=False) as net, pytest.raises(TooLarge) as caught:
        net.wallet("alice").deploy(Halving)
    assert caught.value.hint == endless_loops.HINT
