"""Operators and users who lie: any well-formed frame and answer, with any content.

A `Forger` knows all that was said, and has the keys and shares of all lying operators. It draws a
value for each field of a frame by its type: what was overheard, what a liar signs, or chance. Some
attacks are one frame of noise. Others take a transaction through a whole round, whatever stands
against it, with certificates of real and of forged messages.
"""

from __future__ import annotations

import dataclasses
import inspect
from collections import defaultdict
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from random import Random
from typing import Annotated, Any, get_args, get_origin, get_type_hints

from scenarios.quorum import shares

from grail.bitcoin.spv import Inclusion
from grail.crypto.frost import GroupKey
from grail.errors import GrailError, InvalidInput
from grail.protocol.requests import frames
from grail.protocol.requests.frames import Frame, Reply, Request
from grail.protocol.requests.key_frames import (
    CARRIED,
    Commitments,
    KeyTerms,
    Offer,
    carried_frame,
    dealing_digest,
    package_of,
    read_offers,
)
from grail.protocol.rounds.certificates import Proposal
from grail.protocol.rounds.messages import (
    BestHeader,
    Blocker,
    Commit,
    Family,
    Head,
    LockName,
    Message,
    Open,
    Promise,
    Promised,
    Refusal,
    Scope,
    Told,
    Vote,
    Votes,
)
from grail.types import Fixed, OutPoint, Txid, XOnlyKey
from grail.wire import Bits, Max, Size, SortedUnique, read, written
from grail_enclave.enclave import Enclave
from grail_enclave.group.signer import GroupSigner
from grail_host.serving.service import OPERATOR_ONLY_FRAMES, RELAYED_FRAMES
from simulation.book import book
from simulation.crew import crew, per_crew
from simulation.ground import Ground
from simulation.market import market
from simulation.station import job_of, request_of
from simulation.station import read as proposed

KINDS = tuple(kind for kind in RELAYED_FRAMES if kind not in OPERATOR_ONLY_FRAMES)
"""Frames that a host takes from others."""
VOTING = (frames.VOTE, frames.OPEN, frames.PROMISE, frames.BALLOT, frames.COMMIT, frames.SHARE)

NOISE = 0.3
"""The part of the attacks that are one frame of any kind."""
HELPFUL = 0.8
"""How often a liar gives the answer that was asked for, whatever it gave to others."""


@per_crew
def _proposals() -> tuple[Proposal, ...]:
    """What can be asked for at once, honest or not."""
    return tuple(proposed(e.request) for e in book().values() if e.parent is None)


@per_crew
def _handlers() -> Mapping[str, Any]:
    return Enclave(market().world.configuration, crew().keys[0])._build_handlers()


def _refused(_body: object) -> None:
    """Stands for the frames that these enclaves refuse whatever is in them."""


