"""A faulty build of the enclave, which tells its peers two different rosters (lists of members).

An honest enclave tells all peers the same roster (`grail_enclave.group.attested_peers`).
`Devnet(rogue="operator-04")` makes a second image, in which that module has additional lines
(`EQUIVOCATION_PATCH`). The network accepts both images from the start, and one operator runs the
second image. This operator is a regular member, with a valid attestation and its own key. So the
others can detect its fault only by its two contradictory signatures (threat R5).
"""

from __future__ import annotations

from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from grail.errors import Refused, Unavailable
from grail.protocol.requests.frames import ROSTER_SAY, ROSTER_VIEW, Frame
from grail.protocol.roster.shown import RosterShown
from grail.protocol.roster.state import RosterState
from grail.storage.network_file import Operator
from grail.storage.private_files import ensure_private_folder
from grail.types import XOnlyKey
from grail_devnet.image.changed import copy_with_change
from grail_devnet.image.measure import Image
from grail_devnet.network import clusters

LONGER = "app/grail_enclave/group/attested_peers.py"
"""The file that gets the additional lines."""

EQUIVOCATION_PATCH = b'''

from dataclasses import replace
from itertools import count

_honest = AttestedPeers.accept_roster_text


def _say(self, state: RosterState):
    """From now on, tell every second peer that another roster is the one on record."""
    newest = self._texts.newest
    if newest is None or state.epoch != newest.epoch:
        return _honest(self, state)
    pulse, turns = self._liveness, count()
    newer = pulse.newer

    def told(ages, most):
        found = newer(ages, most)
        if next(turns) % 2:
            return found
        own = (each.key == pulse.own for each in found)
        lie = {"roster": state.digest}
        return tuple(
            replace(each, **lie).signed(self._key, pulse.ground) if mine else each
            for each, mine in zip(found, own)
        )

    pulse.newer = told


AttestedPeers.accept_roster_text = _say
'''


def build(image: Path, target: Path) -> Image:
    """Make the faulty image from the files of an honest image. Raises `InvalidInput`."""
    ensure_private_folder(target.parent)
    return copy_with_change(image, target, LONGER, EQUIVOCATION_PATCH)


@dataclass(frozen=True, slots=True)
class Equivocated:
    """The digests (`states`) of two rosters that an operator signed for one epoch (`number`)."""

    operator: str
    key: XOnlyKey
    number: int
    states: tuple[bytes, bytes]

    def as_dict(self) -> dict[str, Any]:
        """Return the fields as values for JSON."""
        return {
            "operator": self.operator,
            "key": str(self.key),
            "number": self.number,
            "states": [state.hex() for state in self.states],
        }

    def __str__(self) -> str:
        first, second = (state.hex()[:24] for state in self.states)
        return (
            f"{self.operator} signed two conflicting rosters of epoch {self.number}\n  "
            f"{first}... for one half of the others, {second}... for the other half"
        )


async def equivocate(operator: Operator) -> Equivocated:
    """Have an operator's enclave tell half of its peers a different roster.

    Raises `Refused` if the enclave is an honest build.
    """
    name = operator.name
    sockets = clusters.open_socket_transport([operator])
    roster_view = RosterShown.from_fields((await sockets.ask(0, Frame(ROSTER_VIEW))).unwrap())
    if roster_view.state is None:
        raise Unavailable(f"{name} has no roster yet")
    conflict = _make_conflicting_roster(roster_view.state, operator.key)
    try:
        (await sockets.ask(0, Frame(ROSTER_SAY, conflict.serialize()))).unwrap()
    except Refused as exc:
        raise Refused(
            exc.rule,
            exc.detail,
            operator=exc.operator,
            got=exc.got,
            expected=exc.expected,
            hint=f"{name} runs an honest build: start a network with --rogue {name}",
        ) from exc
    return Equivocated(
        name, operator.key, roster_view.state.epoch, (roster_view.state.digest, conflict.digest)
    )


def _make_conflicting_roster(state: RosterState, key: XOnlyKey) -> RosterState:
    """Return the same roster, but with this member in another zone."""
    seats = (
        replace(seat, zone=f"not {seat.zone}") if seat.key == key else seat for seat in state.seats
    )
    return replace(state, seats=tuple(seats))
