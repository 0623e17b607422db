"""Turns at a pool: one at a time, in order, and nobody can hold up the others for long."""

from __future__ import annotations

import asyncio

import pytest

from grail.errors import InvalidInput, Refused
from grail_host.serving import pool_queues
from grail_host.serving.pool_queues import TurnAnswer, TurnAsked, TurnDone, TurnQueues

POOL, OTHER = "ab" * 32, "cd" * 32
TXID = "12" * 32


class Clock:
    """Seconds that pass when a test says so."""

    def __init__(self) -> None:
        self.now = 0.0

    def __call__(self) -> float:
        return self.now


@pytest.fixture
def clock(monkeypatch: pytest.MonkeyPatch) -> Clock:
    monkeypatch.setattr(pool_queues, "LONG_POLL_SECONDS", 0.0)
    return Clock()


def ask(queues: TurnQueues, ticket: str = "", what: str = POOL, who: str = "") -> TurnAnswer:
    return asyncio.run(queues.request_turn(TurnAsked(what, ticket), who))


def stay(queues: TurnQueues, ticket: str) -> TurnAnswer:
    return asyncio.run(queues.request_turn(TurnAsked(POOL, ticket, stays=True)))


def test_the_first_goes_at_once_and_the_others_in_their_order(clock: Clock) -> None:
    queues = TurnQueues(clock)
    first, second, third = (ask(queues) for _ in range(3))
    assert [place.ahead for place in (first, second, third)] == [0, 1, 2]
    assert len({place.ticket for place in (first, second, third)}) == 3
    assert ask(queues, second.ticket) == second
    assert ask(queues, what=OTHER).ahead == 0
    queues.end_turn(TurnDone(POOL, first.ticket, TXID))
    assert ask(queues, second.ticket) == TurnAnswer(second.ticket, 0, TXID)
    assert ask(queues, third.ticket).ahead == 1
    assert ask(queues, second.ticket).ahead == 0  # a lost answer is given again


def test_a_turn_that_is_not_ended_passes_on(clock: Clock) -> None:
    queues = TurnQueues(clock)
    first, second = ask(queues), ask(queues)
    while clock.now < pool_queues.LEASE_SECONDS - pool_queues.UNUSED_TURN_TIMEOUT:
        clock.now += pool_queues.UNUSED_TURN_TIMEOUT / 2
        assert stay(queues, first.ticket).ahead == 0  # slow, and alive
        assert ask(queues, second.ticket).ahead == 1
    clock.now = pool_queues.LEASE_SECONDS + 0.1
    assert ask(queues, second.ticket).ahead == 0
    assert ask(queues, first.ticket).ahead == 1  # it queues up again, behind


def test_a_turn_whose_owner_died_passes_on_sooner(clock: Clock) -> None:
    queues = TurnQueues(clock)
    first, second = ask(queues), ask(queues)
    stay(queues, first.ticket)
    clock.now = pool_queues.SILENCE_TIMEOUT - 0.1
    assert ask(queues, second.ticket).ahead == 1
    clock.now = pool_queues.SILENCE_TIMEOUT + 0.1
    assert ask(queues, second.ticket).ahead == 0


def test_S33_a_turn_that_nobody_uses_passes_on_soon(clock: Clock) -> None:
    """Asking for it again and again is no use of it."""
    queues = TurnQueues(clock)
    first, second = ask(queues), ask(queues)
    clock.now = pool_queues.UNUSED_TURN_TIMEOUT - 0.1
    assert (ask(queues, first.ticket).ahead, ask(queues, second.ticket).ahead) == (0, 1)
    clock.now = pool_queues.UNUSED_TURN_TIMEOUT + 0.1
    assert ask(queues, second.ticket).ahead == 0


