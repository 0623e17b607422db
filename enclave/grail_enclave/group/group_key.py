"""Creates the group key together with other enclaves, and stores this enclave's shares of it.

This is FROST's distributed key generation, in which nobody ever has the whole key. Each member
publishes a *first message*, with its commitments and an encryption key. Then it splits its own
secret into *parts*, one for each member. A member computes its share from the parts that it
receives. Hosts carry the messages. They can lose a message, but can neither read nor change a
part.

A *roster* is a list of members, and a *seat* is a member's number in it. A *dealing* is one
distribution of shares: the key generation, or a later *handover* of the key to the next roster.
"""

from __future__ import annotations

import hashlib
import itertools
from collections.abc import Collection, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace

from grail.codec import decode, encode
from grail.crypto import schnorr
from grail.crypto.frost import Dealing, GroupKey, Resharing, Share
from grail.crypto.schnorr import KeyPair
from grail.errors import GrailError, Incorrect, PartInvalid, Refused
from grail.protocol.requests.key_frames import (
    DEALINGS_EACH,
    Dealt,
    Firsts,
    KeyTerms,
    Packets,
    SignedFirst,
    dealing_digest,
    packet_digest,
    session_digest,
)
from grail.runtime.copying import copied
from grail.types import XOnlyKey
from grail.wire import U16, read
from grail_enclave.state.records import Records

SHARES = b"share/"
"""Prefix for the names of stored records with shares. There is one record for each roster."""

SETTLED = b"key"
"""Name of the record with the network's group key."""

NOBODY = hashlib.sha256(b"grail/key/nobody").digest()
"""A public key whose secret nobody knows. If a member sent no valid encryption key, its part is
encrypted for this key, so nobody can read the part."""


@dataclass(frozen=True, slots=True)
class _Ceremony:
    """A key generation in progress."""

    terms: KeyTerms
    seat: int
    dealing: Dealing | None = field(repr=False)
    """None if there is only one member, who has no other member to deal to."""
    session: bytes = b""
    """A hash of all members' first messages. It is empty until this member has dealt its parts."""

    @property
    def first(self) -> bytes:
        """The first message to the other members."""
        return b"" if self.dealing is None else self.dealing.first


@dataclass(slots=True)
class _Joining:
    """A handover of a share to this enclave. The host of one member carries the messages.

    `taken` is the number of shares that this enclave has received through that host.
    """

    terms: KeyTerms
    before: GroupKey
    resharing: Resharing = field(repr=False)
    taken: int = 0


