"""The outputs that Grail's operators guard: their script leaves, ids and addresses.

A guarded output can be spent with the operators' common key, the group key. If they have none, the
output has a quorum leaf instead, which needs the signatures of a quorum of operators. The
commitment leaf binds the address to a contract (a deployed app), and cannot be spent. An escrow,
such as a deposit or an order, also has a recovery leaf, with which its owner can take it back. See
docs/internals/protocol.md, section 1.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from functools import lru_cache

from grail import native
from grail.bitcoin import taproot
from grail.bitcoin.network import Network
from grail.bitcoin.script import Op, number, op_return, push
from grail.bitcoin.taproot import Leaf, TaprootOutput, TapScript, Tree
from grail.codec import cs, encode
from grail.crypto.schnorr import NUMS
from grail.errors import InvalidInput
from grail.types import XOnlyKey

MIN_RECOVERY = 144
"""Minimum number of blocks before an owner can take an escrow back."""

MAX_RECOVERY = 65_535
"""Maximum number of blocks before an owner can take an escrow back (BIP 68)."""

MAX_MEMBERS = 999
"""Maximum number of keys in a roster, since a script's stack has up to 1,000 elements."""

MAX_TERMS = 8
"""Maximum number of an escrow's terms. Terms are integers that the owner commits to."""

NO_TEXT = bytes(32)
"""The value of `Roster.text` if the operators do not check each other's attestations."""

QUORUM = "quorum"
COMMITMENT = "commitment"
RECOVERY = "recovery"


@dataclass(frozen=True, slots=True)
class Roster:
    """The operators of an epoch: their keys, the quorum, and the internal key of their outputs.

    The keys are sorted and distinct. `text` is the digest of the roster text, which names the
    owners of the keys and the accepted builds (`grail.protocol.roster.state`). Without such a text
    it is `NO_TEXT`. The constructor raises `InvalidInput` for keys in the wrong order and for
    values out of range (threat R3).
    """

    epoch: int
    keys: tuple[XOnlyKey, ...]
    quorum: int
    internal_key: XOnlyKey
    text: bytes = NO_TEXT

    def __post_init__(self) -> None:
        if not 0 <= self.epoch < 1 << 64:
            raise InvalidInput(f"roster: epoch {self.epoch}, expected 0 to 2^64 - 1")
        if not 1 <= len(self.keys) <= MAX_MEMBERS:
            raise InvalidInput(f"roster: got {len(self.keys)} keys, expected 1 to {MAX_MEMBERS}")
        if any(one >= other for one, other in zip(self.keys, self.keys[1:], strict=False)):
            raise InvalidInput(
                "roster: keys must be sorted by bytes, without duplicates",
                hint="use Roster.of(), which sorts them",
            )
        if not 1 <= self.quorum <= len(self.keys):
            raise InvalidInput(
                f"roster: quorum {self.quorum} of {len(self.keys)} keys, expected 1 to all"
            )
        if len(self.text) != len(NO_TEXT):
            raise InvalidInput(f"roster: got a digest of {len(self.text)} bytes, expected 32")
        for key in (*self.keys, self.internal_key):
            native.xonly_check(key)

    @classmethod
    def of(
        cls,
        epoch: int,
        keys: Iterable[bytes],
        quorum: int,
        internal_key: bytes | None = None,
        text: bytes = NO_TEXT,
    ) -> Roster:
        """Make a roster from keys in any order. Raises `InvalidInput`."""
        internal = NUMS if internal_key is None else XOnlyKey(internal_key)
        return cls(epoch, tuple(sorted(map(XOnlyKey, keys))), quorum, internal, text)

    @property
    def has_group_key(self) -> bool:
        """True if the members sign with one group key, False if each signs with its own key."""
        return self.internal_key != NUMS


def _sized(what: str, value: bytes, size: int) -> bytes:
    if len(value) != size:
        raise InvalidInput(f"{what}: got {len(value)} bytes, expected {size}")
    return bytes(value)


def guard_id(network: Network, contract: bytes) -> bytes:
    """The id that a contract's guarded address commits to: GID(K) = H("grail/guard", NET || K).

    `contract` is K, the 64 bytes identity || vk. NET is the network's id. Raises `InvalidInput`.
    """
    return network.tagged("grail/guard", _sized("contract", contract, 64))


