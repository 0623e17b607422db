"""A copied enclave goes on by itself: nothing that one does shows in the other."""

from __future__ import annotations

from scenarios.enclave_world import ALICE, World, prove, rule, sign, two_coins, vote


def test_a_copy_and_its_original_vote_for_rivals() -> None:
    world = World.begun()
    built, vault, held, _own = two_coins(world)
    one, rival = (
        world.request(built, ALICE),
        world.request(world.peg_out(vault, held, 50_000), ALICE),
    )
    original = world.enclaves(1)[0]
    copy = original.copy()
    assert copy.state_hash() == original.state_hash()

    assert vote(original, one).refusal is None
    assert copy.state_hash() != original.state_hash()
    assert vote(copy, rival).refusal is None
    assert rule(vote(original, rival)) == rule(vote(copy, one)) == "RivalVoted"


def test_a_copy_sees_other_blocks_and_signs() -> None:
    world = World.begun()
    built, *_ = two_coins(world)
    request = world.request(prove(built), ALICE)
    enclaves = world.enclaves()
    votes = [vote(each, request) for each in enclaves]
    copies = [each.copy() for each in enclaves]
    world.chain.mine_many(3)
    world.feed(*copies)
    before, after = (each[0].trusted_state().tip.height for each in (enclaves, copies))
    assert after == before + 3
    signed = [sign(each, request, votes) for each in (enclaves[0], copies[0])]
    assert signed[0].refusal is signed[1].refusal is None
