"""`U128` and `I64` in maps: the ticks of a pool with concentrated liquidity."""

# ruff: noqa: ARG002 -- actions have fixed parameters

from __future__ import annotations

from itertools import islice
from typing import NamedTuple

import pytest

import grail
from grail import I64, U128, Map, PooledApp, action, where
from grail.auditing.search import Search
from grail.errors import Unsatisfied

END = 887_272


class Tick(NamedTuple):
    gross: U128
    net: I64


class Ticks(PooledApp):
    ticks: Map[I64, Tick] = Map(capacity=7)
    tick: I64 = -END

    @action
    def add(self, tx, at: I64, gross: U128, net: I64):
        old = self.ticks[at]
        self.ticks[at] = Tick(old.gross + gross, old.net + net)
        assert self.ticks.up_to(at, -END) == at
        tx.emit("Added", at=at, gross=gross)

    @action
    def cross(self, tx, up: bool):
        self.tick = where(
            up, self.ticks.after(self.tick, END), self.ticks.up_to(self.tick, -END) - 1
        )

    def lower_tick(self, at: I64):
        return self.ticks.up_to(at, -END)

    def next_tick(self, at: I64):
        return self.ticks.after(at, END)


@pytest.fixture(scope="module")
def world():
    with grail.local(operators=4, quorum=3, proofs=False) as net:
        alice = net.wallet("alice")
        app = alice.deploy(Ticks, name="TICKS")
        net.mine()
        for at in (60, -120, -1):
            alice.use(app.add(at, 2**127, -at))
        yield alice, net.app("TICKS")


@pytest.mark.nightly
def test_maps_and_events_keep_wide_and_signed_values(world):
    alice, app = world
    assert {at: tuple(tick) for at, tick in app.state.ticks.items()} == {
        at: (2**127, -at) for at in (60, -120, -1)
    }
    assert app.state.ticks[-7].net == 0
    assert app.history()[-1].events[0].values == {"at": -1, "gross": 2**127}
    with pytest.raises(Unsatisfied, match="128 bits"):
        alice.use(app.add(-1, 2**127, 0))


@pytest.mark.nightly
def test_signed_keys_are_in_the_order_of_their_values(world):
    alice, app = world
    assert [app.next_tick(at) for at in (-(2**63), -120, -2, -1, 60)] == [-120, -1, -1, 60, END]
    assert [app.lower_tick(at) for at in (-121, -120, 0, 2**63 - 1)] == [-END, -120, -1, 60]
    for up, tick in (True, -120), (True, -1), (False, -2), (False, -121):
        alice.use(app.cross(up=up))
        assert app.state.tick == tick


def test_the_audit_sees_signed_keys_in_their_order():
    class Promised(Ticks):
        @grail.invariant
        def stops_at_ticks(self, step):
            if step.action != "cross":
                return True
            was = step.before.tick
            if step.args.up:
                return self.tick == min((at for at in self.ticks if at > was), default=END)
            return self.tick == max((at for at in self.ticks if at <= was), default=-END) - 1

    search = Search(Promised, 1)
    assert not any(islice(search.play(), 5))
    assert search.accepted["add"]
    assert search.accepted["cross"]