def escrow_id(
    network: Network, contract: bytes, owner_script: bytes, terms: Sequence[int]
) -> bytes:
    """The id of an escrow: EID = H("grail/escrow", NET || K || cs(owner script) || cs(terms)).

    Raises `InvalidInput` unless there are 1 to 8 terms, which are integers from 0 to 2^64 - 1.
    """
    if not 1 <= len(terms) <= MAX_TERMS:
        raise InvalidInput(f"escrow: got {len(terms)} terms, expected 1 to {MAX_TERMS}")
    if not all(type(term) is int and 0 <= term < 1 << 64 for term in terms):
        raise InvalidInput("escrow: a term is not an integer from 0 to 2^64 - 1")
    return network.tagged(
        "grail/escrow",
        _sized("contract", contract, 64) + cs(owner_script) + cs(encode(list(terms))),
    )


def quorum_leaf(roster: Roster) -> bytes:
    """The quorum leaf: <k1> CHECKSIG <k2> CHECKSIGADD .. <kn> CHECKSIGADD <quorum> NUMEQUAL."""
    first, *rest = roster.keys
    parts = [push(first), bytes([Op.CHECKSIG])]
    for key in rest:
        parts += (push(key), bytes([Op.CHECKSIGADD]))
    return b"".join((*parts, number(roster.quorum), bytes([Op.NUMEQUAL])))


def commitment_leaf(commitment: bytes) -> bytes:
    """The commitment leaf, which no witness can satisfy: OP_RETURN and a guard's or escrow's id."""
    return op_return(_sized("commitment", commitment, 32))


def recovery_leaf(n: int, user_key: XOnlyKey) -> bytes:
    """The script of the recovery leaf: <n> CSV DROP <user key> CHECKSIG.

    Raises `InvalidInput` unless 144 <= n <= 65535 and the key is on the curve (threat S20).
    """
    if not MIN_RECOVERY <= n <= MAX_RECOVERY:
        raise InvalidInput(f"recovery: got {n} blocks, expected {MIN_RECOVERY} to {MAX_RECOVERY}")
    native.xonly_check(user_key)
    delay = number(n) + bytes([Op.CHECKSEQUENCEVERIFY, Op.DROP])
    return delay + push(user_key) + bytes([Op.CHECKSIG])


@lru_cache(maxsize=1024)
def guard(roster: Roster, gid: bytes) -> TaprootOutput:
    """The guarded output of the contract whose `guard_id` is `gid`."""
    return _guarded(roster, TapScript(commitment_leaf(gid), COMMITMENT))


def _guarded(roster: Roster, tree: Tree) -> TaprootOutput:
    if not roster.has_group_key:
        tree = (TapScript(quorum_leaf(roster), QUORUM), tree)
    return taproot.output(roster.internal_key, tree)


@lru_cache(maxsize=1024)
def escrow(roster: Roster, eid: bytes, n: int, user_key: XOnlyKey) -> TaprootOutput:
    """The output of the escrow with the id `eid`. `user_key` can spend it after `n` blocks."""
    recovery = TapScript(recovery_leaf(n, user_key), RECOVERY)
    return _guarded(roster, (recovery, TapScript(commitment_leaf(eid), COMMITMENT)))


def quorum_witness(
    roster: Roster, leaf: Leaf, signatures: Mapping[XOnlyKey, bytes]
) -> tuple[bytes, ...]:
    """Make the witness for the quorum leaf, from the first `quorum` signatures in key order.

    The signatures are not verified. Raises `InvalidInput` if there are too few signatures, if a
    signature does not have 64 bytes, or if a key is not in the roster.
    """
    strangers = set(signatures) - set(roster.keys)
    if strangers:
        raise InvalidInput(f"quorum: key {min(strangers).hex()} is not in epoch {roster.epoch}")
    if any(len(signature) != 64 for signature in signatures.values()):
        raise InvalidInput("quorum: a signature does not have 64 bytes")
    signers = [key for key in roster.keys if key in signatures][: roster.quorum]
    if len(signers) < roster.quorum:
        raise InvalidInput(f"quorum: got {len(signers)} signatures, expected {roster.quorum}")
    chosen = set(signers)
    # NUMEQUAL requires exactly `quorum` signatures, and an empty element for every other key. The
    # first key's signature must be on top of the stack, so it comes last.
    stack = [signatures[key] if key in chosen else b"" for key in reversed(roster.keys)]
    return leaf.witness(stack)


def to_address(script: bytes, hrp: str) -> str:
    """The address of a scriptPubKey. `hrp` is the chain's prefix: "bc", "tb" or "bcrt".

    Raises `InvalidInput` for a script that has no address.
    """
    return native.address_encode(script, hrp)


def from_address(text: str, hrp: str) -> bytes:
    """The scriptPubKey of an address with this prefix. Raises `InvalidInput`."""
    try:
        return native.address_decode(text, hrp)
    except InvalidInput as exc:
        raise InvalidInput(
            f"address: got {text[:90]!r}, expected one of this network ({hrp}1...)",
            hint="copy the whole address: its checksum finds mistyped characters",
        ) from exc
