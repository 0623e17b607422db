"""One enclave's links to other enclaves, its view of the roster of operators, and its heartbeats.

Hosts, the untrusted processes beside the enclaves, carry all messages, and could change or delay
them. So the `Switchboard`, which manages the links, identifies each sender by the link on which its
message arrives. The chain says which keys have a seat in the roster. The `LivenessTracker` measures
the age of each member's last heartbeat, by this enclave's clock.

Before the enclave votes for a new roster, this module checks that this change is allowed.
"""

from __future__ import annotations

import hashlib
import secrets
from collections import Counter
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from functools import cached_property, lru_cache
from typing import Final

from grail.bitcoin.addresses import MAX_MEMBERS, Roster
from grail.codec import decode, encode
from grail.crypto.schnorr import KeyPair
from grail.errors import GrailError, InvalidInput, LinkInvalid, Refused
from grail.protocol.attestation import pcr
from grail.protocol.attestation.attested import MEASURED
from grail.protocol.attestation.root import Root
from grail.protocol.attestation.verifier import Measurement, Policy
from grail.protocol.links.identity import Attestor, Own, Peer, shown_by
from grail.protocol.links.link import Terms
from grail.protocol.links.switchboard import Reach, Switchboard
from grail.protocol.requests.attesting import Image
from grail.protocol.requests.configuration import Configuration
from grail.protocol.requests.frames import Keys
from grail.protocol.requests.link_frames import Message, Number, Sealed, Tick
from grail.protocol.roster.allowed_changes import check_follows, check_shares
from grail.protocol.roster.gossip import Gossip
from grail.protocol.roster.heartbeat import SigningDomain
from grail.protocol.roster.liveness import LivenessTracker
from grail.protocol.roster.shown import RosterShown, Sight
from grail.protocol.roster.state import RosterState
from grail.protocol.roster.texts import REMEMBERED, RosterTexts
from grail.protocol.rounds.messages import BestHeader, Digest
from grail.types import XOnlyKey
from grail.wire import read, written
from grail_enclave.state.dates import Dates
from grail_enclave.state.records import Records

TEXT: Final = b"text"
"""Name of the stored record with the newest roster's text, which lists members and builds."""

NEXT_TEXTS: Final = b"next texts"
"""Name of the stored record with the texts that the operator has proposed for the next roster."""

MET: Final = b"met"
"""Name of the stored record with the expected keys that this enclave has met as new keys, and the
digest of the roster text at that time."""

MAX_TALKS: Final = 16
"""Maximum number of peers with which one `tick` begins to exchange heartbeats."""


