"""The search over handovers of the group key: who holds shares that go together, and can sign.

Four members hold the key, of whom three sign. In the next roster one of them is replaced, and in the
one after that another one. What a message makes of a member is decided by the real `KeyCeremony` and
`GroupKeys`, with the stand-ins of `dealt.py`.

A carrier asks the members for keys to seal to, and has the key dealt. From then on each of them may get
its part at any moment, or never, and so may the words of all that let it delete its earlier shares.
So a carrier that stops, one that is slow, one that begins again beside it and a member that is cut off
are all among these orders. One member may be lost for good, with all that it held.

In every state a quorum of some roster holds shares that go together; and once the newest roster can
sign, it can ever after, unless a member is lost. From every state the real carriers (`pass_key_on`) come to
the end, whoever one is down.
"""

from __future__ import annotations

import copy
import itertools
import marshal
from collections.abc import Callable, Hashable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from types import SimpleNamespace
from typing import Any, NamedTuple
from unittest.mock import patch

from fakes import simulator

from grail.codec import encode
from grail.errors import Refused, Unavailable
from grail.protocol.requests import frames
from grail.protocol.requests.frames import Frame
from grail.protocol.requests.key_frames import KeyTerms, SignedFirst
from grail.wire import answered
from grail_enclave.group.group_key import GroupKeys
from grail_enclave.group.key_ceremony import KeyCeremony
from grail_host.group import key_handover
from grail_host.group.key_handover import Members, hand_over_group_key

from .dealt import Draws, Share, dealt_group, without_points

PEOPLE = "OABCDE"
ROSTERS = ("OABC", "ABCD", "BCDE")
QUORUM = 3
LOST = -1
"""The state of a member whose memory is gone, and its key with it."""

PAIRS = dict(zip(PEOPLE, simulator.keys(len(PEOPLE)), strict=True))
NAMES = {pair.public: name for name, pair in PAIRS.items()}
TERMS = tuple(
    KeyTerms(tuple(sorted(PAIRS[name].public for name in roster)), QUORUM) for roster in ROSTERS
)


class Dealing(NamedTuple):
    """What a carrier has, once the key was dealt: parts for those who joined, and who took his."""

    epoch: int
    parts: Any
    group: bytes
    joined: frozenset[str]
    took: frozenset[str] = frozenset()


class State(NamedTuple):
    """The rosters on chain, each person's enclave, and all that was dealt.

    The enclaves of those who are `behind` have not seen the newest roster yet.
    """

    newest: int
    cells: tuple[int, ...]
    dealings: tuple[Dealing, ...] = ()
    behind: frozenset[str] = frozenset()


@dataclass
class Enclaves:
    """Each state that a member can get into by key frames, and what each of them makes of it."""

    _ids: dict[Hashable, int] = field(default_factory=dict)
    _states: list[tuple[GroupKeys, frozenset[bytes]]] = field(default_factory=list)
    _steps: dict[Hashable, tuple[int, Any]] = field(default_factory=dict)

    def held(self, cell: int) -> frozenset[bytes]:
        """The dealings that it has a share of."""
        return frozenset() if cell == LOST else self._states[cell][1]

    def number(self, keys: GroupKeys) -> int:
        """The state of this one; who it is belongs to it."""
        shares = {
            terms: tuple(share.group.serialize() for share in held)
            for terms, held in keys._shares.items()
        }
        joining = tuple(
            (by, j.terms, j.before, j.resharing.first, j.taken) for by, j in keys._joining.items()
        )
        form = (keys._key.public, frozenset(shares.items()), joining)
        if form not in self._ids:
            self._ids[form] = len(self._states)
            self._states.append((keys, frozenset().union(*shares.values())))
        return self._ids[form]

    def step(self, cell: int, newest: int, frame: Frame) -> tuple[int, Any]:
        """What a frame makes of a member, and the answer; a `Refused` is one."""
        key = (cell, newest, frame.kind, Draws.now, marshal.dumps(frame.body, 2))
        if key not in self._steps:
            keys = copy.copy(self._states[cell][0])
            keys._shares = dict(keys._shares)
            keys._joining = {by: copy.copy(each) for by, each in keys._joining.items()}
            chain = [
                SimpleNamespace(keys=t.keys, quorum=t.quorum, epoch=epoch)
                for epoch, t in enumerate(TERMS)
            ]
            record = SimpleNamespace(rosters=tuple(chain[: newest + 1]))
            members: Any = SimpleNamespace(record=record, newest=lambda: record.rosters[-1])
            try:
                with without_points():
                    handler = KeyCeremony(keys, members, None).handlers()[frame.kind]
                    answer = answered(handler, frame.body, frame.kind)
            except Refused as exc:
                self._steps[key] = cell, exc
            else:
                self._steps[key] = self.number(keys), answer
        return self._steps[key]


