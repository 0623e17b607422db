"""FROST a second time, in plain Python over integers: RFC 9591 with the hashes of its taproot suite.

Slow, open about its secrets, and free to lie: tests let it sit among members of `grail.crypto.frost`,
whose bytes it writes and reads.
"""

from __future__ import annotations

import hashlib
import secrets
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cache, cached_property, reduce
from itertools import islice

from cryptography.hazmat.primitives.asymmetric.x25519 import X25519PrivateKey
from noise.connection import Keypair, NoiseConnection

from grail.crypto.frost import GroupKey
from grail.crypto.schnorr import tagged_hash
from grail.types import XOnlyKey

FIELD = 2**256 - 2**32 - 977
ORDER = 0xFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFEBAAEDCE6AF48A03BBFD25E8CD0364141
SUITE = b"FROST-secp256k1-SHA256-TR-v1"

Point = tuple[int, int] | None
"""x and y on secp256k1; None is the sum of a point and its opposite."""

G: Point = (
    0x79BE667EF9DCBBAC55A06295CE870B07029BFCDB2DCE28D959F2815B16F81798,
    0x483ADA7726A3C4655DA4FBFC0E1108A8FD17B448A68554199C47D08FFB10D4B8,
)


def add(one: Point, two: Point) -> Point:
    """The sum of two points."""
    if one is None or two is None:
        return one or two
    (x, y), (u, v) = one, two
    if x == u and (y + v) % FIELD == 0:
        return None
    top, below = (3 * x * x, 2 * y) if one == two else (v - y, u - x)
    slope = top * pow(below, -1, FIELD) % FIELD
    across = (slope * slope - x - u) % FIELD
    return across, (slope * (x - across) - y) % FIELD


def opposite(point: Point) -> Point:
    """What takes a point back."""
    return point and (point[0], FIELD - point[1])


def total(points: Iterable[Point]) -> Point:
    """The sum of points."""
    return reduce(add, points, None)


def doubled(point: Point) -> Iterator[Point]:
    """The point, twice that, and so on."""
    while True:
        yield point
        point = add(point, point)


DOUBLED = tuple(islice(doubled(G), 256))


def times(number: int, point: Point = G) -> Point:
    """A point so many times."""
    number %= ORDER
    steps = zip(range(number.bit_length()), DOUBLED if point == G else doubled(point), strict=False)
    return total(one for bit, one in steps if number >> bit & 1)


def write(point: Point) -> bytes:
    """33 bytes: 2 for an even y or 3, then x."""
    assert point is not None
    return bytes([2 + point[1] % 2]) + point[0].to_bytes(32, "big")