class AttestedPeers:
    """The links, the roster and the heartbeats of one enclave.

    `clock` returns monotonic seconds.
    """

    def __init__(
        self,
        configuration: Configuration,
        key: KeyPair,
        module: Attestor | None,
        clock: Callable[[], float],
        *,
        records: Records,
        restored: bool,
    ) -> None:
        """`restored` says that an earlier process of this operator generated the key.

        Raises `InvalidInput` if there is no security module, or no settings for attestation.
        """
        attesting = configuration.attesting
        if attesting is None or module is None:
            raise InvalidInput(
                "the configuration asks for attestation, but there is no security module",
                hint="start the enclave with --module",
            )
        self._attesting = attesting
        self._configuration_pcr = pcr.measured(configuration.to_json().encode())
        self._key = key
        network, digest = configuration.network.id, configuration.digest
        self._own = Own(key, module, network, digest, restored=restored)
        self.dates = Dates(self._own, self._build_policy, clock)
        terms = Terms(
            self._build_policy, self._admit_peer, clock, attesting.reattest_seconds, self.dates.take
        )
        self._board = Switchboard(self._own, terms)
        proposed = records.get(NEXT_TEXTS)
        self._proposed = [] if proposed is None else list(map(RosterState.parse, decode(proposed)))
        self._texts = RosterTexts(self._proposed)
        self._records = records
        self._stored_text: RosterState | None = None
        domain = SigningDomain(configuration.network.id, configuration.digest)
        self._liveness = LivenessTracker(domain, key.public, clock)
        self._expected: frozenset[XOnlyKey] = frozenset()
        met = records.get(MET)
        self._met = (b"", ()) if met is None else read(tuple[bytes, Keys], decode(met), "met")
        # Random, so that no host can predict which peers this enclave talks to.
        self._random = secrets.SystemRandom()

    # Which enclaves are trusted.

    def _build_policy(self) -> Policy:
        return policy(
            self._attesting.root,
            tuple(sorted(self._get_accepted_images())),
            self._configuration_pcr,
        )

    def _get_accepted_images(self) -> set[Image]:
        """Return the builds that a peer may run."""
        state = self._texts.state
        images = set(self._attesting.images if state is None else state.images)
        if self._texts.lacking:
            # The current roster text, which lists the accepted builds, is missing. Only a member
            # can send it, over a link. But the members may run a build that only the missing text
            # lists. An operator normally starts the build that the members run, so accept this
            # enclave's own build, too. When the text arrives, it is checked against the chain.
            images.add(self._own_image)
        return images

    @cached_property
    def _own_image(self) -> Image:
        return self._own.image()

    @cached_property
    def _own_machine(self) -> str:
        return self._own.machine()

    def _admit_peer(self, peer: Peer) -> None:
        """Raise `Refused` or `LinkInvalid` unless this peer may have a link (threat R18).

        Members may have links, and so may keys that the operator announced with `expect()`. A link
        alone gives no vote. Before the first roster, at most `MAX_MEMBERS` keys that nobody
        announced may have links. Announced keys do not count towards this limit, so an attacker who
        connects with many new keys cannot lock them out (threat R10).

        A key that was restored from a store must have a seat, or this enclave must have met it as a
        new key since the last change of the roster. So founders and newcomers may restart.
        """
        newest, key = self._texts.newest, peer.key
        text_digest = b"" if newest is None else newest.text
        met = self._met[1] if self._met[0] == text_digest else ()
        if not peer.restored and key in self._expected and key not in met:
            self._met = text_digest, (*(each for each in met if each in self._expected), key)
            self._records.put(MET, encode(written(self._met)))
        if peer.restored and key not in met and (newest is None or key not in newest.keys):
            # Somebody who stole a stored key must not get a new seat with it.
            raise Refused(
                "NotMember",
                "this key was restored from a store, and has no seat in the roster",
                got=str(key),
                expected="a new member's key that the running process has generated",
                hint="start the enclave with an empty store",
            )
        if newest is None:
            peers = self._board.peers - self._expected
            if key not in peers | self._expected and len(peers) >= MAX_MEMBERS:
                raise LinkInvalid(
                    "TooManyPeers",
                    "before the first roster, too many keys that nobody announced are linked",
                    got=str(len(peers) + 1),
                    expected=f"at most {MAX_MEMBERS}",
                    hint="announce the expected keys, which then do not count towards the limit",
                )
            return
        if key in self._liveness.guilty:
            raise Refused("NotMember", "this peer is expelled: it signed two rosters", got=str(key))
        if key not in newest.keys and key not in self._expected:
            raise Refused("NotMember", "this peer has no seat in the roster", got=str(key))

    def expect(self, keys: Keys) -> None:
        """Let these keys have links before they have a seat. Replaces the keys of earlier calls."""
        self._expected = frozenset(keys)
        self._board.sweep()  # admits the open links again, and so meets their keys

    @property
    def linked(self) -> frozenset[XOnlyKey]:
        """The key of this enclave, and the keys of all peers with an attested link to it."""
        return self._board.peers | {self._key.public}

    def attest_message(self, message: bytes) -> bytes:
        """Return an attestation document that binds a message to this enclave."""
        return self._own.shown(message)

    def attest(self, nonce: Digest) -> bytes:
        """Return a document that ties this enclave's key, build and configuration to a nonce."""
        return self._own.challenged(nonce)

    def is_message_attested(self, key: XOnlyKey, message: bytes, document: bytes) -> bool:
        """Return whether a document binds a message to this key.

        The document must come from an enclave with an accepted build.
        """
        try:
            attestation = shown_by(key, message, document, self._own, self._build_policy())
            self.dates.check_recent(attestation.timestamp / 1_000, self._attesting.reattest_seconds)
        except GrailError:
            return False
        return True

    def require_links(self, keys: Iterable[XOnlyKey]) -> None:
        """Raise `Refused` RosterInvalid unless each of these keys has an attested link here."""
        linked = self.linked
        missing = [key for key in keys if key not in linked]
        if missing:
            raise Refused(
                "RosterInvalid",
                f"no attested link to {len(missing)} members, among them {missing[0]}",
                got=f"{len(linked) - 1} links",
                expected="a link to each other member",
                hint="let their hosts connect first, and check that they run an accepted build",
            )

    def _check_machines(self, keys: Iterable[XOnlyKey]) -> None:
        """Raise `Refused` RosterInvalid if two of these keys are on one machine (threat R2).

        Attestation documents prove which machine an enclave runs on. The owners and accounts in a
        roster are only claims.
        """
        machines = {key: reach.machine for key, reach in self._board.reaches().items()}
        machines[self._key.public] = self._own_machine
        machine, seats = Counter(machines[key] for key in keys if key in machines).most_common(1)[0]
        if seats > 1:
            raise Refused(
                "RosterInvalid",
                "the roster has several seats on one machine",
                got=f"{seats} on {machine}",
                expected="at most 1",
                hint="run each operator's enclave on a separate machine",
            )

    # Links are identified by their numbers. Hosts carry the returned messages to the other end.

    def dial(self) -> Sealed:
        """Begin a link to a peer, and return the first message."""
        return self._drain_outbox(self._board.dial())

    def answer(self, first: Message) -> Sealed:
        """Answer the first message of a link that a peer began."""
        return self._drain_outbox(self._board.answer(first))

    def carry(self, number: Number, message: Message) -> list[bytes]:
        """Handle a message that arrived on a link. Returns the messages to send back."""
        plaintext = self._board.carry(number, message)
        if plaintext and self._texts.newest is not None:
            try:
                answer = Gossip(self._texts, self._liveness).take(plaintext)
                self._store_roster_text()
                if answer is not None:
                    self._board.post(number, answer)
            except GrailError:
                self._board.hang_up(number)
                raise
        return self._board.fetch(number) if self._board.has(number) else []

    def tick(self, talks: int, instance: int, best: BestHeader) -> Tick:
        """Make a heartbeat, and begin to exchange heartbeats with about `talks` of the peers.

        `instance` is the number of this operator's starts, and `best` is the tip of its chain.
        """
        self._board.sweep()
        self.dates.renew()
        if self._key.public in self._liveness.members:
            self._liveness.beat(self._key, instance, best)
        numbers, doubted = list(self._board.dialled()), self._board.doubted()
        self._random.shuffle(numbers)
        numbers.sort(key=lambda number: number not in doubted)
        outgoing = []
        for number in sorted(numbers[: min(max(talks, len(doubted)), MAX_TALKS)]):
            try:
                self._start_gossip(number)
            except GrailError:
                if self._board.has(number):
                    raise
                continue  # this link expired after the sweep: go on with the others
            outgoing.append(self._drain_outbox(number))
        board = self._board
        members = len(self._liveness.members)
        return Tick(len(self.alive), members, len(board.peers), board.dialled(), tuple(outgoing))

    def _start_gossip(self, number: int) -> None:
        """Begin an exchange on a link. Raises the same errors as `Switchboard.post()`."""
        if self._texts.newest is None:  # an empty message shows the host whether the link works
            self._board.post(number, b"")
        else:
            self._board.post(number, Gossip(self._texts, self._liveness).begin(), asks=True)

    def _drain_outbox(self, number: int) -> Sealed:
        return Sealed(number, tuple(self._board.fetch(number)))

    # The roster.

    def follow_rosters(self, rosters: Sequence[Roster]) -> None:
        """Update the known members from the rosters on the chain.

        Until the deploy of zkBTC is in a block, `rosters` is the first roster, or empty.
        """
        self._texts.follow(rosters)
        self._store_roster_text()
        newest = self._texts.newest
        if newest is not None and newest.text != self._liveness.roster:
            self._liveness.follow(newest.text, newest.keys)
            self.dates.follow(newest.keys, newest.quorum)
            self._expected -= {key for roster in rosters for key in roster.keys}
            self._board.sweep()

    def accept_roster_text(self, state: RosterState) -> None:
        """Accept a roster's text from this enclave's operator. Raises `Refused`.

        The text of a next roster is stored at once. The chain will have only its digest, and all
        enclaves may restart before they see the roster there.
        """
        self._texts.say(state)
        newest = self._texts.newest
        if newest is not None and state.epoch > newest.epoch:
            self._store_proposed([*(each for each in self._proposed if each != state), state])
        self._store_roster_text()

    def _store_roster_text(self) -> None:
        """Store the text of the newest roster.

        If all enclaves stopped, no peer could send the text again. A new process uses the stored
        text once it knows the digest of the text, from the chain or from the first roster.
        """
        raw = self._records.get(TEXT)
        if self._texts.lacking and raw is not None:
            self._texts.take(RosterState.parse(raw))
        state = self._texts.state
        if state is not None and state is not self._stored_text:
            self._records.put(TEXT, state.serialize())
            self._stored_text = state
            self._store_proposed([each for each in self._proposed if each.epoch > state.epoch])

    def _store_proposed(self, states: Sequence[RosterState]) -> None:
        self._proposed = list(states[-REMEMBERED:])
        if states:
            self._records.put(NEXT_TEXTS, encode([each.serialize() for each in self._proposed]))
        else:
            self._records.delete(NEXT_TEXTS)

    def check_first(self, roster: Roster) -> None:
        """Raise `Refused` unless this enclave may sign this first roster (threats A1, R1, R2).

        The enclave needs the text of the roster, and an attested link to each member. The text must
        accept exactly the configured builds. No owner, account or zone may have more seats than
        allowed.
        """
        self.require_links(roster.keys)
        state = self._texts.of(roster)
        if state.images != self._attesting.images:
            raise Refused(
                "RosterInvalid", "the first roster's builds differ from the configured builds"
            )
        check_shares(state, self._attesting)
        self._check_machines(roster.keys)

    def check_next(self, roster: Roster) -> None:
        """Raise `Refused` unless this roster may follow the newest one on the chain.

        This is checked before the enclave votes for the roster's transaction, because nobody can
        undo it on the chain (threats R2, R15). If this enclave knows which build a member runs, the
        new roster must accept it (threat A16). A quorum of the new roster must be reachable.
        """
        state, newest = self._texts.of(roster), self._texts.newest
        if newest is None or self._texts.lacking:
            raise Refused("ViewStale", "this enclave has not received the newest roster text yet")
        check_follows(self._texts.of(newest), state, self._attesting)
        self._check_machines(roster.keys)
        if equivocators := sorted(self._liveness.guilty & set(roster.keys)):
            raise Refused(
                "NotMember",
                "a member that lied is in the next roster",
                got=str(equivocators[0]),
                expected="a new key in its place",
            )
        images = {key: reach.image for key, reach in self._board.reaches().items()}
        images[self._key.public] = self._own_image
        for key in roster.keys:
            if key in images and images[key] not in state.images:
                raise Refused(
                    "RosterInvalid",
                    f"member {key} runs a build that the roster does not accept",
                    got=f"PCR0 {images[key][0].hex()[:24]}..",
                    expected="a roster without this member, or one that accepts its build",
                    hint="replace this operator by one that runs an accepted build",
                )
        reachable = (images.keys() | self.alive) & set(roster.keys)
        if len(reachable) < roster.quorum:
            raise Refused(
                "RosterInvalid",
                "too few members of the next roster can be reached",
                got=str(len(reachable)),
                expected=f"at least {roster.quorum}",
                hint="wait until the unreachable members are back, or replace them",
            )

    def check_newcomers(self, roster: Roster) -> None:
        """Like `check_next()`, but new members must also have an attested link to this enclave."""
        newest = self._texts.newest
        self.require_links(key for key in roster.keys if newest is None or key not in newest.keys)
        self.check_next(roster)

    def leave(self, leaving: bool) -> None:
        """Tell all peers whether this operator asks to leave the roster.

        The enclave continues to vote and to sign until another roster takes over.
        """
        self._liveness.leaving = leaving

    # For the signing rules.

    @property
    def alive(self) -> frozenset[XOnlyKey]:
        """The members with a recent heartbeat, including this enclave."""
        return self._liveness.alive(self._attesting.fresh_seconds)

    @property
    def expelled(self) -> frozenset[XOnlyKey]:
        """The members that provably signed two messages that contradict each other.

        Their votes do not count, and the next roster must not contain them (threat R18).
        """
        return self._liveness.guilty

    def get_reported_tips(self) -> Mapping[XOnlyKey, BestHeader]:
        """Return the best header of each member that is alive."""
        tips: dict[XOnlyKey, BestHeader] = {}
        for key in self._liveness.members:
            age, newest = self._liveness.age(key), self._liveness.newest(key)
            if newest is not None and age is not None and age <= self._attesting.fresh_seconds:
                tips[key] = newest.best
        return tips

    def describe_roster(self) -> RosterShown:
        """Return the state of each member and of each announced key, for display."""
        liveness, reaches = self._liveness, self._board.reaches()
        return RosterShown(
            len(self._board.peers),
            self._texts.state,
            hashlib.sha256(b"".join([liveness.roster, *sorted(liveness.guilty)])).digest(),
            liveness.proofs,
            tuple(
                self._describe_member(key, reaches.get(key))
                for key in (*liveness.members, *sorted(self._expected))
            ),
        )

    def _describe_member(self, key: XOnlyKey, reach: Reach | None) -> Sight:
        newest = self._liveness.newest(key)
        image, machine = (None, None) if reach is None else (reach.image, reach.machine)
        if key == self._key.public:
            with suppress(GrailError):  # without a security module, show neither build nor machine
                image, machine = self._own_image, self._own_machine
        return Sight(
            key,
            _to_milliseconds(self._liveness.age(key)),
            _to_milliseconds(None if reach is None else reach.age),
            self._liveness.silence(key) > self._attesting.silent_seconds,
            None if newest is None else newest.best.height,
            newest is not None and newest.leaving,
            image[0] or None if image else None,
            reach is not None and reach.answers,
            machine,
        )


def _to_milliseconds(seconds: float | None) -> int | None:
    return None if seconds is None else round(1_000 * seconds)


@lru_cache(maxsize=4)  # each message on a link is checked against it
def policy(root: bytes, images: tuple[Image, ...], measured: bytes) -> Policy:
    """Return the attestation policy for this root, these builds, and the measured configuration."""
    register = {pcr.CONFIGURATION: measured}
    return Policy(
        Root(root),
        tuple(Measurement(dict(zip(MEASURED, image, strict=True)) | register) for image in images),
    )