@dataclass
class Hall:
    """The members of one state, asked one after the other; what they become is kept here."""

    enclaves: Enclaves
    newest: int
    cells: dict[str, int]
    behind: frozenset[str] = frozenset()

    def ask(self, name: str, frame: Frame) -> Any:
        """The answer, or None for a refusal."""
        if self.cells[name] == LOST:
            return None
        seen = self.newest - (name in self.behind)
        self.cells[name], answer = self.enclaves.step(self.cells[name], seen, frame)
        return None if isinstance(answer, Refused) else answer if answer is not None else True


@dataclass(frozen=True, slots=True)
class Up(Members):
    """The members of a roster that a carrier reaches, in this process."""

    hall: Hall = field(kw_only=True)

    async def ask(self, frame: Frame, parse_reply: Callable[[Any], Any]) -> dict[int, Any]:
        """What each of them answers."""
        named = {seat: NAMES[self.terms.keys[seat - 1]] for seat in self.seats}
        answers = {seat: self.hall.ask(name, frame) for seat, name in named.items()}
        return {seat: parse_reply(answer) for seat, answer in answers.items() if answer is not None}


@dataclass
class Shares:
    """All states with so many dealings for the second and the third roster.

    `lost`: a member may be. `late`: each sees the third roster at a moment of its own. `live` looks
    for deadlocks.
    """

    name: str
    dealings: tuple[int, int]
    lost: bool = True
    late: bool = False
    live: bool = True
    enclaves: Enclaves = field(init=False, repr=False, default_factory=Enclaves)
    _ends: dict[Hashable, str] = field(init=False, repr=False, default_factory=dict)

    def start(self) -> State:
        """The second roster is on chain, and the first one has the key."""
        with without_points():
            group = dealt_group(QUORUM, range(1, len(ROSTERS[0]) + 1), b"made")
            cells = []
            for pair in PAIRS.values():
                keys = GroupKeys(pair, b"network", b"configuration")
                keys.set_group_key(group.key)
                if pair.public in TERMS[0].keys:
                    share: Any = Share(TERMS[0].seat(pair.public), group)
                    keys._shares[TERMS[0]] = (share,)
                cells.append(self.enclaves.number(keys))
        return State(1, tuple(cells))

    def key(self, state: State) -> Hashable:
        return state

    # What may happen

    def following(self, state: State) -> Iterator[tuple[str, State]]:
        if state.newest + 1 < len(ROSTERS) and self.dealings[1] and self.able(state, state.newest):
            behind = frozenset(PEOPLE if self.late else "")
            after = state._replace(newest=state.newest + 1, behind=behind)
            yield "the next roster is on chain", after
        for name in sorted(state.behind):
            seen = state._replace(behind=state.behind - {name})
            yield f"{name} sees the next roster", seen
        yield from self._dealt(state)
        for at, dealing in enumerate(state.dealings):
            yield from self._taken(state, at, dealing)
            yield from self._forgotten(state, dealing)
        if self.lost and LOST not in state.cells:
            for at, name in enumerate(PEOPLE):
                cells = (*state.cells[:at], LOST, *state.cells[at + 1 :])
                yield f"{name} is lost", state._replace(cells=cells)

    def _dealt(self, state: State) -> Iterator[tuple[str, State]]:
        """A carrier has the key dealt to some, by any quorum whose shares go together."""
        count = sum(dealing.epoch == state.newest for dealing in state.dealings)
        if count >= self.dealings[state.newest - 1]:
            return
        alive = [name for name in ROSTERS[state.newest] if self._cell(state, name) != LOST]
        sizes = range(QUORUM, len(alive) + 1)
        for source in range(state.newest + 1):
            for group, holders in self._holders(state, source).items():
                if len(holders) < QUORUM:
                    continue
                for joined in itertools.chain(*(itertools.combinations(alive, s) for s in sizes)):
                    Draws.now = bytes([state.newest, count])
                    hall = self._hall(state)
                    made = self._deal(hall, source, group, holders, joined)
                    if made is not None:
                        cells = tuple(hall.cells.values())
                        text = f"the key is dealt to {', '.join(joined)}"
                        dealings = (*state.dealings, made)
                        after = state._replace(cells=cells, dealings=dealings)
                        yield text, after

    def _deal(
        self, hall: Hall, source: int, group: bytes, holders: Sequence[str], joined: Sequence[str]
    ) -> Dealing | None:
        to = TERMS[hall.newest]
        nobody = SignedFirst(b"", b"").fields()
        join = Frame(frames.KEY_JOIN, [to.fields(), group])
        said = {PAIRS[name].public: hall.ask(name, join) for name in joined}
        # Who has not seen the newest roster refuses.
        joined = [name for name in joined if said[PAIRS[name].public]]
        if len(joined) < QUORUM:
            return None
        firsts = [said.get(key) or nobody for key in to.keys]
        reshare = Frame(frames.KEY_RESHARE, [to.fields(), group, firsts])
        dealt = [each for name in holders if (each := hall.ask(name, reshare)) is not None]
        if len(dealt) < QUORUM:
            return None
        parts = [TERMS[source].fields(), firsts, dealt[:QUORUM]]
        trial = replace(hall, cells=dict(hall.cells), behind=frozenset())
        made, _ = trial.ask(joined[0], Frame(frames.KEY_TAKE, parts))
        return Dealing(hall.newest, Parts(parts), made, frozenset(joined))

    def _taken(self, state: State, at: int, dealing: Dealing) -> Iterator[tuple[str, State]]:
        for name in sorted(dealing.joined):
            hall = self._hall(state)
            word = hall.ask(name, Frame(frames.KEY_TAKE, dealing.parts.body))
            if word is not None:
                took = dealing._replace(took=dealing.took | {name})
                dealings = (*state.dealings[:at], took, *state.dealings[at + 1 :])
                after = state._replace(cells=tuple(hall.cells.values()), dealings=dealings)
                if after != state:
                    yield f"{name} takes its share of dealing {at + 1}", after

    def _forgotten(self, state: State, dealing: Dealing) -> Iterator[tuple[str, State]]:
        """Whoever has the words of a quorum shows them, and says that these are all."""
        if len(dealing.took) < QUORUM:
            return
        words = [self._word(dealing, NAMES[key]) for key in TERMS[dealing.epoch].keys]
        for name in PEOPLE:
            hall = self._hall(state)
            hall.ask(name, Frame(frames.KEY_FORGET, [dealing.group, words]))
            after = state._replace(cells=tuple(hall.cells.values()))
            if after != state:
                yield f"{name} deletes its earlier shares", after

    def _word(self, dealing: Dealing, name: str) -> bytes:
        """What it signed when it took its share; a signature of something else if it did not."""
        digest = TERMS[dealing.epoch].held_digest(b"network", dealing.epoch, dealing.group)
        with without_points():
            return PAIRS[name].sign(digest if name in dealing.took else bytes(32))

    # What must hold

    def _cell(self, state: State, name: str) -> int:
        return state.cells[PEOPLE.index(name)]

    def _hall(self, state: State) -> Hall:
        cells = dict(zip(PEOPLE, state.cells, strict=True))
        return Hall(self.enclaves, state.newest, cells, state.behind)

    def _holders(self, state: State, epoch: int) -> dict[bytes, list[str]]:
        """Who holds a share, by dealing for this roster."""
        found: dict[bytes, list[str]] = {}
        for name in ROSTERS[epoch]:
            for group in self.enclaves.held(self._cell(state, name)):
                if self._epoch(state, group) == epoch:
                    found.setdefault(group, []).append(name)
        return found

    def _epoch(self, state: State, group: bytes) -> int:
        return next((each.epoch for each in state.dealings if each.group == group), 0)

    def able(self, state: State, epoch: int) -> bool:
        """Whether a quorum of this roster holds shares that go together."""
        return any(len(names) >= QUORUM for names in self._holders(state, epoch).values())

    def decided(self, state: State) -> Sequence[str]:
        """Whether the newest roster can sign."""
        return ["able"] if self.able(state, state.newest) else []

    def wrong(self, state: State) -> str:
        if not any(self.able(state, epoch) for epoch in range(state.newest + 1)):
            return "nobody can sign any more"
        could = any(
            dealing.epoch == state.newest and len(dealing.took) >= QUORUM
            for dealing in state.dealings
        )
        if could and LOST not in state.cells and not self.able(state, state.newest):
            return "the newest roster could sign, and cannot any more"
        return ""

    def stuck(self, state: State) -> str:
        """Whom the real carrier cannot bring to the end, with each one of them down."""
        if not self.live:
            return ""
        lost = {name for name, cell in zip(PEOPLE, state.cells, strict=True) if cell == LOST}
        for down in ("", *PEOPLE):
            off = lost | set(down)
            if any(len(off & set(roster)) > len(roster) - QUORUM for roster in ROSTERS):
                continue
            said = self._carried(state, down)
            if said:
                return said
        return ""

    def _carried(self, state: State, down: str) -> str:
        key = (state.newest, state.cells, down)
        if key not in self._ends:
            self._ends[key] = self._end(state, down)
        return self._ends[key]

    def _end(self, state: State, down: str) -> str:
        hall = self._hall(state._replace(behind=frozenset()))  # the carrier waits for them
        who = f"with {down} down" if down else "with all up"
        rosters = [
            Up(
                terms,
                None,
                tuple(i for i, key in enumerate(terms.keys, 1) if NAMES[key] != down),
                b"network",
                state.newest,
                hall=hall,
            )
            for terms in TERMS[: state.newest + 1]
        ]
        names = [n for n in ROSTERS[state.newest] if n != down and hall.cells[n] != LOST]
        for number, name in enumerate(names):  # each one's host carries, one after the other
            Draws.now = b"last %d" % number
            own = TERMS[state.newest].seat(PAIRS[name].public)
            try:
                with patch.object(key_handover, "begin_epoch", _begun), without_points():
                    hand_over_group_key(rosters, simulator.NFT, own).send(None)
            except StopIteration:
                pass
            except Unavailable as exc:
                return f"{who} the key does not go on: {exc}"
        held = [self.enclaves.held(hall.cells[name]) for name in names]
        if not frozenset.intersection(*held):
            return f"{who} some have no share that goes with the others'"
        return ""


async def _begun(*_: object) -> None:
    """Only enclaves of release 0.3 need closing messages."""


@dataclass(frozen=True)
class Parts:
    """The body of key/take, compared by its bytes."""

    body: Any = field(compare=False)
    raw: bytes = field(init=False, repr=False)

    def __post_init__(self) -> None:
        object.__setattr__(self, "raw", encode(self.body))
