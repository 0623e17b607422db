"""A regtest chain in memory, with a clock that tests turn."""

from __future__ import annotations

import pytest
from generators.payer import PAYER, Owned, owned

from grail_devnet.local.node.bitcoin import Bitcoin


class Clock:
    """Seconds since 1970, as a test sets them."""

    def __init__(self) -> None:
        self.now = 1_800_000_000.0

    def __call__(self) -> float:
        return self.now


@pytest.fixture
def clock() -> Clock:
    return Clock()


@pytest.fixture
def bitcoin(clock: Clock) -> Bitcoin:
    """110 blocks, whose rewards are the payer's."""
    made = Bitcoin(clock, max_mempool=5_000_000)
    for _ in range(110):
        made.mine(PAYER.script)
    return made


@pytest.fixture
def coins(bitcoin: Bitcoin) -> list[Owned]:
    """The rewards that can be spent."""
    return [owned(block.txs[0])[0] for block in bitcoin.chain.blocks[1:11]]