class Forger:
    """All liars of a schedule: they act as one."""

    def __init__(self, seed: str, scope: Scope, ground: Ground, liars: Sequence[int]) -> None:
        self._chance = Random(seed)
        self._scope = scope
        self._ground = ground
        self._liars = tuple(liars)
        self._signers = {operator: GroupSigner() for operator in liars}
        self._heard: defaultdict[tuple[type, Family, int], list[Any]] = defaultdict(list)
        self._decisions: dict[LockName, Votes] = {}
        self._known = {each.family: each for each in _proposals()}
        self._of, self._round = _proposals()[0], 0
        self._noise = 0.1

    # What is overheard.

    def hear(self, frame: Frame, raw: bytes) -> None:
        """An honest operator answered."""
        if frame.kind not in VOTING or frame.kind == frames.SHARE:
            return
        reply, body = Reply.parse(raw), request_of(frame)
        if reply.refusal is not None or body is None:
            return
        self._known.setdefault(proposed(body).family, proposed(body))
        found: list[Message] = []
        if frame.kind == frames.COMMIT:
            found += [offer.commit for offer in read_offers(reply.body)]
            (votes, _) = read(tuple[Votes, Request], frame.body, "commit")
            self._decisions[LockName(votes[0].head.roster, votes[0].round, votes[0].family)] = votes
        elif frame.kind == frames.PROMISE:
            found.append(Promised.from_fields(reply.body).promise)
        else:
            found.append((Open if frame.kind == frames.OPEN else Vote).parse(reply.body))
        for message in found:
            self._keep(message)

    def _keep(self, message: Any) -> None:
        self._heard[type(message), message.family, message.round].append(message)

    # What is sent to honest operators.

    def attack(self) -> list[Callable[[XOnlyKey], Frame]]:
        """The steps of an attack: each makes a frame for an operator, once the one before is done."""
        self._noise = self._chance.choice((0.02, 0.3))
        self._choose()
        kinds: Sequence[str] = VOTING if self._round == 0 else VOTING[1:]
        if self._chance.random() < NOISE:
            kinds = [self._chance.choice(KINDS)]
        return [partial(self._frame, kind, self._of, self._round) for kind in kinds]

    def _frame(self, kind: str, of: Proposal, number: int, receiver: XOnlyKey) -> Frame:
        self._of, self._round = of, number
        if kind == frames.KEY_CARRIED and self._liars:
            return self._carried(receiver)
        if kind == frames.BALLOT:
            promises = self._certificate(Promise)
            named = {told.lock for promise in promises for told in promise.told}
            decisions = [votes for lock, votes in self._decisions.items() if lock in named]
            return frames.ballot_frame(promises, decisions, self._request())
        return Frame(kind, self._body(kind))

    def _choose(self) -> None:
        """Which transaction and round the next values are about: often one that others asked for."""
        known = [self._known[family] for _, family, _ in self._heard]
        self._of = self._chance.choice(known if known and self._usual() else _proposals())
        newest = max((number for _, _, number in self._heard), default=0)
        self._round = self._chance.choice((0, newest, newest + 1, newest + 2))

    def _usual(self) -> bool:
        """Whether a value is about the transaction and round at hand."""
        return self._chance.random() >= self._noise

    def _carried(self, receiver: XOnlyKey) -> Frame:
        """A step of the key's way to another roster, from a liar's host."""
        carrier = crew().keys[self._chance.choice(self._liars)]
        terms = KeyTerms(crew().public, crew().quorum)
        signature = carrier.sign(terms.carrier_digest(self._scope.network, receiver))
        kind = self._chance.choice(CARRIED)
        return carried_frame(carrier.public, signature, Frame(kind, self._body(kind)))

    def _body(self, kind: str) -> Any:
        """A body of the form that the enclave's handler has."""
        function = _handlers().get(kind, _refused)
        function = getattr(function, "func", function)
        given = inspect.signature(function, eval_str=True).parameters.values()
        made = [
            written(self._made(each.annotation)) for each in given if each.default is each.empty
        ]
        return made if len(made) > 1 else made[0] if made else None

    # Values by their types.

    def _made(self, form: Any) -> Any:
        bound = None
        if form == Request:
            return self._request()
        if get_origin(form) is Annotated:
            form, bound = get_args(form)
        parts = get_args(form)
        if get_origin(form) is tuple and parts[-1] is Ellipsis:
            return self._several(parts[0], bound)
        if get_origin(form) is tuple:
            return tuple(map(self._made, parts))
        if parts:  # X | None
            return None if self._chance.random() < 0.3 else self._made(parts[0])
        return self._one(form, bound)

    def _one(self, form: Any, bound: Any) -> Any:
        usual = self._usual()
        about = {
            Family: self._of.family,
            OutPoint: self._chance.choice((*self._of.outpoints, self._scope.roster)),
            Txid: self._of.txid,
            XOnlyKey: self._chance.choice(crew().public),
            GroupKey: shares(crew().size, crew().quorum)[1].group,
            int: self._round,
        }
        if form is GroupKey or (usual and form in about):
            return about[form]
        if form is int:
            return self._chance.getrandbits(bound.count if isinstance(bound, Bits) else 64)
        if form is Inclusion:
            block = self._chance.choice(self._ground.chain.blocks)
            return block.prove(self._chance.choice(block.txs).txid)
        if isinstance(form, type) and issubclass(form, Message):
            return self._message(form)
        if form is not OutPoint and dataclasses.is_dataclass(form):
            hints = get_type_hints(form, include_extras=True)
            names = [each.name for each in dataclasses.fields(form) if not each.kw_only]
            try:
                return form(*(self._made(hints[name]) for name in names))
            except InvalidInput:
                return self._plain(bytes, None)  # there is no such value
        return self._plain(form, bound)

    def _plain(self, form: Any, bound: Any) -> Any:
        """Noise: bytes, text, and whatever is read from bytes."""
        if isinstance(form, type) and issubclass(form, Fixed):
            return form(self._chance.randbytes(form.SIZE))
        most = bound.count if isinstance(bound, Size | Max) else 40
        size = most if isinstance(bound, Size) else self._chance.randint(0, min(most, 200))
        if form is str:
            return "".join(self._chance.choices("abc/", k=size))
        if form is bool:
            return self._chance.random() < 0.5
        return self._chance.randbytes(size)

    def _several(self, form: Any, bound: Any) -> Any:
        if isinstance(form, type) and issubclass(form, Message):
            return self._certificate(form)
        count = self._chance.choice((0, 1, 2, crew().quorum, crew().size))
        made = [self._made(form) for _ in range(count)]
        return tuple(sorted({*made, self._made(form)})) if isinstance(bound, SortedUnique) else made

    def _request(self) -> bytes:
        usual = self._usual()
        return (self._of if usual else self._chance.choice(_proposals())).body

    # Messages that liars sign, and certificates with them.

    def _certificate(self, kind: type[Message]) -> list[Any]:
        """A quorum's messages about the transaction at hand, those of liars among them."""
        heard = self._heard[kind, self._of.family, self._round]
        found = {message.head.sender: message for message in self._chance.sample(heard, len(heard))}
        found |= {operator: self._signed(kind, operator) for operator in self._liars}
        size = crew().quorum if self._usual() else self._chance.randint(0, 16)
        return self._chance.sample(list(found.values()), min(size, len(found)))

    def _message(self, kind: type[Message]) -> Any:
        """One that was overheard, or a liar's own; a round's opening of who may open it."""
        heard = self._heard[kind, self._of.family, self._round]
        opener = self._round % crew().size
        liars = (opener,) if kind is Open and opener in self._liars else self._liars
        if heard or not liars:
            return self._chance.choice(heard or [b""])
        return self._signed(kind, self._chance.choice(liars))

    def _signed(self, kind: type[Message], operator: int) -> Any:
        """What a liar says of the transaction at hand: what serves it best, as a rule."""
        of, key = self._of, crew().keys[operator]
        head, number = self._head(operator), self._round
        usual = self._usual()
        if kind is Vote:
            made: Any = Vote(head, number, of.family, of.outpoints)
        elif kind is Open:
            made = Open(head, number, of.family)
        elif kind is Promise:
            made = Promise(head, number, of.family, self._told(of, hidden=usual))
        elif kind is Commit:
            made = self._offer(operator, of, number).commit
        else:  # the end of an epoch
            made = kind(head, self._chance.randbytes(32))
        return made.signed(key)

    def _head(self, operator: int) -> Head:
        """A liar's head: with the true height, or with a much lower or higher one."""
        scope, tip = self._scope, self._ground.chain.blocks[-1].header.hash
        true = self._ground.chain.height
        height = self._chance.choice((true, 0, true + 1_000))
        best = BestHeader(tip, height, 2 * height)
        return Head(scope.network, scope.roster, scope.configuration, operator, best)

    def _told(self, of: Proposal, *, hidden: bool) -> tuple[Told, ...]:
        """No lock at all, or any that was ever decided or made up."""
        locks = [*self._decisions, LockName(self._scope.roster, self._round, of.family)]
        return tuple(Told(o, None if hidden else self._chance.choice(locks)) for o in of.outpoints)

    def _offer(self, operator: int, of: Proposal, number: int) -> Offer:
        """Real nonces, so that a liar's share makes a real signature."""
        share = shares(crew().size, crew().quorum)[operator + 1]
        count = len(of.outpoints)
        nonces: Commitments = self._signers[operator].commit(share, of.family, count)
        about = self._head(operator), number, of.family, of.outpoints
        made = Commit(*about, dealing_digest(share.group), nonces).signed(crew().keys[operator])
        self._keep(made)
        return Offer(share.group, made)

    # What liars answer.

    def answer(self, operator: int, frame: Frame) -> bytes | None:
        """A liar's reply: mostly the one that was asked for, else anything, or none."""
        if self._chance.random() < HELPFUL:
            try:
                return Reply(written(self._helpful(operator, frame))).serialize()
            except GrailError:
                pass  # it cannot be given, whoever asks
        self._choose()
        if self._chance.random() < 0.3:
            return None
        if self._chance.random() < 0.5:
            return self._refusal(operator, frame)
        kind = self._chance.choice((Vote, Open, Promised, tuple[Offer, ...], tuple[bytes, ...]))
        return Reply(written(self._made(kind))).serialize()

    def _helpful(self, operator: int, frame: Frame) -> Any:
        body = request_of(frame)
        if body is None:
            return None
        job = job_of(body)
        self._of, self._round = job.proposal, 0
        if frame.kind == frames.OPEN:
            self._round = frame.body[0]
            return self._signed(Open, operator)
        if frame.kind == frames.SHARE:
            package = package_of([Commit.parse(raw) for raw in frame.body[0]])
            share = shares(crew().size, crew().quorum)[operator + 1]
            signer, family = self._signers[operator], job.proposal.family
            return signer.sign(share, family, package, job.digests, job.roots)
        if frame.kind == frames.PROMISE:
            self._round = Open.parse(frame.body[0]).round
            return Promised(self._signed(Promise, operator), ())
        if frame.kind == frames.BALLOT:
            self._round = Promise.parse(frame.body[0][0]).round
        if frame.kind == frames.COMMIT:
            self._round = Vote.parse(frame.body[0][0]).round
            return [self._offer(operator, job.proposal, self._round)]
        return self._signed(Vote, operator)

    def _refusal(self, operator: int, frame: Frame) -> bytes:
        """A signed one by any rule, with any transaction in the way."""
        scope, key = self._scope, crew().keys[operator]
        rule = self._chance.choice(
            ("InputSpent", "OutpointTaken", "BallotPromised", "RoundTooFar", "HeightStale", "Busy")
        )
        about = scope.network, scope.configuration, key.public, frame.subject
        of, number = self._of, self._chance.choice((0, 1, 40, self._chance.getrandbits(31)))
        votes = self._chance.choice(((), *self._decisions.values()))
        blocker = Blocker(rule, number, 0, of.family, of.outpoints, of.txid, votes, self._request())
        told = self._chance.choice((None, blocker))
        return Reply(None, Refusal(*about, rule, "no").signed(key), told).serialize()