class GroupKeys:
    """The shares that one enclave has, by roster, and the key generation in progress.

    Once it has stored the network's group key, this enclave refuses to generate or to hand over
    any other key. Without this rule, a host could give all members shares of a key of its own, and
    have the real shares deleted.

    Shares of different dealings cannot be combined. So a new share is stored beside the older
    shares for the same roster. If a new share replaced the older ones, and only some members got
    new shares, nobody could sign any more (threat F17).
    """

    def __init__(
        self, key: KeyPair, network: bytes, configuration: bytes, records: Records | None = None
    ) -> None:
        """`records` has the shares of an earlier process. New shares are stored there, too."""
        self._key = key
        self._network = network
        self._configuration = configuration
        self._records = Records(kept=False) if records is None else records
        settled = self._records.get(SETTLED)
        self._settled = None if settled is None else XOnlyKey(settled)
        self._ceremony: _Ceremony | None = None
        self._shares = dict(_parse_shares(raw) for _, raw in self._records.items(SHARES))
        self._joining: dict[XOnlyKey, _Joining] = {}

    def copy(self, records: Records) -> GroupKeys:
        """Return an independent copy of the shares, without a key generation in progress."""
        return copied(
            self, _records=records, _ceremony=None, _joining={}, _shares=self._shares.copy()
        )

    def _store_shares(self, terms: KeyTerms, shares: tuple[Share, ...]) -> None:
        self._shares[terms] = shares
        if not self._records.kept:
            return
        rows = [[each.seat, each.secret(), each.group.serialize()] for each in shares]
        self._records.put(_build_record_name(terms), encode([terms.fields(), rows]))

    def set_group_key(self, key: XOnlyKey) -> None:
        """Store the network's group key. The first roster names it, and all later ones keep it."""
        self._settled = key
        self._records.put(SETTLED, bytes(key))

    def require_group_key(self, group: GroupKey) -> None:
        """Raise `Refused` KeyInvalid unless this is the network's group key."""
        if group.key != self._settled:
            raise _key_error(f"group key {group.key}", f"the network's, {self._settled}")

    def shares(self, terms: KeyTerms) -> tuple[Share, ...]:
        """Return this enclave's shares in the roster with these `terms`, one for each dealing."""
        return self._shares.get(terms, ())

    def share(self, terms: KeyTerms) -> Share | None:
        """Return this enclave's newest share in the roster with these `terms`, or None."""
        return next(reversed(self.shares(terms)), None)

    def confirm_shares(self, terms: KeyTerms, epoch: int) -> list[tuple[GroupKey, bytes]]:
        """Sign a confirmation for each share that this enclave has in the roster with `terms`.

        `epoch` is the number of the newest known roster.
        """
        return [self._sign_share_confirmation(terms, epoch, share) for share in self.shares(terms)]

    def _sign_share_confirmation(
        self, terms: KeyTerms, epoch: int, share: Share
    ) -> tuple[GroupKey, bytes]:
        digest = terms.held_digest(self._network, epoch, share.group.serialize())
        return share.group, self._key.sign(digest)

    def digest(self, terms: KeyTerms) -> bytes:
        """Return the SHA-256 of the group key with all members' public shares.

        The result is empty if this enclave has no share. Members sign this digest together with the
        first roster. So either all members have shares of the same polynomial, or there is no first
        roster (threat F9).
        """
        share = self.share(terms)
        return b"" if share is None else dealing_digest(share.group)

    def begin(self, terms: KeyTerms) -> SignedFirst:
        """Begin a key generation, with new secrets (threat F11).

        Raises `Refused` NotMember, or RosterFixed if the network already has its key.
        """
        self._require_no_group_key()
        if self._key.public not in terms.keys:
            raise Refused(
                "NotMember",
                "this enclave's key is not among the members' keys",
                got=str(self._key.public),
            )
        seat = terms.seat(self._key.public)
        is_only_member = len(terms.keys) == 1
        dealing = None if is_only_member else Dealing(seat, len(terms.keys), terms.quorum)
        self._ceremony = ceremony = _Ceremony(terms, seat, dealing)
        digest = terms.first_digest(self._network, self._configuration, ceremony.first)
        return SignedFirst(ceremony.first, self._key.sign(digest))

    def deal(self, firsts: Firsts) -> list[bytes]:
        """Return a signed part for each other member, encrypted so that only its receiver reads it.

        The list is in the order of the seats, with empty bytes for this enclave. Each first message
        must be signed by its member for this key generation (threats F7, F9). Raises `Refused`
        KeyInvalid, which names a member with a bad message.
        """
        self._require_no_group_key()
        ceremony = self._require_ceremony(dealt=False)
        terms = ceremony.terms
        if len(firsts) != len(terms.keys):
            raise _key_error(
                f"{len(firsts)} messages", f"one from each of {len(terms.keys)} members"
            )
        for key, message in zip(terms.keys, firsts, strict=True):
            digest = terms.first_digest(self._network, self._configuration, message.first)
            try:
                schnorr.verify(key, digest, message.signature)
            except Incorrect as exc:
                raise _key_error(
                    f"the message of {key}: {exc}", "a valid signature of that member"
                ) from exc
        if firsts[ceremony.seat - 1].first != ceremony.first:
            raise _key_error(
                "a different first message in this enclave's seat",
                "the message that this enclave made for this key generation",
            )
        session = session_digest(self._network, [message.first for message in firsts])
        others = {
            seat: message.first
            for seat, message in enumerate(firsts, start=1)
            if seat != ceremony.seat
        }
        try:
            packets = {} if ceremony.dealing is None else ceremony.dealing.deal(others, session)
        except Incorrect as exc:
            raise _key_error(
                str(exc), "as many commitments as the quorum, and a proof of knowledge"
            ) from exc
        self._ceremony = replace(ceremony, session=session)
        signed = {
            seat: self._key.sign(packet_digest(session, ceremony.seat, seat, packet)) + packet
            for seat, packet in packets.items()
        }
        return [signed.get(seat, b"") for seat in range(1, len(firsts) + 1)]

    def finish(self, packets: Packets) -> GroupKey:
        """Take the parts of the other members, and store this enclave's share.

        Raises `Refused` KeyInvalid. The error blames a member only if that member signed a bad
        part, and saw the same first messages as this enclave. If members saw different first
        messages, this enclave cannot tell who caused that (threat F13).
        """
        self._require_no_group_key()
        ceremony = self._require_ceremony(dealt=True)
        if len(packets) != len(ceremony.terms.keys):
            raise _key_error(
                f"{len(packets)} packets", f"one from each of {len(ceremony.terms.keys)} members"
            )
        dealt = {
            seat: _verify_packet(ceremony, seat, packet)
            for seat, packet in enumerate(packets, start=1)
            if seat != ceremony.seat
        }
        try:
            share = Share.alone() if ceremony.dealing is None else ceremony.dealing.finish(dealt)
        except Incorrect as exc:
            raise _key_error(str(exc), "a part that matches its sender's commitments") from exc
        self._ceremony = None
        self._store_shares(ceremony.terms, (share,))
        return share.group

    # The following methods give shares of the same key to the next roster. The old shares work
    # until all members have confirmed their new shares. `carrier` is the member whose host brings
    # the messages. None stands for this enclave's own host.

    def join(
        self, terms: KeyTerms, before: GroupKey, carrier: XOnlyKey | None = None
    ) -> SignedFirst:
        """Ask the present roster for a share of its key, as a member of the next roster.

        A repeated call returns the same message, so retries do no harm. Raises `Refused`.
        """
        self.require_group_key(before)
        if self._key.public not in terms.keys:
            raise Refused(
                "NotMember",
                "this enclave's key is not among the members' keys",
                got=str(self._key.public),
            )
        self._joining = {host: each for host, each in self._joining.items() if each.terms == terms}
        host = carrier or self._key.public
        joining = self._joining.get(host)
        if joining is None or joining.before != before:
            seats = range(1, len(terms.keys) + 1)
            resharing = Resharing(terms.seat(self._key.public), before, seats, terms.quorum)
            taken = 0 if joining is None else joining.taken
            joining = self._joining[host] = _Joining(terms, before, resharing, taken)
        first = joining.resharing.first
        digest = terms.first_digest(self._network, self._configuration, first)
        return SignedFirst(first, self._key.sign(digest))

    def pass_on(
        self,
        before: GroupKey,
        terms: KeyTerms,
        firsts: Sequence[SignedFirst],
        attested: Collection[XOnlyKey],
    ) -> Dealt:
        """Divide this enclave's share among the members of the next roster.

        A member gets a part only if it is in `attested`, and sent an encryption key in its first
        message. The part is encrypted for that key. The caller must check that the next roster may
        have the group key. Raises `Refused`.
        """
        self.require_group_key(before)
        shares = itertools.chain(*self._shares.values())
        share = next((each for each in shares if each.group == before), None)
        if share is None:
            raise Refused(
                "NotMember", "this enclave has no share of that dealing", got=str(self._key.public)
            )
        offered_keys = self._read_encryption_keys(terms, firsts)
        encryption_keys = {
            seat: first if terms.keys[seat - 1] in attested else NOBODY
            for seat, first in offered_keys.items()
        }
        session = self._hash_session(share.group, terms, firsts)
        dealt = _split_share(share, encryption_keys, terms.quorum, session)
        return Dealt(
            share.seat, dealt, self._key.sign(_hash_dealt_parts(session, share.seat, dealt))
        )

    def check(
        self,
        now: KeyTerms,
        firsts: Sequence[SignedFirst],
        dealt: Sequence[Dealt],
        carrier: XOnlyKey | None = None,
    ) -> list[int]:
        """Return the seats of the dealers whose parts for this enclave are valid.

        All new members must use the same dealers. So if a dealer lied to one member, all members
        must leave out this dealer (threat F17). Raises `Refused` KeyInvalid.
        """
        joining = self._require_handover(carrier)
        _check_dealing_matches_roster(now, joining.before)
        session = self._hash_session(joining.before, joining.terms, firsts)
        valid_dealers = []
        for each in dealt:
            with suppress(GrailError):
                _verify_dealer_signature(now, session, each)
                joining.resharing.check(each.dealer, each.dealt, session)
                valid_dealers.append(each.dealer)
        return valid_dealers

    def take(
        self,
        now: KeyTerms,
        firsts: Sequence[SignedFirst],
        dealt: Sequence[Dealt],
        epoch: int,
        carrier: XOnlyKey | None = None,
    ) -> tuple[GroupKey, bytes]:
        """Compute this enclave's share from the parts of a quorum of the roster `now`.

        Returns the group key, and a signature which says that this enclave has its share. `epoch`
        is the number of the newest known roster.

        Each dealer's signature also covers the dealing from which its own share comes. The dealers
        are a quorum, so at least one of them is honest, and signs only for a real dealing. So liars
        cannot pass on a wrong key.

        Raises `Refused`: KeyInvalid, which names a dealer with a bad message, or Busy.
        """
        joining = self._require_handover(carrier)
        terms, before = joining.terms, joining.before
        _check_dealing_matches_roster(now, before)
        session = self._hash_session(before, terms, firsts)
        for each in dealt:
            _verify_dealer_signature(now, session, each)
        try:
            share = joining.resharing.finish({each.dealer: each.dealt for each in dealt}, session)
        except Incorrect as exc:
            raise _key_error(str(exc), "shares of the present key") from exc
        if share.group.key != before.key:
            raise _key_error(f"key {share.group.key}", f"the unchanged group key {before.key}")
        stored_shares = self.shares(terms)
        if share.group not in {each.group for each in stored_shares}:
            if joining.taken >= DEALINGS_EACH:
                raise Refused(
                    "Busy",
                    "this host has started too many handovers to the same roster",
                    got=f"{joining.taken} times",
                    expected=f"at most {DEALINGS_EACH}",
                    hint="let another member's host start the handover, or wait for a new roster",
                )
            joining.taken += 1
            self._store_shares(terms, (*stored_shares, share))
        return self._sign_share_confirmation(terms, epoch, share)

    def forget(
        self, rosters: Sequence[KeyTerms], group: GroupKey, signatures: Sequence[bytes]
    ) -> None:
        """Delete the shares for earlier rosters, once every member has confirmed a new share.

        `signatures` are the confirmations. A quorum of them is not enough, because a member that is
        offline now may later be needed for a quorum. `rosters` has all rosters on the chain, the
        oldest first. Shares for a roster that this enclave has not seen on the chain are kept.
        Raises `Refused`.
        """
        current = rosters[-1]
        self.require_confirmations(current, len(rosters) - 1, group, signatures, len(current.keys))
        earlier = set(rosters) - {current}
        self._shares = {key: held for key, held in self._shares.items() if key not in earlier}
        for terms in earlier:
            self._records.delete(_build_record_name(terms))
        # A host may have kept the encrypted parts from which the deleted shares were computed. So
        # also delete the keys that decrypt those parts.
        self._joining = {host: j for host, j in self._joining.items() if j.terms not in earlier}

    def require_confirmations(
        self,
        terms: KeyTerms,
        epoch: int,
        group: GroupKey,
        signatures: Sequence[bytes],
        least: int,
    ) -> None:
        """Raise `Refused` KeyInvalid unless `least` members signed that they have a share.

        The signatures must be for this `group` key, roster and epoch. They are in the order of the
        keys, and empty for members that did not sign. A wrong signature counts as empty.
        """
        self.require_group_key(group)
        digest = terms.held_digest(self._network, epoch, group.serialize())
        unsigned = set(terms.keys)
        for key, signature in zip(terms.keys, signatures, strict=False):
            with suppress(Incorrect):
                schnorr.verify(key, digest, signature)
                unsigned.remove(key)
        count = len(terms.keys) - len(unsigned)
        if count < least:
            raise _key_error(
                f"signatures of {count} members for their shares, and none from {min(unsigned)}",
                f"signatures of {least} members",
            )

    def sign_carrier_permits(self, terms: KeyTerms, receivers: Sequence[XOnlyKey]) -> list[bytes]:
        """For each receiver, sign a permit for this enclave's host to send it handover messages."""
        digests = (terms.carrier_digest(self._network, key) for key in receivers)
        return [self._key.sign(digest) for digest in digests]

    def carrier_digest(self, terms: KeyTerms) -> bytes:
        """Return the digest of a carrier's permit that has this enclave as its receiver."""
        return terms.carrier_digest(self._network, self._key.public)

    def _read_encryption_keys(
        self, terms: KeyTerms, firsts: Sequence[SignedFirst]
    ) -> dict[int, bytes]:
        """Return the key for which each member's part is encrypted, by seat.

        The result is `NOBODY` for a member whose first message has no valid signature. So a member
        that lies gets no share, and all others get theirs. Raises `Refused` KeyInvalid.
        """
        if len(firsts) != len(terms.keys):
            raise _key_error(
                f"{len(firsts)} messages", f"one for each of {len(terms.keys)} members"
            )
        encryption_keys = dict.fromkeys(range(1, len(firsts) + 1), NOBODY)
        for seat, (key, message) in enumerate(zip(terms.keys, firsts, strict=True), start=1):
            digest = terms.first_digest(self._network, self._configuration, message.first)
            with suppress(Incorrect):
                schnorr.verify(key, digest, message.signature)
                encryption_keys[seat] = message.first
        return encryption_keys

    def _require_handover(self, carrier: XOnlyKey | None) -> _Joining:
        joining = self._joining.get(carrier or self._key.public)
        if joining is None:
            raise _key_error("a step out of order", "key/join, key/reshare, key/take")
        return joining

    def _hash_session(
        self, before: GroupKey, terms: KeyTerms, firsts: Sequence[SignedFirst]
    ) -> bytes:
        covered = [before.serialize(), *terms.fields(), [each.first for each in firsts]]
        return schnorr.tagged_hash("grail/key/session/2", self._network + encode(covered))

    def _require_no_group_key(self) -> None:
        if self._settled is not None:
            raise Refused(
                "RosterFixed",
                "the network already has its group key, which never changes",
                got="a key generation",
                expected="key/join: the next roster gets shares of the same key",
            )

    def _require_ceremony(self, *, dealt: bool) -> _Ceremony:
        if self._ceremony is None or bool(self._ceremony.session) != dealt:
            raise _key_error("a step out of order", "key/begin, key/deal, key/finish")
        return self._ceremony


