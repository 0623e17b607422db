"""What lies below the anchors that an enclave took is shown to it in full, in small parts."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import AsyncIterator, Callable
from contextlib import AbstractAsyncContextManager, asynccontextmanager
from dataclasses import replace
from pathlib import Path
from typing import Any
from unittest.mock import AsyncMock

import pytest
from fakes.made_pool import TRADERS, MadePool
from scenarios.enclave_world import ALICE, World, vote
from scenarios.quorum import signed_by_quorum

from grail.bitcoin.tx import Tx, TxIn
from grail.errors import NodeError, Refused, TooLarge
from grail.protocol.requests import frames
from grail.protocol.requests.evidence import HistoryPart, SigningRequest, TxEvidence, assemble
from grail.protocol.requests.frames import Frame, Reply
from grail.protocol.requests.full_history import ancestors
from grail.types import OutPoint, Txid, TxOut
from grail_enclave.enclave import Enclave
from grail_host.chain import auditor
from grail_host.host import OperatorHost
from grail_host.runtime.peers import Peers
from grail_host.storage.app_store import AppStore
from grail_host.storage.file_store import FileStore
from grail_host.storage.journal import CommitJournal

SWAPS = 20


@pytest.fixture(scope="module")
def kept() -> MadePool:
    return MadePool.with_swaps(SWAPS)


@pytest.fixture
def made(kept: MadePool) -> MadePool:
    return kept.on(kept.world.chain.fork(kept.world.chain.height))


@pytest.fixture(autouse=True)
def at_once(monkeypatch: pytest.MonkeyPatch) -> None:
    """No wait before what failed is tried again."""
    monkeypatch.setattr(auditor, "POLL_SECONDS", 0.0)


class Restartable:
    """An enclave behind a socket that another one can take the place of."""

    def __init__(self, enclave: Enclave) -> None:
        self.enclave = enclave

    def answer(self, raw: bytes) -> bytes:
        return self.enclave.answer(raw)


class Shown:
    """The parts that went to the enclave and were taken, each as the txids that it judged."""

    def __init__(self, host: Any) -> None:
        self.parts: list[list[Txid]] = []
        self.bundles: list[int] = []
        self._ask = host.link.ask
        host.link.ask = self.ask  # type: ignore[method-assign]

    async def ask(self, frame: Frame) -> Reply:
        reply = await self._ask(frame)
        if frame.kind == frames.HISTORY and reply.refusal is None:
            items = HistoryPart.from_fields(frame.body).evidence
            self.parts.append([item.tx.txid for item in items if item.inclusion is not None])
        return reply

    def taken(self) -> list[Txid]:
        """What was judged since this was asked for last."""
        found, self.parts = self.parts, []
        return [txid for part in found for txid in part]


Hosted = Callable[..., AbstractAsyncContextManager[tuple[Any, Shown]]]


@pytest.fixture
def hosted(host_of: Any) -> Hosted:
    """A host of a world, and what its enclave is shown."""

    @asynccontextmanager
    async def start(world: World, **more: Any) -> AsyncIterator[tuple[Any, Shown]]:
        async with host_of(world, **more) as host:
            yield host, Shown(host)

    return start


def request_of(made: MadePool) -> SigningRequest:
    psbt = made.swap().psbt(made.world.transactions, *TRADERS)
    return assemble(psbt, made.bundles, made.known())


def history(made: MadePool, request: SigningRequest) -> list[Txid]:
    """All that has to be judged below the request's anchors."""
    anchors = [item.tx.txid for item in request.evidence if item.prevouts is not None]
    return ancestors(anchors, made.known())


async def asked(host: Any, request: SigningRequest) -> Reply:
    frame = frames.vote_frame(request.serialize())
    async with host.client() as client:
        answer = await client.post("/v1/vote", content=frame.raw)
    assert answer.status_code == 200, answer.content
    return Reply.parse(answer.content)


