"""The operators' group key in tests: made once in a process, with what a quorum signs by it."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from functools import cache, lru_cache

from adversaries.forged_documents import MEASUREMENT

from grail.bitcoin.tx import Tx, sighashes
from grail.crypto.frost import Share
from grail.protocol.charms.rules import QuorumInput
from grail.protocol.requests.key_frames import KeyTerms
from grail.protocol.roster.state import RosterState, Seat
from grail.types import TxOut, XOnlyKey
from grail_enclave.enclave import Enclave
from scenarios.ceremonies import generated, signature

IMAGE = tuple(MEASUREMENT.pcrs[index] for index in range(3))
"""The build that operators run."""


@cache
def shares(operators: int, quorum: int) -> dict[int, Share]:
    """The operators' shares, by seat: the rank of an operator's key and one."""
    return {1: Share.alone()} if operators == 1 else generated(operators, quorum)


def group_key(operators: int, quorum: int) -> XOnlyKey:
    """What they guard everything with."""
    return shares(operators, quorum)[1].group.key


def first_state(keys: Sequence[XOnlyKey], quorum: int, *images: tuple[bytes, ...]) -> RosterState:
    """The first roster of these keys; each has its own owner and account."""
    seats = tuple(
        Seat(key, f"owner-{at}", f"account-{at}", "abcd"[at % 4])
        for at, key in enumerate(sorted(keys))
    )
    return RosterState(0, seats, quorum, group_key(len(keys), quorum), images or (IMAGE,))


def give_share(enclave: Enclave, keys: Sequence[XOnlyKey], quorum: int) -> None:
    """As if the enclave had made the key with the others."""
    terms = KeyTerms(tuple(keys), quorum)
    if enclave._key.public in terms.keys:
        share = shares(len(keys), quorum)[terms.seat(enclave._key.public)]
        enclave._keys._store_shares(terms, (share,))


def signed_by_quorum(
    tx: Tx,
    spent: Sequence[TxOut],
    spends: Iterable[QuorumInput],
    operators: int = 16,
    quorum: int = 12,
) -> Tx:
    """The transaction with the group's signature on these inputs."""
    roots = {spend.index: spend.output.merkle_root for spend in spends}
    digests = sighashes(tx, spent, dict.fromkeys(roots))
    for index, digest in digests.items():
        tx = tx.with_witness(index, (_signature(operators, quorum, digest, roots[index]),))
    return tx


@lru_cache(maxsize=4096)
def _signature(operators: int, quorum: int, digest: bytes, root: bytes) -> bytes:
    return signature(shares(operators, quorum), range(1, quorum + 1), digest, root)