def _build_record_name(terms: KeyTerms) -> bytes:
    return SHARES + hashlib.sha256(encode(terms.fields())).digest()


def _parse_shares(raw: bytes) -> tuple[KeyTerms, tuple[Share, ...]]:
    terms, rows = read(
        tuple[KeyTerms, tuple[tuple[U16, bytes, GroupKey], ...]], decode(raw), "shares"
    )
    return terms, tuple(Share.restored(*row) for row in rows)


def _key_error(got: str, expected: str) -> Refused:
    return Refused(
        "KeyInvalid", "the key generation or handover failed", got=got, expected=expected
    )


def _split_share(share: Share, keys: Mapping[int, bytes], quorum: int, session: bytes) -> bytes:
    """Divide a share among the next roster. Members without a valid key get nothing."""
    try:
        return share.deal(keys, quorum, session)
    except PartInvalid as exc:
        return _split_share(share, {**keys, **dict.fromkeys(exc.seats, NOBODY)}, quorum, session)


def _verify_packet(ceremony: _Ceremony, sender: int, signed: bytes) -> bytes:
    """Verify the sender's signature, and return the encrypted part. Raises `Refused` KeyInvalid."""
    signature, packet = signed[:64], signed[64:]
    digest = packet_digest(ceremony.session, sender, ceremony.seat, packet)
    try:
        schnorr.verify(ceremony.terms.keys[sender - 1], digest, signature)
    except Incorrect as exc:
        raise _key_error(
            "a part that was not signed for the first messages shown here: they differ between "
            "members, or a host changed something",
            "the same first messages for all; begin again, with other hosts if it repeats",
        ) from exc
    return packet