def test_S33_one_users_tickets_share_a_place_in_the_round(clock: Clock) -> None:
    """Five tickets, and whoever comes after them waits for one turn."""
    queues = TurnQueues(clock)
    many = [ask(queues, who="mallory") for _ in range(5)]
    alice, bob = ask(queues, who="alice"), ask(queues, who="bob")
    assert [place.ahead for place in (*many, alice, bob)] == [0, 1, 2, 3, 4, 1, 2]
    assert [ask(queues, place.ticket).ahead for place in many] == [0, 3, 4, 5, 6]
    queues.end_turn(TurnDone(POOL, many[0].ticket))
    assert ask(queues, alice.ticket).ahead == 0
    assert ask(queues, bob.ticket).ahead == 1
    assert ask(queues, many[1].ticket).ahead == 2


def test_S33_places_of_one_requester_are_limited(clock: Clock) -> None:
    queues = TurnQueues(clock)
    for _ in range(pool_queues.MAX_PLACES_PER_REQUESTER):
        ask(queues, who="mallory")
    with pytest.raises(Refused, match="QueueFull"):
        ask(queues, who="mallory")
    assert ask(queues, who="alice").ahead == 1


def test_who_stays_over_his_time_gets_no_place_behind(clock: Clock) -> None:
    queues = TurnQueues(clock)
    first, second = ask(queues), ask(queues)
    while clock.now < pool_queues.LEASE_SECONDS - pool_queues.UNUSED_TURN_TIMEOUT:
        clock.now += pool_queues.UNUSED_TURN_TIMEOUT / 2
        assert stay(queues, first.ticket).ticket == first.ticket
        ask(queues, second.ticket)
    clock.now = pool_queues.LEASE_SECONDS + 0.1
    assert stay(queues, first.ticket) == TurnAnswer("", 0)
    assert ask(queues, second.ticket).ahead == 0
    queues.end_turn(TurnDone(POOL, second.ticket))
    assert ask(queues).ahead == 0  # nobody is waited for who is gone


def test_who_asks_no_more_gives_up_his_place(clock: Clock) -> None:
    queues = TurnQueues(clock)
    first, _second, third = (ask(queues) for _ in range(3))
    stay(queues, first.ticket)
    clock.now = pool_queues.SILENCE_TIMEOUT - 0.1
    stay(queues, first.ticket)
    assert ask(queues, third.ticket).ahead == 2
    clock.now = pool_queues.SILENCE_TIMEOUT + 0.1
    assert ask(queues, third.ticket).ahead == 1  # the first one's turn lasts; the second left


def test_only_the_one_whose_turn_it_was_says_what_came_of_it(clock: Clock) -> None:
    queues = TurnQueues(clock)
    _first, second = ask(queues), ask(queues)
    queues.end_turn(TurnDone(POOL, second.ticket, TXID))
    queues.end_turn(TurnDone(POOL, "made up", TXID))
    assert ask(queues).last == ""


