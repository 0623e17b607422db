"""Small builders for tests of the rounds: operators, proposals that are names, virtual time.

What is checked of a transaction before a vote is not about rounds: a proposal here is a name and
the outpoints that it spends, each a letter. The package `simulation` plays real transactions.
"""

from __future__ import annotations

import asyncio
import hashlib
from collections.abc import Callable, Coroutine, Sequence
from dataclasses import dataclass, replace
from typing import Any
from unittest.mock import patch

import anyio.to_thread

from grail.codec import decode, encode
from grail.crypto.schnorr import KeyPair
from grail.errors import InvalidInput
from grail.protocol.rounds.certificates import Decision, Proposal
from grail.protocol.rounds.messages import (
    BestHeader,
    Commit,
    Family,
    Open,
    Promise,
    Promised,
    Scope,
    Vote,
)
from grail.protocol.rounds.voting import Acceptor
from grail.types import BlockHash, OutPoint, Txid

NETWORK = hashlib.sha256(b"simulated network").digest()
CONFIGURATION = hashlib.sha256(b"simulated configuration").digest()
NFT = OutPoint(Txid(hashlib.sha256(b"nft").digest()), 0)
TIP = BestHeader(BlockHash(bytes(32)), 100, 200)


def outpoint(name: str) -> OutPoint:
    """A guarded outpoint with a readable name."""
    return OutPoint(Txid(hashlib.sha256(name.encode()).digest()), 0)


def request(name: str, outpoints: str) -> bytes:
    """The bytes of a simulated signing request; each letter of `outpoints` is one of them."""
    return encode([name, outpoints])


def read(body: bytes) -> Proposal:
    """What a simulated request asks for. Raises `InvalidInput`."""
    match decode(body):
        case [str() as name, str() as letters] if letters:
            pass
        case _:
            raise InvalidInput("no simulated request")
    return Proposal(
        Family(hashlib.sha256(b"family" + body).digest()),
        tuple(sorted(outpoint(letter) for letter in set(letters))),
        Txid(hashlib.sha256(b"txid" + name.encode()).digest()),
        body,
    )


def proposal(name: str, outpoints: str = "a") -> Proposal:
    """The proposal of a simulated request."""
    return read(request(name, outpoints))


_KEYS: list[KeyPair] = []


def keys(count: int) -> list[KeyPair]:
    """The operators' keys, sorted as a roster's are; the same in every run."""
    while len(_KEYS) < 32:
        _KEYS.append(KeyPair(hashlib.sha256(b"operator" + bytes([len(_KEYS)])).digest()))
    return sorted(_KEYS[:count], key=lambda pair: pair.public)


def scope(n: int = 16, q: int = 12) -> Scope:
    """A scope of n operators."""
    return Scope(NETWORK, NFT, CONFIGURATION, tuple(pair.public for pair in keys(n)), q)


@dataclass
class Chain:
    """A height that a test can move."""

    height: int = TIP.height


def acceptors(n: int = 16, q: int = 12, chain: Chain | None = None) -> list[Acceptor]:
    """One acceptor for each operator, by rank. All are at the height of `chain`."""
    followed, scopes = chain or Chain(), (scope(n, q),)
    return [Acceptor(scopes, pair, lambda: followed.height) for pair in keys(n)]


def tip(of: Acceptor) -> BestHeader:
    """The best header that an honest operator reports."""
    return replace(TIP, height=of.height())


def voted(who: Sequence[Acceptor], of: Proposal) -> list[Vote]:
    """Fast votes, which must all be given."""
    answers = [acceptor.vote(of, tip(acceptor)) for acceptor in who]
    assert all(isinstance(answer, Vote) for answer in answers)
    return [answer for answer in answers if isinstance(answer, Vote)]


def opened(all_: Sequence[Acceptor], number: int, of: Proposal) -> Open:
    """The round, opened by the operator whose it is."""
    opener = all_[number % len(all_)]
    answer = opener.open(number, of, tip(opener))
    assert isinstance(answer, Open)
    return answer


def promised(who: Sequence[Acceptor], by: Open, of: Proposal) -> list[Promised]:
    """Promises, which must all be given."""
    answers = [acceptor.promise(by, of, tip(acceptor)) for acceptor in who]
    assert all(isinstance(answer, Promised) for answer in answers)
    return [answer for answer in answers if isinstance(answer, Promised)]


def shown(by: Sequence[Promised]) -> tuple[list[Promise], list[tuple[Vote, ...]]]:
    """What a ballot frame brings: the promises, and the decisions that they name."""
    return [each.promise for each in by], [votes for each in by for votes in each.decisions]


def balloted(who: Sequence[Acceptor], by: Sequence[Promised], of: Proposal) -> list[Vote]:
    """Votes in a ballot, which must all be given."""
    answers = [acceptor.ballot(*shown(by), of, tip(acceptor)) for acceptor in who]
    assert all(isinstance(answer, Vote) for answer in answers)
    return [answer for answer in answers if isinstance(answer, Vote)]


def locked(who: Sequence[Acceptor], votes: Sequence[Vote], of: Proposal) -> None:
    """Have a decision locked, which all must do."""
    for acceptor in who:
        assert isinstance(acceptor.lock(votes, of), Decision)


def package(who: Sequence[Acceptor], of: Proposal) -> list[Commit]:
    """What operators commit to once they have locked a decision; the nonces are names."""
    dealing = hashlib.sha256(b"dealing").digest()
    return [
        one.commit(one.memory.locks[of.family], dealing, (b"%d" % one.index,), tip(one))
        for one in who
    ]


class VirtualLoop(asyncio.SelectorEventLoop):
    """An event loop whose clock jumps to the next timer: hours in milliseconds, always the same."""

    def __init__(self) -> None:
        super().__init__()
        self._now = 0.0
        selector = self._selector  # type: ignore[attr-defined]
        real = selector.select

        def select(timeout: float | None) -> Any:
            if timeout is None:
                raise AssertionError("the simulation waits for something that never comes")
            self._now += max(timeout, 0.0)
            return real(0)

        selector.select = select

    def time(self) -> float:
        """Seconds since the start of the simulation."""
        return self._now


def simulated[T](main: Callable[[], Coroutine[Any, Any, T]]) -> T:
    """Run a coroutine function in virtual time, in which no computation takes any."""
    inline = patch.object(anyio.to_thread, "run_sync", _at_once)
    with inline, asyncio.Runner(loop_factory=VirtualLoop) as runner:
        return runner.run(main())


async def _at_once[T](work: Callable[..., T], *args: Any, **_how: Any) -> T:
    """What would run in a thread beside the loop."""
    await asyncio.sleep(0)
    return work(*args)
