"""Requests that rest on a longer history than they may carry: it is judged ahead of them."""

from __future__ import annotations

from dataclasses import dataclass, replace

import pytest
from scenarios.enclave_world import ALICE, RATE, World, ask, rule, sign, vote

from grail.apps.token.transactions import draft_transfer
from grail.draft.draft import Purse
from grail.protocol.requests import frames
from grail.protocol.requests.evidence import HistoryPart, SigningRequest
from grail.protocol.requests.frames import Reply
from grail.protocol.requests.full_history import PART, fitted
from grail_enclave.enclave import Enclave

HANDS = 2 * PART + 3


@dataclass(frozen=True)
class Passed:
    """Units that went through many hands since the quorum signed for them, and who wants them."""

    world: World
    whole: SigningRequest

    def fitted(self) -> tuple[SigningRequest, list[HistoryPart]]:
        """What a wallet sends."""
        return fitted(self.whole, self.world.known)


@pytest.fixture(scope="module")
def passed() -> Passed:
    world = World.begun()
    mint, units = world.served()
    world.confirm(mint)
    held, sats = world.coin(mint, 1, {world.zkbtc.token: units}), world.give(ALICE, 9_000_000)
    for _ in range(HANDS):
        purse = Purse([held, sats], ALICE.script, RATE)
        moved = draft_transfer(world.context, purse, world.zkbtc.token, units, to=ALICE.script)
        tx = moved.signed_by(ALICE)
        world.confirm(tx)
        change = max(range(len(tx.outputs)), key=lambda index: tx.outputs[index].sats)
        held, sats = world.coin(tx, 0, {world.zkbtc.token: units}), world.coin(tx, change)
    built = world.peg_out(world.coin(mint, 0), held, units - 100_000)
    return Passed(world, world.request(built, ALICE))


def teach(enclave: Enclave, part: HistoryPart) -> Reply:
    return ask(enclave, frames.ANCESTORS, part.fields())


def test_G14_a_history_of_any_length_is_judged_in_parts(passed: Passed) -> None:
    enclave = passed.world.enclave()
    assert rule(vote(enclave, passed.whole)) == "HistoryInvalid"
    request, shown = passed.fitted()
    assert len(request.evidence) <= 3  # what it spends, and nothing below
    assert rule(vote(enclave, request)) == "HistoryMissing"
    judged = [teach(enclave, part).unwrap() for part in shown]
    assert sum(judged) == HANDS + 1  # with the mint, on the quorum's word
    assert max(judged) <= PART
    assert vote(enclave, request).refusal is None


def test_G13_a_part_leaves_nothing_but_verdicts(passed: Passed) -> None:
    """An enclave that was started anew, or whose record changed, is shown all of it again."""
    request, shown = passed.fitted()
    enclaves = passed.world.enclaves(passed.world.quorum)
    for enclave in enclaves:
        before = enclave.state_hash()
        for part in shown:
            teach(enclave, part).unwrap()
        assert enclave.state_hash() == before
    votes = [vote(each, request) for each in enclaves]
    fresh = passed.world.enclave()
    assert rule(sign(fresh, request, votes)) == "HistoryMissing"
    for part in shown:
        teach(fresh, part).unwrap()
    assert sign(fresh, request, votes).refusal is None


def test_G14_parts_are_checked_as_requests_are(passed: Passed) -> None:
    """A part before its turn, with a false claim, with something twice, or with too much in it."""
    enclave, (_, shown) = passed.world.enclave(), passed.fitted()
    first = shown[0].evidence
    anchor = next(item for item in first if item.prevouts is not None)
    false = tuple(replace(i, prevouts=anchor.prevouts) if i.inclusion else i for i in first)
    assert rule(teach(enclave, shown[1])) == "HistoryMissing"
    assert rule(teach(enclave, replace(shown[0], evidence=false))) == "HistoryInvalid"
    assert rule(teach(enclave, replace(shown[0], evidence=(*first, first[0])))) == "PrevoutMismatch"
    assert rule(teach(passed.world.bare(), shown[0])) == "ViewStale"
    assert rule(vote(enclave, passed.fitted()[0])) == "HistoryMissing"
    _, [large, *_] = fitted(passed.whole, passed.world.known, PART + 1)
    assert rule(teach(passed.world.enclave(), large)) == "HistoryInvalid"


def test_a_request_that_has_room_for_all_of_it_is_sent_as_it_is(passed: Passed) -> None:
    built = passed.world.peg_in(*passed.world.paid())
    request = passed.world.request(built)
    assert fitted(request, passed.world.known) == (request, [])
