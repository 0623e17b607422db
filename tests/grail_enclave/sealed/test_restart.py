"""An enclave that was killed goes on from its records, through its frames."""

from __future__ import annotations

import pytest
from reference_models.kernel import verify_spend
from scenarios.enclave_world import (
    KEYS,
    QUORUM,
    World,
    ask,
    open_round,
    promise,
    round_votes,
    rule,
    sign,
    vote,
)
from scenarios.quorum import give_share

from grail.protocol.requests import frames
from grail.protocol.requests.key_frames import read_offers, share_frame
from grail_enclave.enclave import Enclave
from grail_enclave.state.records import Records


@pytest.fixture
def world() -> World:
    return World.begun()


def stored(world: World) -> list[Enclave]:
    """Enclaves whose hosts store what they change."""
    enclaves = world.enclaves()
    for enclave in enclaves:
        enclave._records.kept = True
    return enclaves


def restarted(world: World, enclave: Enclave, records: Records | None = None) -> Enclave:
    """A new process of this operator, which was shown the chain again."""
    index = KEYS.index(enclave._key)
    again = Enclave(world.configuration, KEYS[index], records=records or enclave._records.copy())
    give_share(again, world.epoch0.keys, QUORUM)
    world.feed(again)
    ask(again, frames.FIRST_ROSTER_ACCEPT, world.first_roster.fields()).unwrap()
    ask(again, frames.RECORD, world.deploy_record().fields()).unwrap()
    return again


def test_K1_a_restarted_enclave_votes_at_once_and_forgets_nothing(world: World) -> None:
    """It asks nobody: its vote stands, and so does what it had locked."""
    deposit, coin = world.paid()
    one, two = world.peg_in(deposit, coin), world.peg_in(deposit, coin, rate=3)
    ours, theirs = world.request(one), world.request(two)
    enclaves = stored(world)
    votes = [vote(enclave, ours) for enclave in enclaves[:QUORUM]]
    enclaves = [restarted(world, enclave) for enclave in enclaves]
    assert rule(vote(enclaves[0], theirs)) == "RivalVoted"
    assert vote(enclaves[0], ours).refusal is None
    signed = [sign(enclave, ours, votes) for enclave in enclaves]
    enclaves = [restarted(world, enclave) for enclave in enclaves]
    reply = vote(enclaves[0], theirs)
    assert rule(reply) == "OutpointTaken"
    assert reply.blocker is not None
    assert (len(reply.blocker.decision), reply.blocker.body) == (QUORUM, ours.serialize())
    verify_spend(world.signed(one, signed).serialize(), one.spent_outputs)
    verify_spend(world.shares(ours, votes, enclaves[:QUORUM])(one).serialize(), one.spent_outputs)


def test_K1_a_promise_outlives_the_process_that_gave_it(world: World) -> None:
    deposit, coin = world.paid()
    one, two = world.peg_in(deposit, coin), world.peg_in(deposit, coin, rate=3)
    ours, theirs = world.request(one), world.request(two)
    enclaves = stored(world)
    votes = [vote(enclave, ours) for enclave in enclaves[:QUORUM]]
    promise(enclaves[0], open_round(enclaves[1], 1, theirs), theirs).unwrap()
    enclaves[0] = restarted(world, enclaves[0])
    assert rule(sign(enclaves[0], ours, votes)) == "BallotPromised"


def test_P1_K1_an_older_store_alone_gets_no_rival_signed(world: World) -> None:
    """One host brings back an enclave of before its lock: the others still tell what was decided."""
    deposit, coin = world.paid()
    one, two = world.peg_in(deposit, coin), world.peg_in(deposit, coin, rate=3)
    ours, theirs = world.request(one), world.request(two)
    enclaves = stored(world)
    before = enclaves[0]._records.copy()
    votes = [vote(enclave, ours) for enclave in enclaves[:QUORUM]]
    for enclave in enclaves[:QUORUM]:
        sign(enclave, ours, votes).unwrap()
    enclaves[0] = restarted(world, enclaves[0], before)
    assert vote(enclaves[0], theirs).refusal is None, "it knows of nothing"
    assert {rule(reply) for reply in round_votes(enclaves, theirs)} == {"BallotBlocked"}


def test_a_deploy_that_comes_back_finds_its_votes(world: World) -> None:
    """The same roster on record again, in whatever block: nothing that was voted is forgotten."""
    built = world.peg_in(*world.paid())
    enclave = world.enclave()
    vote(enclave, world.request(built)).unwrap()
    (before,) = enclave._epochs._states.items()
    ask(enclave, frames.RECORD, world.deploy_record().fields()).unwrap()
    enclave._last_deployed = None  # as after a record under which another roster ruled
    ask(enclave, frames.RECORD, world.deploy_record().fields()).unwrap()
    assert [before] == list(enclave._epochs._states.items())


def test_K2_two_processes_of_one_operator_never_share_a_nonce(world: World) -> None:
    """Both go on from one store, in the middle of a signature: each signs for its own commitments."""
    built = world.peg_in(*world.paid())
    request, enclaves = world.request(built), stored(world)[:QUORUM]
    votes = [vote(enclave, request) for enclave in enclaves]
    commits = [read_offers(sign(each, request, votes).unwrap())[0].commit for each in enclaves]
    clone = restarted(world, enclaves[0])
    asked = share_frame(commits, request.serialize())
    assert rule(ask(clone, asked.kind, asked.body)) == "NotCommitted"
    fresh = read_offers(sign(clone, request, votes).unwrap())[0].commit
    assert set(fresh.nonces).isdisjoint(commits[0].nonces)
    for one, own, other in ((clone, fresh, commits[0]), (enclaves[0], commits[0], fresh)):
        asked = share_frame([other, *commits[1:]], request.serialize())
        assert rule(ask(one, asked.kind, asked.body)) == "NotCommitted"
        asked = share_frame([own, *commits[1:]], request.serialize())
        assert ask(one, asked.kind, asked.body).refusal is None
