"""`sim.check()` does not list what the simulation's own calls have reached."""

import pytest

import grail
from grail import U64, Map, Owner, PooledApp, action


class Puzzle(PooledApp):
    solved: U64 = 0
    guesses: Map[Owner, U64] = Map(capacity=3)

    @action
    def guess(self, tx, n: U64):
        self.guesses[tx.sender] = n

    @action
    def solve(self, tx):
        n = self.guesses[tx.sender]
        if n * n % 1_000_003 == 762_191:
            tx.require(self.solved == 0, "solved before")
            self.solved += 1


def test_a_branch_and_a_rejection_count_once_a_call_has_reached_them():
    sim = grail.simulate()
    alice = sim.wallet("alice")
    app = alice.deploy(Puzzle)

    def list_unreached():
        return " ".join(side for _, _, side in sim.check().unreached)

    assert "solved before" in list_unreached()
    assert "True" in list_unreached()
    alice.use(app.guess(54_321))
    alice.use(app.solve())
    for _ in range(40):  # later calls do not displace the rare one
        alice.use(app.guess(1))
        alice.use(app.solve())
    assert "solved before" in list_unreached()
    assert "True" not in list_unreached()
    alice.use(app.guess(54_321))
    with pytest.raises(grail.Unsatisfied):
        alice.use(app.solve())
    assert not sim.check().unreached
