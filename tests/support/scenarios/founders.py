"""Operators that found a network by `grail_host.founding`, with statements and links in memory."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import dataclass, field, replace

import anyio

from grail.errors import Refused, Unavailable
from grail.protocol.founding.statement import Statement
from grail.protocol.requests.frames import Frame
from grail.protocol.roster.state import Seat
from grail_enclave.group.group_key import SHARES
from grail_enclave.group.membership import ROSTERS
from grail_enclave.state.records import Records
from grail_host.founding import first_roster
from grail_host.runtime.enclave_client import EnclaveClient
from scenarios.peers_world import Station, Towns

NAMES = ("ann", "bob", "cat", "dan", "eve")


class HostDied(BaseException):
    """The host ended after its enclave had answered, and before it stored anything."""


@dataclass
class Line(EnclaveClient):
    """The connection to an enclave. The host dies once, after a frame of the kind `dies_after`."""

    station: Station
    dies_after: str = ""
    asked: list[str] = field(default_factory=list)

    async def ask_raw(self, frame: bytes) -> bytes:
        reply, kind = self.station.enclave.answer(frame), Frame.parse(frame).kind
        self.asked.append(kind)
        if kind == self.dies_after:
            self.dies_after = ""
            raise HostDied
        return reply

    async def aclose(self) -> None:
        raise Unavailable("not used")


class Founders:
    """Operators by their place. `said` has what each has stored and published."""

    def __init__(self, towns: Towns) -> None:
        self.towns, self.lines, self.said = towns, [], []
        for station in towns.stations:
            self._join(station)

    @classmethod
    def of(cls, count: int = 3, quorum: int = 3, *, attested: bool = True) -> Founders:
        towns = Towns.of(count, quorum)
        towns.stations.clear()
        if not attested:
            towns.configuration = replace(towns.configuration, attesting=None)
        made = cls(towns)
        for _ in range(count):
            made.add()
        made.link()
        return made

    def add(self) -> int:
        self._join(self.towns.add(records=Records()))
        return len(self.lines) - 1

    def _join(self, station: Station) -> None:
        name = NAMES[len(self.lines)]
        self.lines.append(Line(station))
        self.said.append(Statement(Seat(station.key.public, name, name, name)))

    def link(self, *only: int) -> None:
        """What the hosts do all the time: open the links that the enclaves admit."""
        if self.towns.configuration.attesting is None:
            return
        for one, station in enumerate(self.towns.stations):
            for two in set(range(one)) - set(station.links):
                if not only or {one, two} & set(only):
                    with suppress(Refused):
                        self._dial(one, two)

    def _dial(self, one: int, two: int) -> None:
        try:
            self.towns.dial(one, two)
        except Refused:
            self.towns.stations[one].links.pop(two, None)
            raise

    def restart(self, *places: int, empty: bool = False) -> None:
        """Restart enclaves. As with a sealed store, a key stays only with a share or a roster."""
        for place in places:
            old = self.towns.stations[place]
            stored = Records(dict(old.enclave._records.items()))
            if not empty and (stored.items(SHARES) or stored.items(ROSTERS)):
                self.towns.add(old.key, records=stored, restored=True)
            else:
                self.towns.add(records=Records())
            self.towns.stations[place] = self.lines[place].station = self.towns.stations.pop()
            for other in self.towns.stations:  # the other ends notice after a timeout
                if self.towns.configuration.attesting is not None:
                    board = other.enclave._peers._board
                    for number in [
                        n for (key, _), n in board._open.items() if key == old.key.public
                    ]:
                        board.hang_up(number)
                other.links.pop(place, None)

    def keys(self, *places: int) -> set:
        return {self.said[place].seat.key for place in places}

    def others(self, place: int) -> list[Statement]:
        return [each for at, each in enumerate(self.said) if at != place]

    def step(self, place: int) -> bool:
        """One operator's step. Returns whether its statement changed."""
        given = self.lines[place], self.towns.configuration, self.said[place], self.others(place)
        made = Statement.parse(anyio.run(first_roster.advance_founding, *given).serialize())
        changed, self.said[place] = made != self.said[place], made
        return changed

    def until(self, place: int, field: str) -> None:
        """Let all take turns until one operator's statement has this field."""
        for turn in range(30):
            if getattr(self.said[place], field):
                return
            self.step(turn % len(self.said))
        raise AssertionError(self.missing())

    def run(self) -> None:
        """Let all take turns until nothing changes."""
        for _ in range(20):
            self.link()
            if not any([self.step(place) for place in range(len(self.said))]):  # noqa: C419
                return
        raise AssertionError("the founding does not settle")

    def missing(self):
        return first_roster.find_founding_blocker(
            self.towns.configuration, self.said, NAMES[: len(self.said)]
        )