def test_S33_queues_and_places_are_bounded(clock: Clock, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(pool_queues, "MAX_PLACES", 3)
    monkeypatch.setattr(pool_queues, "MAX_QUEUES", 2)
    queues = TurnQueues(clock)
    for _ in range(3):
        ask(queues)
    with pytest.raises(Refused, match="QueueFull"):
        ask(queues)
    for number in range(10):
        ask(queues, what=f"{number:064x}")
    assert len(queues._queues) == 2
    for what in ("", "ab", POOL.upper(), POOL + "00", "g" * 64):
        with pytest.raises(InvalidInput, match="hex"):
            ask(queues, what=what)


def test_an_answer_is_held_until_the_turn_comes() -> None:
    queues = TurnQueues()

    async def main() -> None:
        first = await queues.request_turn(TurnAsked(POOL))
        waiting = asyncio.create_task(queues.request_turn(TurnAsked(POOL)))
        await asyncio.sleep(0.05)
        assert not waiting.done()
        queues.end_turn(TurnDone(POOL, first.ticket))
        assert (await asyncio.wait_for(waiting, pool_queues.LONG_POLL_SECONDS / 2)).ahead == 0

    asyncio.run(main())


def test_over_http(host) -> None:
    async def main() -> None:
        async with host() as running, running.client(**{"Content-Type": "application/json"}) as c:
            first = (await c.post("/v1/turn", json={"what": POOL})).json()
            assert first["ahead"] == 0
            told = {"what": POOL, "ticket": first["ticket"], "txid": TXID}
            assert (await c.post("/v1/turn/done", json=told)).json()["last"] == TXID
            for wrong in ({}, {"what": "x"}, {"what": POOL, "more": 1}, {"what": 7}):
                answer = await c.post("/v1/turn", json=wrong)
                assert answer.status_code == 400, wrong
            for odd in (b"", b"{", b'{"what": "\xff"}', b"[" * 1_000, b'{"what": "\\ud800"}'):
                assert (await c.post("/v1/turn", content=odd)).status_code == 400, odd
            assert (await c.post("/v1/turn", json={"what": "a" * 2_000})).status_code == 413
        async with running.client() as cbor:
            assert (await cbor.post("/v1/turn", content=b"{}")).status_code == 415

    asyncio.run(main())


def park(queues: TurnQueues, ticket: str = "") -> TurnAnswer:
    return asyncio.run(queues.request_turn(TurnAsked(POOL, ticket, parked=True)))


def test_parked_tickets_let_others_pass_and_then_go_first_but_not_without_end(clock: Clock) -> None:
    queues, most = TurnQueues(clock), pool_queues.MAX_JUMPS
    running, parked = ask(queues), [park(queues) for _ in range(most + 1)]
    lined = [ask(queues) for _ in range(3)]
    assert [place.ahead for place in parked[:2]] == [1, 2]
    queues.end_turn(TurnDone(POOL, running.ticket))
    assert {park(queues, place.ticket).ahead for place in parked} == {0}
    waiting = [lined[0], *parked[:most], lined[1], parked[most], lined[2]]
    while waiting:
        turns = [ask(queues, place.ticket).ahead == 0 for place in waiting]
        assert turns == [True] + [False] * (len(waiting) - 1)
        queues.end_turn(TurnDone(POOL, waiting.pop(0).ticket))


def test_a_ticket_cannot_be_parked_again_to_keep_its_place(clock: Clock) -> None:
    queues = TurnQueues(clock)
    ticket = ask(queues, park(queues).ticket).ticket
    behind = ask(queues).ticket
    park(queues, ticket)
    assert ask(queues, behind).ahead == 1


def test_parked_tickets_count_towards_the_limit_until_their_owner_is_silent(clock: Clock) -> None:
    queues = TurnQueues(clock)
    for _ in range(pool_queues.MAX_PLACES_PER_REQUESTER):
        park(queues)
    with pytest.raises(Refused):
        park(queues)
    clock.now += pool_queues.SILENCE_TIMEOUT + 1
    assert park(queues).ahead == 0


@pytest.mark.parametrize("parked", [False, True], ids=["in line", "routes"])
def test_S33_parked_tickets_give_a_requester_no_more_turns_than_others(clock, parked) -> None:
    queues, others = TurnQueues(clock), ["ann", "bob", "eve"]

    def parked_by(who):
        return asyncio.run(queues.request_turn(TurnAsked(POOL, parked=True), who)).ticket

    hoard = [("mallory", parked_by("mallory")) for _ in range(12)]
    waiting = hoard + [(who, parked_by(who) if parked else "") for who in others * 2]
    waiting = [(who, ask(queues, ticket, who=who).ticket) for who, ticket in waiting]
    served = []
    while len(served) < 8:
        [turn] = [each for each in waiting if ask(queues, each[1], who=each[0]).ahead == 0]
        waiting.remove(turn)
        queues.end_turn(TurnDone(POOL, turn[1]))
        served.append(turn[0])
    assert served == ["mallory", *others] * 2
