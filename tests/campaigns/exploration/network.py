"""All states of a small network: its members' records, and every message that was ever sent.

Whoever carries messages holds all of them, and shows any subset to anyone at any time, or never.
Some members are bad. A liar signs whatever helps: every vote, commit and share, and promises that hide
a lock, or tell any decision that exists, or one that never was. Of others the host may start the
enclave again from any records that it ever had. A block may reach each member at any moment, or never.

In no state have two rivals been signed without a block between them. From every state an honest
coordinator finishes, with any quorum of good members up (`finishing.py`).
"""

from __future__ import annotations

import itertools
from collections import Counter
from collections.abc import Collection, Hashable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from fakes.simulator import proposal

from .finishing import Finisher
from .members import Decided, Members, Records, Said

Request = tuple[Any, ...]

FALSE = 50
"""How far a liar's height is from the true one."""


class Cell(NamedTuple):
    """A member: its records, all that it sent, and earlier records that its host may bring back."""

    records: Records
    sent: frozenset[Said] = frozenset()
    height: int = 0
    earlier: frozenset[Records] | None = None


State = tuple[int, ...]
"""The members but the liars, as numbers of cells."""


@dataclass
class Network:
    """Rivals by the outpoints that they spend, and the ballots after round 0.

    With `block`, a block may come, and liars vote with false heights. The search begins after the
    steps of `script`, in the words of `following`.
    """

    name: str
    n: int
    quorum: int
    spends: Mapping[str, str]
    ballots: Sequence[tuple[int, str]]
    liars: int = 0
    rolled: int = 0
    block: bool = False
    live: bool = True
    script: Sequence[str] = ()
    members: Members = field(init=False, repr=False)
    finisher: Finisher = field(init=False, repr=False)

    def __post_init__(self) -> None:
        rivals = {name: proposal(name, letters) for name, letters in self.spends.items()}
        self.members = Members(self.n, self.quorum, rivals)
        self.finisher = Finisher(self.members)
        self._cells: list[Cell] = []
        self._numbers: dict[Cell, int] = {}
        self._after: dict[Hashable, list[tuple[str, int, bool]]] = {}
        self._requests: dict[Hashable, list[Request]] = {}
        self._ends: dict[Hashable, str] = {}

    def start(self) -> State:
        fresh = [Cell(frozenset())] * (self.n - self.liars - self.rolled)
        fresh += [Cell(frozenset(), earlier=frozenset())] * self.rolled
        state: State = tuple(map(self._number, fresh))
        for wanted in self.script:
            state = next(after for step, after in self.following(state) if step == wanted)
        return state

    def _number(self, cell: Cell) -> int:
        if cell not in self._numbers:
            self._numbers[cell] = len(self._cells)
            self._cells.append(cell)
        return self._numbers[cell]

    def key(self, state: State) -> Hashable:
        return tuple(sorted(state))

    def _sent(self, state: State, kind: str) -> list[frozenset[Said]]:
        """Each member's messages of one kind."""
        return [frozenset(s for s in self._cells[at].sent if s[0] == kind) for at in state]

    # What may happen

    def following(self, state: State) -> Iterator[tuple[str, State]]:
        requests = self._possible(state)
        for at, number in enumerate(state):
            if number in state[:at]:
                continue  # another member in the very same state
            for text, after, commits in self._steps(number, requests):
                changed = (*state[:at], after, *state[at + 1 :])
                yield f"member {at} {text}", self._share(changed) if commits else changed

    def _steps(self, number: int, requests: list[Request]) -> list[tuple[str, int, bool]]:
        """What any of these requests makes of a member, and whether it commits itself by that."""
        key = number, id(requests)  # equal lists may have several keys, which does no harm
        if key not in self._after:
            cell, found = self._cells[number], dict[int, tuple[str, int, bool]]()
            for request in requests:
                records, said = self.members.step(cell.records, request, cell.height)
                sent, earlier = cell.sent, cell.earlier
                if said[0] not in {"blocked", "refused"}:
                    sent |= {said}
                if earlier is not None and records != cell.records:
                    earlier |= {cell.records}
                after = self._number(Cell(records, sent, cell.height, earlier))
                if after != number and after not in found:
                    found[after] = _text(request, said), after, said[0] == "commit"
            for records in cell.earlier or ():
                after = self._number(cell._replace(records=records))
                found.setdefault(after, ("starts from earlier records", after, False))
            if self.block and not cell.height:
                after = self._number(cell._replace(height=1))
                found[after] = "gets the block", after, False
            self._after[key] = list(found.values())
        return self._after[key]

    def _share(self, state: State) -> State:
        """Have each member sign for all packages that can be made: that changes nothing in it."""
        given = self._sent(state, "commit")
        liars = [frozenset[Said]().union(*given)] * self.liars
        after = []
        for at, number in enumerate(state):
            cell, shares = self._cells[number], set[Said]()
            others = [*given[:at], *given[at + 1 :], *liars]
            for own in given[at]:
                same = [[said for said in each if said[2] == own[2]] for each in others]
                for package in choices(same, self.quorum - 1, self.quorum - 1):
                    request = "share", own[1], own[2], (own, *package)
                    said = self.members.step(cell.records, request, cell.height)[1]
                    if said[0] == "share":
                        shares.add(said)
            after.append(self._number(cell._replace(sent=cell.sent | shares)))
        return tuple(after)

    def _possible(self, state: State) -> list[Request]:
        """What can be asked of the members with all messages."""
        decided, promises = self._decided(state), self._sent(state, "promise")
        heights = frozenset(self._cells[number].height for number in state)
        key = decided, tuple(sorted(map(hash, promises))), heights
        if key not in self._requests:
            found: list[Request] = [("vote", 0, name) for name in self.spends]
            for number, name in self.ballots:
                found.append(("promise", number, name))
                for height in heights:
                    found += self._permitted(number, name, promises, decided, height)
            self._requests[key] = found + [("lock", *each) for each in sorted(decided)]
        return self._requests[key]

    def _permitted(
        self,
        number: int,
        name: str,
        promises: Sequence[Collection[Said]],
        decided: Collection[Decided],
        height: int,
    ) -> Iterator[Request]:
        """The vote in a ballot, if any promises allow it: then it does not matter which.

        A lock that they name is shown with the lowest votes that there are for it.
        """
        lowest = {each[:2]: each for each in sorted(decided, reverse=True)}
        lies: list[Decided | None] = [None]
        if self.liars:
            lies += [each for each in lowest.values() if each[1] == name]
            lies += [(number - 1, name, (0,) * self.liars)]  # it may be that nobody voted for that
        given = [[s for s in each if s[1:3] == (number, name)] for each in promises]
        for lie in lies:
            said = "promise", number, name, (lie,) * len(self.members.rivals[name].outpoints)
            for chosen in choices([*given, *[[said]] * self.liars], self.quorum):
                told = {lowest.get(lock[:2], lock) for said in chosen for lock in said[3] if lock}
                for shown in (tuple(sorted(told)), ()):
                    request = "ballot", number, name, chosen, shown
                    if self.members.step(frozenset(), request, height)[1][0] == "vote":
                        yield request
                        return

    # What must hold

    def _decided(self, state: State) -> frozenset[Decided]:
        """Every decision that exists: of its lowest votes, and of its highest."""
        heights: dict[tuple[int, str], dict[int, list[int]]] = {}
        for member, at in enumerate(state):
            for said in self._cells[at].sent:
                if said[0] == "vote":
                    heights.setdefault(said[1:3], {}).setdefault(member, []).append(said[3])
        found, false = set(), FALSE * self.block
        for ballot, voted in heights.items():
            if len(voted) + self.liars >= self.quorum:
                low = sorted([*map(min, voted.values()), *[-false] * self.liars])
                high = sorted([*map(max, voted.values()), *[false] * self.liars])
                found.add((*ballot, tuple(low[: self.quorum])))
                found.add((*ballot, tuple(high[-self.quorum :])))
        return frozenset(found)

    def decided(self, state: State) -> Sequence[str]:
        """The rivals that have been signed: a quorum gave shares for one package."""
        shares = Counter(said for each in self._sent(state, "share") for said in each)
        enough = self.quorum - self.liars
        return sorted({said[1][0][2] for said, count in shares.items() if count >= enough})

    def _block_since(self, state: State, name: str) -> bool:
        """Whether a member has the block, and 2q - n members may have voted for a rival before it."""
        early = sum(any(s[2:] == (name, 0) for s in each) for each in self._sent(state, "vote"))
        came = any(self._cells[at].height for at in state)
        return came and early + self.liars >= 2 * self.quorum - self.n

    def wrong(self, state: State) -> str:
        for one, other in itertools.combinations(self.decided(state), 2):
            rivals = other in self.finisher.rivals(one)
            if rivals and not self._block_since(state, one) and not self._block_since(state, other):
                return f"{one} and {other} are both signed"
        return ""

    def stuck(self, state: State) -> str:
        if not self.live:
            return ""
        cells = [self._cells[at] for at in state]
        up = tuple(sorted((c.records for c in cells if c.earlier is None), key=hash))
        key = up, max(cell.height for cell in cells)  # a block reaches everybody in the end
        if key not in self._ends:
            self._ends[key] = self.finisher.stuck(*key)
        return self._ends[key]


def _text(request: Request, said: Said) -> str:
    match said:
        case ("promise", number, name, told):
            locks = " and ".join("nothing" if lock is None else str(lock[:2]) for lock in told)
            return f"promises ({number}, {name}), and tells {locks}"
        case ("vote", number, name, _):
            return f"votes for {name} in round {number}"
        case ("commit", number, name):
            return f"locks, and commits to, {name} in round {number}"
    return f"is asked for {request}: {said}"


def choices(
    senders: Sequence[Collection[Said]], least: int, most: int | None = None
) -> list[tuple[Said, ...]]:
    """Every way to take a message each from at least so many of the senders."""
    found = set()
    for chosen in itertools.product(*((None, *each) for each in senders)):
        taken = [said for said in chosen if said is not None]
        if least <= len(taken) <= (most or len(taken)):
            found.add(tuple(sorted(taken, key=repr)))
    return sorted(found, key=repr)
