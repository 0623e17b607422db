"""Others' witnesses at the enclave: a copy of a request that no block takes is asked for in vain.

A family leaves out witnesses and the change's sats, so the copy belongs to what was decided.
"""

from __future__ import annotations

from dataclasses import replace

import pytest
from scenarios.enclave_world import (
    ALICE,
    QUORUM,
    World,
    ballot,
    open_round,
    promise,
    rule,
    sign,
    two_coins,
    vote,
)

from grail.bitcoin.tx import verify_input
from grail.draft.assembled import Assembled
from grail.protocol.requests.evidence import SigningRequest
from grail.types import TxOut


@pytest.fixture(scope="module")
def world() -> World:
    return World.begun()


@pytest.fixture(scope="module")
def built(world: World) -> Assembled:
    return two_coins(world)[0]


@pytest.fixture(scope="module")
def honest(world: World, built: Assembled) -> SigningRequest:
    return world.request(built, ALICE)


def with_change(world: World, built: Assembled, sats: int) -> SigningRequest:
    """The same family with other change, under the witnesses that Alice gave for her own."""
    *outputs, change = built.tx.outputs
    return world.edited(built, ALICE, outputs=(*outputs, TxOut(sats, change.script)))


def test_S9_a_copy_with_less_change_takes_nothing_from_its_owner(
    world: World, built: Assembled, honest: SigningRequest
) -> None:
    """Refused before a vote and after a decision; the rightful one is signed, and goes to a block."""
    enclaves = world.enclaves(QUORUM)
    copy = with_change(world, built, 330)
    assert {rule(vote(each, copy)) for each in enclaves} == {"WitnessInvalid"}
    votes = [vote(each, honest) for each in enclaves]
    before = [each.state_hash() for each in enclaves]
    assert {rule(sign(each, copy, votes)) for each in enclaves} == {"WitnessInvalid"}
    assert [each.state_hash() for each in enclaves] == before
    tx = world.signed(built, [sign(each, honest, votes) for each in enclaves], ALICE)
    for index in range(len(tx.inputs)):
        verify_input(tx, built.spent_outputs, index)


def test_S9_no_stage_takes_an_invalid_witness(
    world: World, built: Assembled, honest: SigningRequest
) -> None:
    """An opening, a promise and a vote that promises force: each asks by itself."""
    copy = with_change(world, built, 330)
    enclaves = world.enclaves()
    opener = enclaves[1]
    assert rule(open_round(opener, 1, copy)) == "WitnessInvalid"
    opened = open_round(opener, 1, honest)
    assert rule(promise(enclaves[0], opened, copy)) == "WitnessInvalid"
    promises = [promise(each, opened, honest) for each in enclaves[:QUORUM]]
    assert rule(ballot(enclaves[0], promises, copy)) == "WitnessInvalid"
    ballot(enclaves[0], promises, honest).unwrap()


def test_G9_its_owner_raises_the_fee_of_what_was_decided(
    world: World, built: Assembled, honest: SigningRequest
) -> None:
    """Less change under a new signature of hers is of the family as before."""
    enclaves = world.enclaves(QUORUM)
    votes = [vote(each, honest) for each in enclaves]
    *outputs, change = built.tx.outputs
    less = replace(built.tx, outputs=(*outputs, replace(change, sats=change.sats - 1_000)))
    raised = replace(built, tx=less)
    assert sign(enclaves[0], world.request(raised, ALICE), votes).refusal is None