def read(raw: bytes) -> Point:
    """What `write` wrote."""
    x = int.from_bytes(raw[1:], "big")
    y = pow(x**3 + 7, (FIELD + 1) // 4, FIELD)
    assert (y * y - x**3 - 7) % FIELD == 0
    return x, y if y % 2 == raw[0] - 2 else FIELD - y


def number(value: int) -> bytes:
    """32 big-endian bytes."""
    return (value % ORDER).to_bytes(32, "big")


def hashed(tag: bytes, message: bytes) -> int:
    """H1, H3 and the others that give a number: `hash_to_field` of RFC 9380 with SHA-256."""
    domain = SUITE + tag
    domain += bytes([len(domain)])
    first = hashlib.sha256(bytes(64) + message + b"\x00\x30\x00" + domain).digest()
    one = hashlib.sha256(first + b"\x01" + domain).digest()
    mixed = bytes(a ^ b for a, b in zip(first, one, strict=True))
    two = hashlib.sha256(mixed + b"\x02" + domain).digest()
    return int.from_bytes((one + two)[:48], "big") % ORDER


def digested(tag: bytes, message: bytes) -> bytes:
    """H4 and H5, which give bytes."""
    return hashlib.sha256(SUITE + tag + message).digest()


def weight(seat: int, seats: Collection[int]) -> int:
    """What the value at one seat counts for the value at 0."""
    others = [other for other in seats if other != seat]
    above = reduce(lambda product, other: product * other % ORDER, others, 1)
    below = reduce(lambda product, other: product * (other - seat) % ORDER, others, 1)
    return above * pow(below, -1, ORDER) % ORDER


def value(polynomial: Sequence[int], seat: int) -> int:
    """The value of a polynomial, its constant term first."""
    return sum(one * seat**power for power, one in enumerate(polynomial)) % ORDER


def committed(commitments: Sequence[Point], seat: int) -> Point:
    """The same of a polynomial that is known by its commitments."""
    return total(times(seat**power, one) for power, one in enumerate(commitments))


# ------------------------------------------------------------------------------------------ packets


def _noise(prologue: bytes) -> NoiseConnection:
    noise = NoiseConnection.from_name(b"Noise_N_25519_ChaChaPoly_SHA256")
    noise.set_prologue(prologue)
    return noise


def context(session: bytes, sender: int, receiver: int) -> bytes:
    """What both ends of a packet know."""
    return session + sender.to_bytes(2, "little") + receiver.to_bytes(2, "little")


def seal(key: bytes, prologue: bytes, plain: bytes) -> bytes:
    """A packet that the owner of the key opens."""
    noise = _noise(prologue)
    noise.set_as_initiator()
    noise.set_keypair_from_public_bytes(Keypair.REMOTE_STATIC, key)
    noise.start_handshake()
    return bytes(noise.write_message(plain))


def opened(secret: bytes, prologue: bytes, packet: bytes) -> bytes:
    """What was sealed."""
    noise = _noise(prologue)
    noise.set_as_responder()
    noise.set_keypair_from_private_bytes(Keypair.STATIC, secret)
    noise.start_handshake()
    return bytes(noise.read_message(packet))


# ---------------------------------------------------------------------------------- key generation


@dataclass
class Member:
    """One member's part in a key generation or a resharing, open about its secrets."""

    seat: int
    polynomial: list[int]
    secret: bytes = field(default_factory=lambda: secrets.token_bytes(32))

    @classmethod
    def drawn(cls, seat: int, quorum: int) -> Member:
        """With a polynomial of its own."""
        return cls(seat, [secrets.randbelow(ORDER) for _ in range(quorum)])

    @property
    def key(self) -> bytes:
        """What packets for this member are sealed to."""
        return X25519PrivateKey.from_private_bytes(self.secret).public_key().public_bytes_raw()

    @property
    def commitments(self) -> bytes:
        """To each coefficient."""
        return b"".join(write(times(one)) for one in self.polynomial)

    def proof(self, once: int | None = None) -> bytes:
        """That it knows its constant term (RFC 9591 has none; this is the FROST paper's)."""
        once = once or secrets.randbelow(ORDER)
        point = times(once)
        if write(point)[0] == 3:
            once, point = -once, times(-once)
        known = self.polynomial[0]
        asked = hashed(b"dkg", number(self.seat) + write(times(known)) + write(point))
        return write(point)[1:] + number(once + known * asked)

    @property
    def first(self) -> bytes:
        """What all others get."""
        return self.commitments + self.proof() + self.key

    def packet(self, to: int, key: bytes, session: bytes) -> bytes:
        """The polynomial's value for another member, sealed."""
        return seal(key, context(session, self.seat, to), number(value(self.polynomial, to)))

    def part(self, dealer: int, packet: bytes, session: bytes) -> int:
        """What another member's packet has for this one."""
        plain = opened(self.secret, context(session, dealer, self.seat), packet)
        return int.from_bytes(plain, "big")


def points(first: bytes, quorum: int) -> list[Point]:
    """The commitments at the beginning of what a member sent."""
    return [read(first[33 * place :][:33]) for place in range(quorum)]


def proven(seat: int, first: bytes, quorum: int) -> bool:
    """Whether a member has shown that it knows its constant term."""
    proof = first[33 * quorum :][:64]
    point, known = read(b"\x02" + proof[:32]), read(first[:33])
    asked = hashed(b"dkg", number(seat) + write(known) + write(point))
    return times(int.from_bytes(proof[32:], "big")) == add(point, times(asked, known))


@dataclass(frozen=True)
class Share:
    """A share that anybody can read, of a key with an even y."""

    seat: int
    secret: int
    group: GroupKey


def tweak(key: Point, merkle_root: bytes) -> int:
    """BIP 341's, for an internal key."""
    return int.from_bytes(tagged_hash("TapTweak", write(key)[1:] + merkle_root), "big") % ORDER


def evened(sums: Sequence[Point]) -> tuple[list[Point], int]:
    """The polynomial whose constant term has an even y: this one, or its opposite (-1)."""
    if write(sums[0])[0] == 2:
        return list(sums), 1
    return [opposite(one) for one in sums], -1


def joined(firsts: Mapping[int, bytes], quorum: int) -> tuple[list[Point], int, int]:
    """Commitments to what all polynomials make together; its sign, and what is added to it.

    The group's key is the output key of their sum, so that no member hides a script in it.
    """
    given = [points(first, quorum) for first in firsts.values()]
    sums, sign = evened([total(column) for column in zip(*given, strict=True)])
    extra = tweak(sums[0], b"")
    return [add(sums[0], times(extra)), *sums[1:]], sign, extra


def public(sums: Sequence[Point], seats: Iterable[int]) -> GroupKey:
    """What everybody may know of a group whose key has an even y."""
    shares = {seat: write(committed(sums, seat)) for seat in seats}
    return GroupKey(len(sums), XOnlyKey(write(sums[0])[1:]), shares)


@cache
def grouped(seed: int, quorum: int, seats: tuple[int, ...]) -> GroupKey:
    """Any group, the same for the same arguments."""
    drawn = (hashed(b"group", number(seed) + number(power)) for power in range(quorum))
    return public(evened([times(one) for one in drawn])[0], seats)


def finished(member: Member, firsts: Mapping[int, bytes], parts: Mapping[int, int]) -> Share:
    """A member's share, once all have dealt; `firsts` has its own too."""
    quorum = len(member.polynomial)
    sums, sign, extra = joined(firsts, quorum)
    sums, again = evened(sums)
    secret = again * (sign * (sum(parts.values()) + value(member.polynomial, member.seat)) + extra)
    return Share(member.seat, secret % ORDER, public(sums, firsts))


# ------------------------------------------------------------------------------------------ signing


@dataclass(frozen=True)
class Package:
    """What signers agree on: the key that shall verify, their commitments, the message."""

    key: Point
    commitments: Mapping[int, bytes]
    message: bytes

    @cached_property
    def factors(self) -> dict[int, int]:
        """What binds each signer's second nonce to all the rest."""
        seats = sorted(self.commitments)
        listed = b"".join(number(seat) + self.commitments[seat] for seat in seats)
        common = b"\x02" + write(self.key)[1:] + digested(b"msg", self.message)
        common += digested(b"com", listed)
        return {seat: hashed(b"rho", common + number(seat)) for seat in seats}

    @cached_property
    def point(self) -> Point:
        """R of the signature."""
        return total(
            add(read(both[:33]), times(self.factors[seat], read(both[33:])))
            for seat, both in self.commitments.items()
        )

    @cached_property
    def challenge(self) -> int:
        """BIP 340's."""
        hashed_ = write(self.point)[1:] + write(self.key)[1:] + self.message
        return int.from_bytes(tagged_hash("BIP0340/challenge", hashed_), "big") % ORDER

    def part(self, seat: int, nonces: tuple[int, int], secret: int) -> bytes:
        """A signature share, from the share of `key` as it is."""
        if write(self.key)[0] == 3:
            secret = -secret
        once = nonces[0] + nonces[1] * self.factors[seat]
        if write(self.point)[0] == 3:
            once = -once
        return number(once + weight(seat, self.commitments) * secret * self.challenge)

    def signature(self, parts: Iterable[bytes]) -> bytes:
        """All together."""
        return write(self.point)[1:] + number(sum(int.from_bytes(one, "big") for one in parts))


def nonce(secret: int, random: bytes) -> int:
    """A nonce as the RFC wants it: random, and mixed with the share."""
    return hashed(b"nonce", random + number(secret))


def commitments(nonces: tuple[int, int]) -> bytes:
    """What the other signers get."""
    return write(times(nonces[0])) + write(times(nonces[1]))


def taproot_package(
    group: GroupKey, commitments: Mapping[int, bytes], digest: bytes, merkle_root: bytes
) -> tuple[Package, int]:
    """The package for the taproot output of a group's key, and what shares are tweaked by."""
    key = read(b"\x02" + group.key)
    extra = tweak(key, merkle_root)
    return Package(add(key, times(extra)), commitments, digest), extra


# ---------------------------------------------------------------------------------------- resharing


def dealt(dealer: Member, keys: Mapping[int, bytes], session: bytes) -> bytes:
    """What a holder sends to all new members; its polynomial begins with its share."""
    packets = [dealer.packet(seat, key, session) for seat, key in sorted(keys.items())]
    return dealer.commitments + b"".join(packets)


def reshared(
    member: Member,
    members: Sequence[int],
    quorum: int,
    dealings: Mapping[int, bytes],
    session: bytes,
) -> Share:
    """A new member's share of the same key."""
    own = 33 * quorum + 80 * sorted(members).index(member.seat)
    secret, sums = 0, [None] * quorum
    for dealer, whole in dealings.items():
        counts = weight(dealer, dealings)
        secret += counts * member.part(dealer, whole[own : own + 80], session)
        given = points(whole, quorum)
        sums = [add(one, times(counts, two)) for one, two in zip(sums, given, strict=True)]
    return Share(member.seat, secret % ORDER, public(sums, members))
