"""A world whose roster changes: enclaves that live through it, and the key that goes on."""

from __future__ import annotations

import copy
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

import anyio
from fakes.memory_transport import Fault, MemoryTransport
from fakes.peers_in_memory import in_memory, peer
from fakes.simulator import simulated

from grail.apps.zkbtc.roster import draft_roster
from grail.bitcoin.addresses import Roster
from grail.bitcoin.tx import Tx
from grail.crypto.schnorr import KeyPair
from grail.draft.assembled import Assembled, Context
from grail.draft.draft import Purse
from grail.errors import Unavailable
from grail.protocol.charms.roster_record import Record, roster_state
from grail.protocol.requests import frames
from grail.protocol.requests.evidence import DeployRecord, assemble_record
from grail.protocol.requests.roster import NextRoster, next_roster_fields, scope
from grail.protocol.requests.signing_job import SigningJob
from grail.protocol.rounds.messages import Scope
from grail.quorum.client import Collected, collect
from grail.types import OutPoint, XOnlyKey
from grail.wallet.account import Account
from grail.wallet.coins import Coin
from grail_enclave.enclave import Enclave
from grail_enclave.group.membership import FIRST, terms_of
from grail_enclave.state.records import Records
from grail_host.group.key_handover import hand_over_group_key
from grail_host.runtime.members import Members
from scenarios.enclave_world import ALICE, RATE, World, ask, prove, sign, vote
from scenarios.quorum import give_share


def fresh_key(number: int) -> KeyPair:
    """The key of an operator who was in no first roster."""
    return KeyPair(bytes([8, number]) * 16)


@dataclass
class Mortal(MemoryTransport):
    """Carries so many messages as are `left`, and none any more; None: all."""

    left: list[int | None] = field(default_factory=lambda: [None])

    async def ask(self, operator: int, frame: frames.Frame) -> frames.Reply:
        """As in memory."""
        if self.left[0] is not None:
            if self.left[0] == 0:
                raise Unavailable("whoever carried it is gone")
            self.left[0] -= 1
        return await super().ask(operator, frame)