def _check_dealing_matches_roster(dealers: KeyTerms, before: GroupKey) -> None:
    """Raise `Refused` KeyInvalid unless `before` was dealt to exactly this roster.

    Without this check, a single liar could invent a dealing with a quorum of 1, and be its only
    dealer (threat F17).
    """
    if before.quorum != dealers.quorum or list(before.shares) != list(
        range(1, len(dealers.keys) + 1)
    ):
        raise _key_error(
            f"a dealing for {before.quorum} of {len(before.shares)} members",
            f"one for the dealers' roster, {dealers.quorum} of {len(dealers.keys)}",
        )


def _verify_dealer_signature(dealers: KeyTerms, session: bytes, dealt: Dealt) -> None:
    """Raise `Refused` KeyInvalid unless this member of `dealers` signed its message."""
    if not 0 < dealt.dealer <= len(dealers.keys):
        raise _key_error(f"a dealer in seat {dealt.dealer}", "a member of the dealers' roster")
    dealer = dealers.keys[dealt.dealer - 1]
    try:
        digest = _hash_dealt_parts(session, dealt.dealer, dealt.dealt)
        schnorr.verify(dealer, digest, dealt.signature)
    except Incorrect as exc:
        raise _key_error(
            f"the parts that {dealer} dealt: {exc}", "a valid signature of that dealer"
        ) from exc


def _hash_dealt_parts(session: bytes, dealer: int, dealt: bytes) -> bytes:
    return schnorr.tagged_hash("grail/key/dealt/1", session + encode([dealer, dealt]))
