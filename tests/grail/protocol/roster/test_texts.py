"""The texts of rosters: the one that holds stays, whatever operators think of next."""

from __future__ import annotations

from scenarios.roster_world import first_state, following, keys

from grail.protocol.roster.state import Seat
from grail.protocol.roster.texts import REMEMBERED, RosterTexts


def test_R15_rosters_that_never_came_displace_no_text() -> None:
    """Each attempt to change the roster names one. Nobody could agree to any without the newest."""
    first = first_state(keys(4))
    texts = RosterTexts()
    texts.say(first)
    texts.follow([first.roster])
    key, rest = first.keys[0], first.seats[1:]
    attempts = [
        following(first, seats=(Seat(key, f"firm {number}", "account", "a"), *rest))
        for number in range(2 * REMEMBERED)
    ]
    for state in attempts:
        texts.say(state)
    assert texts.lacking == b""
    assert texts.of(first.roster) == first
    assert [texts.find(state.digest) for state in attempts[-REMEMBERED:]] == attempts[-REMEMBERED:]
    assert texts.find(attempts[0].digest) is None
