"""A preview of a write that still has the same result, although the map's entry has grown."""

import pytest

import grail
from grail import U64, Call, Map, Owner, action
from grail.errors import LimitMissed


class Points(grail.PooledApp):
    points: Map[Owner, U64] = Map(capacity=7)

    @action
    def earn(self, tx: Call, amount: U64):
        self.points[tx.sender] += amount

    @action
    def spend_hundreds(self, tx: Call):
        self.points[tx.sender] %= 100


def test_equal_results_are_told_apart_by_their_changes():
    with grail.local(1, 1, proofs=False, automine=True) as net:
        bob = net.wallet("bob")
        app = bob.deploy(Points())
        bob.use(app.earn(501))
        preview = app.preview(bob, app.spend_hundreds())
        bob.use(app.earn(1_200))
        with pytest.raises(LimitMissed, match="it wrote 1") as caught:  # the released message
            bob.use(preview)
    assert "-500" in caught.value.hint
    assert "-1,700" in caught.value.hint