@dataclass
class Rosters(World):
    """The world of a network whose roster changes. `members` are those of each epoch."""

    operators: int = 4
    quorum: int = 3
    members: list[list[KeyPair]] = field(default_factory=list)
    spells: list[tuple[Tx, int]] = field(default_factory=list)

    def __post_init__(self) -> None:
        self.members, self.spells = [self.keys], []
        super().__post_init__()
        found = zip(self.keys, World.enclaves(self), strict=True)
        self.lives: dict[XOnlyKey, Enclave] = {key.public: each for key, each in found}
        self._fed = dict.fromkeys(self.lives, self.chain.height)

    def later(self) -> Rosters:
        """A world of its own that goes on from here, enclaves and all."""
        made = copy.copy(self)
        made.chain = self.chain.fork(self.chain.height)
        made.transactions = dict(self.transactions)
        made.members, made.spells = list(self.members), list(self.spells)
        made.lives = {key: enclave.copy() for key, enclave in self.lives.items()}
        made._fed = dict(self._fed)
        return made

    # What the chain tells.

    @property
    def record(self) -> Record:
        """The roster record as of the tip."""
        record = Record(self.zkbtc).extended(self.epoch0, self.deployed_at, self.network)
        for epoch, (_, height) in enumerate(self.spells, 1):
            if height <= self.chain.height:
                record = record.extended(self.roster(epoch), height, self.network)
        return record

    def roster(self, epoch: int) -> Roster:
        """The roster of an epoch."""
        if epoch == 0:
            return self.epoch0
        return self._next(epoch, self.members[epoch])

    def _next(self, epoch: int, members: Sequence[KeyPair]) -> Roster:
        """Its text is not looked at here, and another for each epoch."""
        keys = [key.public for key in members]
        return Roster.of(epoch, keys, self.quorum, self.epoch0.internal_key, bytes([epoch]) * 32)

    @property
    def context(self) -> Context:
        return replace(super().context, record=self.record)

    def scope(self, epoch: int = -1) -> Scope:
        """What messages of an epoch are good for; of the newest one unless told otherwise."""
        epoch %= len(self.members)
        policy = self.configuration.digest
        return scope(self.network.id, self.roster(epoch), self.began(epoch), policy)

    def began(self, epoch: int) -> OutPoint:
        """The id of an epoch's roster."""
        return (self.spells[epoch - 1][0] if epoch else self.deploy).outpoint(0)

    # Enclaves.

    def new(self, index: int = 0, **changes: Any) -> Enclave:
        """As in any world, with records for another process to go on from."""
        enclave = Enclave(
            replace(self.configuration, **changes), self.keys[index], records=Records()
        )
        give_share(enclave, self.epoch0.keys, self.quorum)
        return enclave

    def feed_all(self) -> None:
        """Show every enclave the headers that it lacks."""
        for key, enclave in self.lives.items():
            lacks = self.chain.headers[self._fed[key] - self.chain.pinned.height :]
            if lacks:
                ask(enclave, frames.HEADERS, [each.serialize() for each in lacks]).unwrap()
            self._fed[key] = self.chain.height

    def of(self, epoch: int = -1, count: int | None = None) -> list[Enclave]:
        """Enclaves of an epoch's members, in the order of their ranks."""
        self.feed_all()
        keys = sorted(key.public for key in self.members[epoch])
        return [self.lives[key] for key in keys if key in self.lives][:count]

    def newcomer(self, key: KeyPair, *, told: bool = True) -> Enclave:
        """A fresh enclave that no first roster has; `told` all that the chain has to tell."""
        return self._begun(Enclave(self.configuration, key, records=Records()), told=told)

    def restarted(self, key: XOnlyKey, records: Records) -> Enclave:
        """Another process of an operator's enclave, which goes on from these records."""
        before = self.lives[key]
        enclave = Enclave(self.configuration, before._key, records=records)
        return self._begun(enclave)

    def _begun(self, enclave: Enclave, *, told: bool = True) -> Enclave:
        key = enclave._key.public
        self.lives[key], self._fed[key] = enclave, self.chain.pinned.height
        self.feed_all()
        if key in self.epoch0.keys and enclave._records.get(FIRST) is None:  # only at the founding
            ask(enclave, frames.FIRST_ROSTER_ACCEPT, self.first_roster.fields()).unwrap()
        story = [self.deploy_record(), *map(self.spell_record, range(1, len(self.spells) + 1))]
        for record in story if told else []:
            ask(enclave, frames.RECORD, record.fields()).unwrap()
        return enclave

    def spell_record(self, epoch: int) -> DeployRecord:
        """What the record frame carries of the spell that names this epoch's roster."""
        tx, _ = self.spells[epoch - 1]
        return assemble_record(tx, [self.app.bundle.serialize()], self.known)

    # A change.

    def nft(self) -> Coin:
        """The Grail NFT as it lies now."""
        epoch = len(self.spells)
        tx = self.spells[-1][0] if epoch else self.deploy
        return self.coin(tx, 0, {self.zkbtc.nft: roster_state(self.roster(epoch))})

    def roster_spell(self, roster: Roster) -> Assembled:
        """The proven transaction that names the next roster."""
        purse = Purse([self.give(ALICE, 90_000)], ALICE.script, RATE)
        return prove(draft_roster(self.context, self.app, self.nft(), roster, purse))

    def following(self, roster: Roster, keys: Sequence[KeyPair]) -> NextRoster:
        """The roster with its members' signatures, newcomers begun where they are missing."""
        signatures = {}
        for key in keys:
            enclave = self.lives.get(key.public) or self.newcomer(key)
            body = next_roster_fields(roster)
            signatures[key.public] = ask(enclave, frames.NEXT_ROSTER_SIGN, body).unwrap()
        return NextRoster.gathered(roster, signatures)

    def wanted(self, keys: Sequence[KeyPair], by: Sequence[Enclave] | None = None) -> Assembled:
        """Operators, all of now unless named, want this roster to follow: its spell."""
        roster = self._next(len(self.members), keys)
        following = self.following(roster, keys)
        for enclave in self.of() if by is None else by:
            ask(enclave, frames.NEXT_ROSTER_AGREE, following.fields()).unwrap()
        built = self.roster_spell(roster)
        self.feed_all()
        return built

    def named(self, keys: Sequence[KeyPair]) -> Tx:
        """These operators' roster is on chain, k deep, and everybody was shown it."""
        built = self.wanted(keys)
        request = self.request(built, ALICE)
        asked = [(enclave, vote(enclave, request)) for enclave in self.of()]
        ready = [(enclave, reply) for enclave, reply in asked if not reply.refusal]
        quorum, votes = zip(*ready[: self.quorum], strict=True)
        tx = self.signed(built, [sign(enclave, request, votes) for enclave in quorum], ALICE)
        self.confirm(tx)
        self.members.append(list(keys))
        self.spells.append((tx, self.chain.height))
        self.chain.mine_many(self.network.k - 1)
        self.feed_all()
        record = self.spell_record(len(self.spells)).fields()
        for enclave in self.lives.values():
            ask(enclave, frames.RECORD, record).unwrap()
        return tx

    def pass_on(
        self,
        dead: Sequence[XOnlyKey] = (),
        ends_after: int | None = None,
        liars: Mapping[XOnlyKey, Fault] | None = None,
        by: XOnlyKey | None = None,
    ) -> float:
        """The key goes from the roster before the newest one to that one, which then begins.

        This member's host carries it, the first one's that is up and honest unless told otherwise,
        and may die after so many messages. Returns the seconds that it took, in virtual time.
        """
        newest, left = len(self.members) - 1, [ends_after]
        rosters = [self._asked(epoch, dead, left) for epoch in range(newest + 1)]
        for asked in rosters:
            up = [asked.terms.keys[seat - 1] for seat in asked.seats]
            asked.transport.faults |= {up.index(k): f for k, f in (liars or {}).items() if k in up}
        keys = rosters[-1].terms.keys
        by = by or next(key for key in keys if key not in dead and key not in (liars or {}))

        async def carry() -> float:
            began = anyio.current_time()
            ids = [self.began(epoch) for epoch in range(newest + 1)]
            await hand_over_group_key(rosters, ids, keys.index(by) + 1)
            return anyio.current_time() - began

        return simulated(carry)

    def ending(self, epoch: int) -> list[object]:
        """What ends an epoch: the members of the newest roster say that they hold shares."""
        first, newest = terms_of(self.roster(0)), len(self.members) - 1
        group = next(s.group for each in self.lives.values() for s in each._keys.shares(first))
        terms = terms_of(self.roster(newest))
        digest = terms.held_digest(self.network.id, newest, group.serialize())
        ranked = sorted(self.members[-1], key=lambda each: each.public)
        words = [group.serialize(), [each.sign(digest) for each in ranked]]
        return [self.began(epoch).serialize(), words]

    def _asked(self, epoch: int, dead: Sequence[XOnlyKey], left: list[int | None]) -> Members:
        roster = self.roster(epoch)
        up = [(seat, key) for seat, key in enumerate(roster.keys, 1) if key not in dead]
        transport = Mortal([peer(self.lives[key]) for _, key in up], left=left)
        seats = tuple(seat for seat, _ in up)
        newest = len(self.members) - 1
        return Members(terms_of(roster), transport, seats, self.network.id, newest)

    def replaced(self, number: int = 1) -> list[KeyPair]:
        """The newest roster's members with the first one replaced by a newcomer."""
        return [*self.members[-1][1:], fresh_key(number)]

    # Signing.

    def collected(self, built: Assembled, *accounts: Account, epoch: int = -1) -> Collected:
        """The transaction, signed by a roster's own enclaves; a lost one is silent."""
        job = SigningJob.read(self.network, self.request(built, *accounts).serialize())
        self.feed_all()
        scope = self.scope(epoch)
        keys = scope.keys
        transport = in_memory(
            [self.lives.get(key) or next(iter(self.lives.values())) for key in keys]
        )
        lost = (rank for rank, key in enumerate(keys) if key not in self.lives)
        transport.faults.update((rank, Fault(dead=True)) for rank in lost)

        async def run() -> Collected:
            return await collect(job, self.network, scope, transport)

        return anyio.run(run)
