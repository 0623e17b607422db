"""An enclave deletes the votes of old epochs, so that its store does not grow with each roster."""

from __future__ import annotations

import pytest
from scenarios.enclave_world import acting, rule, vote
from scenarios.rosters_world import Rosters

from grail.protocol.rounds import memory
from grail_enclave.group.epochs import VOTES


def test_K1_votes_are_deleted_two_rosters_later_and_their_epoch_never_votes_again() -> None:
    world = Rosters()
    key = world.keys[0].public
    hidden = world.later()  # a host that shows none of the later rosters

    def has_votes(epoch: int) -> bool:
        return bool(world.lives[key]._records.items(VOTES + world.began(epoch).serialize()))

    world.named(world.keys)  # the same members, so the shares of epoch 0 stay valid
    assert has_votes(0)
    earlier = world.lives[key]._records.copy()
    world.named(world.keys)
    assert (has_votes(0), has_votes(1)) == (False, True)
    assert len(world.collected(world.peg_in(*world.paid())).signers) == world.quorum

    request = hidden.request(hidden.peg_in(*hidden.paid()))
    vote(hidden.restarted(key, earlier), request).unwrap()
    again = hidden.restarted(key, world.lives[key]._records.copy())
    assert rule(vote(again, request)) == "ViewStale"


def test_S33_a_block_deletes_lapsed_locks_from_the_store(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(memory, "MAX_LAPSED", 0)
    world = Rosters()
    deposit = world.paid()
    key = world.collected(world.peg_in(*deposit)).signers[0]
    locks = VOTES + world.began(0).serialize() + b"l"
    assert world.lives[key]._records.items(locks)
    world.chain.mine()
    world.feed_all()
    assert not world.lives[key]._records.items(locks)
    again = world.restarted(key, world.lives[key]._records.copy())
    assert not acting(again).memory.locks
    assert rule(vote(again, world.request(world.peg_in(*deposit, rate=3)))) == "RivalVoted"
