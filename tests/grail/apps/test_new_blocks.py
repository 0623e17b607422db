"""What a wallet does when blocks come while its call of an app is on the way to the operators."""

from __future__ import annotations

import anyio
import pytest

import grail
from grail import U64, Call, PooledApp, action
from grail.payments import steps
from grail.payments.records import Outgoing
from grail.payments.session import Session


class Diary(PooledApp):
    """Keeps the height of its last use."""

    written: U64 = 0

    @action
    def write(self, tx: Call) -> None:
        """Write the height down."""
        self.written = tx.height


def test_a_call_that_shows_an_old_height_by_now_is_built_again(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    with grail.local(proofs=False) as net:
        alice = net.wallet("alice")
        diary = alice.deploy(Diary)
        net.mine()
        store, tried = steps.store_pending, []

        async def late(session: Session, job: Outgoing) -> None:
            tried.append(job.psbt.tx.locktime)
            if len(tried) < 3:
                await anyio.to_thread.run_sync(net.mine, 2)
            await store(session, job)

        monkeypatch.setattr(steps, "store_pending", late)
        alice.use(diary.write)
        net.mine()
        first = tried[0]
        assert tried == [first, first + 2, first + 4]
        assert diary.state.written == first + 4
        assert not alice.retry()