def test_G13_G14_anchors_are_checked_to_the_mints_once(made: MadePool, hosted: Hosted) -> None:
    request = request_of(made)

    async def main() -> None:
        async with hosted(made.world) as (host, shown):
            verdicts = host.enclave.trusted_state().verdicts
            assert (await asked(host, request)).refusal is None
            assert not shown.parts
            await host.auditor.audit_queued_anchors()
            assert max(map(len, shown.parts)) <= auditor.TXS_PER_PART
            assert sorted(shown.taken()) == sorted(history(made, request))
            for swap in made.swaps:
                found = verdicts.known(swap.txid, lambda _block: 1)
                assert found is not None
                assert found.whole
            await host.auditor.audit_queued_anchors()
            assert not shown.parts
            made.trade(1)
            assert (await asked(host, request_of(made))).refusal is None
            await host.auditor.audit_queued_anchors()
            assert shown.taken() == [made.swaps[-1].txid]
            assert not host.auditor._queue

    asyncio.run(main())


def test_G13_an_enclave_that_was_restarted_is_shown_all_again(
    made: MadePool, hosted: Hosted
) -> None:
    line = Restartable(made.world.enclave())

    async def main() -> None:
        async with hosted(made.world, enclave=line) as (host, shown):
            await host.auditor.queue_anchors(request_of(made).serialize())
            await host.auditor.audit_queued_anchors()
            shown.taken()
            made.trade(1)
            line.enclave = made.world.enclave()
            request = request_of(made)
            await host.auditor.queue_anchors(request.serialize())
            await host.auditor.audit_queued_anchors()
            assert sorted(shown.taken()) == sorted(history(made, request))

    asyncio.run(main())


async def audit_next_swap(host: Any, made: MadePool) -> int:
    """Mine a swap, and audit it. Returns the number of calls to the node."""
    made.trade(1)
    made.world.feed(host.enclave)
    return await audit(host, made.swaps[-1])


async def audit(host: Any, tx: Tx) -> int:
    """Audit a confirmed transaction. Returns the number of calls to the node."""
    host.node.calls.clear()
    host.auditor._queue[tx.txid] = auditor._QueuedAnchor()
    await host.auditor.audit_queued_anchors()
    assert not host.auditor._queue
    return len(host.node.calls)


def is_fully_checked(host: Any, tx: Tx) -> bool:
    trusted = host.enclave.trusted_state()
    verdict = trusted.verdicts.known(tx.txid, trusted.headers.height_of)
    return verdict is not None and verdict.whole


def test_G14_a_history_is_not_audited_again_after_thousands_of_other_transactions(
    made: MadePool, hosted: Hosted
) -> None:
    async def main() -> None:
        async with hosted(made.world) as (host, shown):
            host.auditor.cache_bundles(made.bundles)
            await audit(host, made.swaps[-1])
            shown.taken()
            for number in range(10_000):
                other_txid = Txid(number.to_bytes(32))
                host.auditor._audited.put(other_txid, other_txid)
            assert await audit_next_swap(host, made) < 10
            assert shown.taken() == [made.swaps[-1].txid]

    asyncio.run(main())


