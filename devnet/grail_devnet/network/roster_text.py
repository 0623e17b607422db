"""Rebuilds the text of a roster, of which the chain has only the digest.

An enclave keeps a proposed text in memory until it sees the roster on the chain. If a network stops
in between, no enclave knows the text of its own roster.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable

from grail.bitcoin.addresses import Roster
from grail.errors import Unavailable
from grail.protocol.requests.attesting import Image
from grail.protocol.roster.state import RosterState, Seat


def rebuild_roster_text(
    roster: Roster, previous: RosterState, seats: Iterable[Seat], builds: Collection[Image]
) -> RosterState:
    """Return the text with the roster's digest. Raises `Unavailable` if there is none.

    `seats` and `builds` are those of the devnet. A devnet's roster change keeps the accepted
    builds, adds one, drops one, or drops all but one.
    """
    seats_by_key = {seat.key: seat for seat in (*seats, *previous.seats)}
    members = tuple(seats_by_key[key] for key in roster.keys if key in seats_by_key)
    accepted = set(previous.images)
    choices = [accepted]
    for build in accepted.union(builds):
        choices += [accepted ^ {build}, {build}]
    if len(members) == len(roster.keys):
        for images in filter(None, choices):
            state = RosterState(
                roster.epoch, members, roster.quorum, roster.internal_key, tuple(sorted(images))
            )
            if state.roster == roster:
                return state
    raise Unavailable(
        f"the enclaves do not know the roster of epoch {roster.epoch}, and it has seats or builds "
        "that are not this devnet's",
        hint="load a state from before that roster change: grail devnet load NAME",
    )
