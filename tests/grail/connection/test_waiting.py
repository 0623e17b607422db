"""`net.wait()` on a chain whose blocks take ten minutes."""

from __future__ import annotations

from types import SimpleNamespace

import anyio
import pytest

from grail.bitcoin.network import REGTEST, SIGNET
from grail.connection import waiting
from grail.errors import Unavailable
from grail.payments.status import CONFIRMED, TxStatus
from grail.types import Txid

TXID = Txid(bytes(32))


def wait(monkeypatch, chain, blocks: int, seconds=None) -> int:
    """Wait for six confirmations, while each look takes ten minutes and finds one more block."""
    looks = [0]

    async def fate(txid):
        return TxStatus(txid, CONFIRMED, min(looks[0], blocks))

    async def sleep(_):
        looks[0] += 1

    clock = SimpleNamespace(current_time=lambda: 600 * looks[0], sleep=sleep)
    monkeypatch.setattr(waiting, "anyio", clock)
    session = SimpleNamespace(
        network=SimpleNamespace(chain=chain), fetch_tx_status=fate, mines=True
    )
    return anyio.run(
        lambda: waiting.wait_for_confirmations(session, TXID, 6, seconds, show_progress=False)
    )


def test_six_slow_blocks_are_awaited(monkeypatch) -> None:
    assert wait(monkeypatch, SIGNET, 6) == 6


@pytest.mark.parametrize(
    ("chain", "seconds", "depth", "hint"),
    [(SIGNET, None, 4, "20 minutes"), (SIGNET, 60, 1, "50 minutes"), (REGTEST, None, 1, "mine")],
)
def test_a_wait_that_ends_counts_the_blocks(monkeypatch, chain, seconds, depth, hint) -> None:
    with pytest.raises(Unavailable, match=f"{depth} of 6") as caught:
        wait(monkeypatch, chain, 4, seconds)
    assert hint in caught.value.hint
