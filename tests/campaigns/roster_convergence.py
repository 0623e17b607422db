"""How many rounds of gossip until all members know the same, at 16 and 64 operators.

In a round each operator talks to one other, drawn by chance. All say that they live at once, and
one alone has the text of a new roster; then everybody has to hear everybody, and get the text.
Keys, signatures and messages are real ones; a signature that one checked is remembered for the
others, or a thousand of them would check a million.
"""

from __future__ import annotations

import sys
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from unittest.mock import patch

if __name__ == "__main__":  # the packages first: beside a script, `grail` would be `tests/grail`
    ROOT = Path(__file__).resolve().parents[2]
    sys.path[:0] = [str(ROOT / "sdk"), str(ROOT / "tests" / "support")]

from scenarios.roster_world import OTHER_IMAGE, Network, first_state, following

from grail.bitcoin.addresses import MAX_MEMBERS
from grail.crypto import schnorr
from grail.types import XOnlyKey

SIZES = (16, 64)
MOST = 40


@dataclass(frozen=True, slots=True)
class Convergence:
    """Of so many operators: rounds until equal, bytes that each sent, seconds it took here."""

    operators: int
    rounds: int
    sent: int
    seconds: float

    def __str__(self) -> str:
        return f"{self.operators:,} in {self.rounds} rounds ({self.sent / 1_000:,.0f} KB each)"


@contextmanager
def remembered() -> Iterator[None]:
    """Within it a signature is checked once, whoever asks."""
    right = schnorr.verify
    known: set[tuple[bytes, bytes, bytes]] = set()

    def verify(key: XOnlyKey, digest: bytes, signature: bytes) -> None:
        name = (bytes(key), digest, signature)
        if name not in known:
            right(key, digest, signature)
            known.add(name)

    with patch.object(schnorr, "verify", verify):
        yield


def converge(operators: int, seed: int = 1, told: Callable[[str], None] = print) -> Convergence:
    """From everybody's own news to everybody's."""
    begun = time.monotonic()
    with remembered():
        net = Network.of(min(operators, MAX_MEMBERS), seed)
        first = first_state([member.pair for member in net.members])
        after = following(first, images=(OTHER_IMAGE,))
        net.members[0].texts.say(after)
        for member in net.members:
            member.follow(first, after)
            member.beat()
        net.sent = 0
        rounds = 0
        while not net.equal():
            assert rounds < MOST, f"members differ after {rounds} rounds"
            net.round()
            rounds += 1
            told(f"{operators} operators: round {rounds}")
        assert {member.texts.state for member in net.members} == {after}
    return Convergence(operators, rounds, net.sent // operators, time.monotonic() - begun)


if __name__ == "__main__":
    for size in map(int, sys.argv[1:] or SIZES):
        found = converge(size)
        print(found, f"{found.seconds:.0f} s")
