"""Rosters that are to follow, of somebody's choosing."""

from __future__ import annotations

from dataclasses import replace

from scenarios.enclave_world import KEYS, ROSTER
from scenarios.rosters_world import fresh_key

from grail.protocol.requests import frames
from grail.protocol.requests.roster import next_roster_fields
from grail_enclave.group.membership import Membership
from socket_attacks.registry import Target, answering, attack, patched
from socket_attacks.scene import Scene


@attack(
    "NotMember",
    "R13",
    gains="Mallory: a roster with her keys looks as if this operator were in it",
    out=patched(Membership, "_check_own_seat", answering()),
)
def a_next_roster_without_the_own_key(scene: Scene) -> Target:
    assert scene
    keys = [*KEYS[1:], fresh_key(4)]
    roster = replace(ROSTER, epoch=1, keys=tuple(sorted(key.public for key in keys)))
    return Target(frames.Frame(frames.NEXT_ROSTER_SIGN, next_roster_fields(roster)))