def test_G14_after_a_reorg_only_the_nearest_ancestors_are_audited_again(
    made: MadePool, hosted: Hosted, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(auditor, "MIN_RESENT", 4)

    async def main() -> None:
        async with hosted(made.world) as (host, shown):
            host.auditor.cache_bundles(made.bundles)
            await audit_next_swap(host, made)
            assert len(shown.taken()) > SWAPS
            moved = made.swaps[-1]
            made.world.chain = made.world.chain.fork(made.world.chain.height - 1)
            made.world.chain.mine_many(1)
            made.confirm(moved)
            made.world.feed(host.enclave)
            assert not is_fully_checked(host, moved)
            await audit_next_swap(host, made)
            assert len(shown.taken()) == 1 + 4
            assert is_fully_checked(host, moved)
            assert is_fully_checked(host, made.swaps[-1])

    asyncio.run(main())


def test_G13_an_audit_goes_back_as_far_as_the_enclave_has_lost_results(
    made: MadePool, hosted: Hosted, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(auditor, "MIN_RESENT", 1)

    async def main() -> None:
        async with hosted(made.world) as (host, _):
            host.auditor.cache_bundles(made.bundles)
            await audit(host, made.swaps[-2])
            host.enclave.trusted_state().verdicts.clear()
            await audit(host, made.swaps[-1])
            assert all(is_fully_checked(host, swap) for swap in made.swaps)

    asyncio.run(main())


def test_G13_a_restarted_host_audits_with_the_bundles_in_its_store(
    made: MadePool, hosted: Hosted, tmp_path: Path
) -> None:
    """Otherwise the audit fails, and each later call reads the whole history again."""
    AppStore(tmp_path / "apps").try_put_bundles(made.bundles)

    async def main() -> None:
        async with hosted(made.world) as (host, _):
            restarted = OperatorHost(
                host.auditor.node,
                host.link,
                made.world.configuration,
                Peers([]),
                "",
                finish_after=60,
                journal=CommitJournal(),
                files=FileStore(AppStore(tmp_path / "apps")),
            )
            host.auditor = restarted.service.auditor
            host.auditor.part_pause = 0
            await audit(host, made.swaps[-2])
            assert await audit(host, made.swaps[-1]) < 10
            assert all(is_fully_checked(host, swap) for swap in made.swaps)

    asyncio.run(main())


def betray(world: World) -> Tx:
    """A mint whose proof is false, though twelve members signed it; in a block."""
    mint = world.peg_in(*world.paid())
    assert mint.spell is not None
    built = mint.with_proofs([replace(mint.spell.proofs[0], proof=bytes(128))])
    tx = built.signed_by(ALICE)
    tx = signed_by_quorum(tx, built.spent_outputs, built.check_unproven().quorum_inputs)
    world.confirm(tx)
    return tx


def test_G13_a_contradiction_is_found_by_the_host_alone(
    hosted: Hosted, caplog: pytest.LogCaptureFixture
) -> None:
    """The enclave took the quorum's word and voted; one look of its host, and it stops."""
    world = World.begun()
    tx = betray(world)
    held = world.coin(tx, 1, {world.zkbtc.token: tx.outputs[0].sats})
    built = world.peg_out(world.coin(tx, 0), held, tx.outputs[0].sats - 100_000)
    request = world.request(built, ALICE)

    async def main() -> None:
        async with hosted(world) as (host, _):
            assert (await asked(host, request)).refusal is None
            await host.auditor.audit_queued_anchors()
            refusal = (await asked(host, request)).refusal
            assert refusal is not None
            assert (refusal.rule, refusal.got) == ("AnchorContradicted", str(tx.txid))
            again = replace(request, bundles=())
            await host.auditor.queue_anchors(again.serialize())
            await host.auditor.audit_queued_anchors()

    asyncio.run(main())
    said = [r.getMessage() for r in caplog.records if r.levelno == logging.ERROR]
    assert len(said) == 1
    assert str(tx.txid) in said[0]


def test_S12_what_a_reorg_took_off_the_chain_is_checked_when_it_is_back(
    made: MadePool, hosted: Hosted
) -> None:
    whole = made.world.chain
    request, tip = request_of(made), made.swaps[-1]
    lost = whole.find(tip.txid)
    order = history(made, request)

    async def main() -> None:
        async with hosted(made.world) as (host, shown):
            await host.auditor.queue_anchors(request.serialize())
            made.world.chain = whole.fork(whole.blocks.index(lost) - 1)
            host.node.mempool.update((str(t.txid), t.serialize().hex()) for t in lost.txs[1:])
            made.world.chain.mine_many(2)
            await host.auditor.audit_queued_anchors()
            assert tip.txid in host.auditor._queue
            calls = len(host.node.calls)
            await host.auditor.audit_queued_anchors()
            assert "getrawtransaction" not in host.node.calls[calls:]  # the tip is the same
            made.world.chain.mine(*lost.txs[1:])
            with pytest.raises(Refused, match="NotConfirmed"):
                await (
                    host.auditor.audit_queued_anchors()
                )  # the enclave has not seen the other branch
            made.world.feed(host.enclave)
            await host.auditor.audit_queued_anchors()
            assert set(order) <= set(shown.taken())
            assert not host.auditor._queue

    asyncio.run(main())


def warnings(caplog: pytest.LogCaptureFixture) -> list[str]:
    return [r.getMessage() for r in caplog.records if r.levelno == logging.WARNING]


def test_G14_a_missing_bundle_hinders_nobody_else_and_is_given_up(
    made: MadePool, hosted: Hosted, caplog: pytest.LogCaptureFixture
) -> None:
    """The pool's bundle was in no request; the trader's own anchors are checked all the same."""
    request = request_of(made)
    pool = made.apps[made.pool.vk].bundle.serialize()
    less = replace(request, bundles=tuple(raw for raw in request.bundles if raw != pool))

    async def main() -> None:
        async with hosted(made.world) as (host, shown):
            assert len(host.auditor._queue) == 0
            await host.auditor.queue_anchors(less.serialize())
            for _ in range(auditor.MAX_ATTEMPTS):
                assert made.swaps[-1].txid in host.auditor._queue
                with pytest.raises(Refused, match="HistoryInvalid"):
                    await host.auditor.audit_queued_anchors()
            assert shown.taken()  # what came before the pool
            assert not host.auditor._queue
            await host.auditor.audit_queued_anchors()
            assert vote(host.enclave, request).refusal is None
            await host.auditor.queue_anchors(request.serialize())  # now somebody brings it
            await host.auditor.audit_queued_anchors()
            assert made.swaps[-1].txid in shown.taken()

    asyncio.run(main())
    said = warnings(caplog)
    assert len(said) == len(set(said)) > 0


def test_a_node_without_an_index_is_no_reason_to_ask_for_ever(
    made: MadePool, hosted: Hosted, monkeypatch: pytest.MonkeyPatch
) -> None:
    def unknown(*_asked: Any) -> Any:
        raise KeyError("use -txindex")

    async def main() -> None:
        async with hosted(made.world) as (host, _):
            await host.auditor.queue_anchors(request_of(made).serialize())
            monkeypatch.setattr(host.node, "_getrawtransaction", unknown)
            said = set()
            for _ in range(auditor.MAX_ATTEMPTS):
                with pytest.raises(NodeError) as caught:
                    await host.auditor.audit_queued_anchors()
                said.add(str(caught.value))
            assert len(said) == 1  # so the log says it once
            assert not host.auditor._queue
            await host.auditor.audit_queued_anchors()

    asyncio.run(main())


def test_G14_a_walk_has_an_end_and_the_queue_a_size(
    made: MadePool,
    hosted: Hosted,
    monkeypatch: pytest.MonkeyPatch,
    caplog: pytest.LogCaptureFixture,
) -> None:
    monkeypatch.setattr(auditor, "MAX_HISTORY_TXS", 10)
    monkeypatch.setattr(auditor, "MAX_QUEUED", 1)
    monkeypatch.setattr(auditor, "MAX_KEPT_BUNDLES", 2)

    async def main() -> None:
        async with hosted(made.world) as (host, shown):
            await host.auditor.queue_anchors(b"no request")
            await host.auditor.queue_anchors(request_of(made).serialize())
            assert (len(host.auditor._queue), len(host.auditor._bundles)) == (1, 2)
            host.auditor._queue.clear()
            host.auditor._queue[made.swaps[-1].txid] = auditor._QueuedAnchor()
            with pytest.raises(Exception, match="more than 10 transactions"):
                await host.auditor.audit_queued_anchors()
            assert not shown.parts
            assert not host.auditor._queue

    asyncio.run(main())
    assert len(warnings(caplog)) == 1


def alarm_after(hosted: Hosted, world: World, request: SigningRequest) -> Txid | None:
    """The enclave's alarm, after it has voted for a request and its host has audited it."""

    async def main() -> Txid | None:
        async with hosted(world) as (host, _):
            assert (await asked(host, request)).refusal is None
            await host.auditor.audit_queued_anchors()
            return host.auditor._alarm

    return asyncio.run(main())


def test_G13_made_up_anchors_do_not_push_a_real_one_out_of_the_queue(
    hosted: Hosted, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(auditor, "MAX_QUEUED", 4)
    world = World.begun()
    tx = betray(world)
    held = world.coin(tx, 1, {world.zkbtc.token: tx.outputs[0].sats})
    request = world.request(world.peg_out(world.coin(tx, 0), held, 100_000), ALICE)
    junk = [replace(tx, inputs=(TxIn(OutPoint(Txid(bytes(32)), at)),)) for at in range(5)]
    evidence = (*request.evidence, *(TxEvidence.of(each, None, ()) for each in junk))
    assert alarm_after(hosted, world, replace(request, evidence=evidence)) == tx.txid


def test_G13_an_anchor_is_audited_even_if_only_an_output_past_its_spell_is_spent(
    hosted: Hosted,
) -> None:
    world = World.begun()
    good, minted = world.served()
    world.confirm(good)
    mint = world.peg_in(*world.paid())
    vault, held = mint.tx.outputs[:2]
    built = mint.with_proofs([replace(mint.spell.proofs[0], proof=bytes(128))])
    false = replace(built.spell, outs=({world.zkbtc.token: 10**12},))
    tx = replace(built.signed_by(ALICE), outputs=(held, TxOut(0, false.op_return()), vault))
    tx = signed_by_quorum(tx, built.spent_outputs, built.check_unproven().quorum_inputs)
    world.confirm(tx)
    honest = world.coin(good, 1, {world.zkbtc.token: minted})
    request = world.request(world.peg_out(world.coin(tx, 2), honest, 100_000), ALICE)
    assert alarm_after(hosted, world, request) == tx.txid


def test_G13_an_anchor_is_audited_even_if_the_request_does_not_call_it_one(hosted: Hosted) -> None:
    """The enclave knows the anchor from an earlier frame, so the request needs no prevouts."""
    world = World.begun()
    tx = betray(world)
    held = world.coin(tx, 1, {world.zkbtc.token: tx.outputs[0].sats})
    request = world.request(world.peg_out(world.coin(tx, 0), held, 100_000), ALICE)
    part = HistoryPart((), tuple(item for item in request.evidence if item.tx.txid == tx.txid))
    unnamed = tuple(replace(item, prevouts=None) for item in request.evidence)

    async def main() -> None:
        async with hosted(world) as (host, _):
            (await host.link.ask(Frame(frames.ANCESTORS, part.fields()))).unwrap()
            assert (await asked(host, replace(request, evidence=unnamed))).refusal is None
            await host.auditor.audit_queued_anchors()
            assert host.auditor._alarm == tx.txid

    asyncio.run(main())


def test_G13_ancestors_of_an_anchor_take_no_places_in_the_queue(
    made: MadePool, hosted: Hosted
) -> None:
    """Nobody checks whether they are anchors too, and the anchor's own audit covers them."""
    request = request_of(made)
    known = {item.tx.txid for item in request.evidence}
    older = [tx for tx in made.swaps if tx.txid not in known]
    marked = replace(
        request, evidence=(*request.evidence, *(TxEvidence.of(tx, None, ()) for tx in older))
    )

    async def main() -> None:
        async with hosted(made.world) as (host, _):
            await host.auditor.queue_anchors(marked.serialize())
            assert made.swaps[-1].txid in host.auditor._queue
            assert older
            assert host.auditor._queue.keys() <= known

    asyncio.run(main())


@pytest.mark.parametrize("rule", ["NotConfirmed", "HistoryMissing"])
def test_G14_a_long_history_of_change_does_not_end_an_audit_that_may_still_pass(
    made: MadePool, hosted: Hosted, monkeypatch: pytest.MonkeyPatch, rule: str
) -> None:
    async def main() -> None:
        async with hosted(made.world) as (host, _):
            back = host.auditor._collect_history

            async def limited(tip: Txid, max_resent: int, *, follow_change: bool = False) -> Any:
                if follow_change:
                    raise TooLarge("its history is too long")
                return await back(tip, max_resent)

            monkeypatch.setattr(host.auditor, "_collect_history", limited)
            monkeypatch.setattr(
                host.auditor, "_send_history_part", AsyncMock(side_effect=Refused(rule, "now"))
            )
            await host.auditor.queue_anchors(request_of(made).serialize())
            with pytest.raises(Refused, match=rule):
                await host.auditor.audit_queued_anchors()
            assert made.swaps[-1].txid in host.auditor._queue

    asyncio.run(main())
