"""A host checks each request with its own node, in every step that can lock a coin."""

from __future__ import annotations

import asyncio
from dataclasses import dataclass, replace

import httpx
import pytest
from scenarios.enclave_world import (
    ALICE,
    RATE,
    World,
    double_spend,
    open_round,
    promise,
    prove,
    two_coins,
)
from scenarios.host_world import PORT, TOKEN, FakeNode, Running

from grail.apps.zkbtc.peg_out import draft_peg_out
from grail.bitcoin.psbt import Psbt
from grail.bitcoin.script import p2wpkh
from grail.bitcoin.tx import Tx, TxIn
from grail.draft.draft import Purse
from grail.errors import Refused
from grail.protocol.requests import frames
from grail.protocol.requests.evidence import SigningRequest
from grail.protocol.requests.frames import Frame, Reply
from grail.protocol.requests.key_frames import commit_frame
from grail.protocol.rounds.certificates import family_of
from grail.protocol.rounds.messages import Open, Promised, Vote
from grail.quorum.transport import Host, HttpTransport
from grail.wallet.coins import Coin
from grail_host.chain import prechecks
from grail_host.chain.prechecks import Prechecks

STEPS = [frames.VOTE, frames.OPEN, frames.PROMISE, frames.BALLOT, frames.COMMIT]


@dataclass
class PegOut:
    """A peg-out of confirmed coins, and for each step a frame that operator 0 accepts."""

    world: World
    tx: Tx
    vault: Coin
    own: Coin
    request: SigningRequest
    steps: dict[str, Frame]


@pytest.fixture(scope="module")
def peg_out() -> PegOut:
    world = World.begun(4, 3)
    built, vault, _, own = two_coins(world)
    request, others = world.request(built, ALICE), world.enclaves()[1:]
    raw, opened = request.serialize(), open_round(others[0], 1, request)
    promises = [Promised.from_fields(promise(each, opened, request).unwrap()) for each in others]
    steps = [
        frames.vote_frame(raw),
        frames.open_frame(4, raw),
        frames.promise_frame(Open.parse(opened.unwrap()), raw),
        frames.ballot_frame([each.promise for each in promises], [], raw),
        commit_frame([Vote.parse(each.unwrap()) for each in world.voted(request)], raw),
    ]
    return PegOut(world, built.tx, vault, own, request, {frame.kind: frame for frame in steps})


async def over_http(running: Running, frame: Frame) -> Reply:
    """Ask the host as a wallet does."""
    host = Host(f"http://127.0.0.1:{PORT}", TOKEN)
    async with HttpTransport([host], transport=httpx.ASGITransport(running.app)) as transport:
        return await transport.ask(0, frame)


async def refusal(running: Running, frame: Frame) -> Refused:
    """The host's refusal of a frame, which must leave the enclave as it was."""
    before = running.enclave.state_hash()
    with pytest.raises(Refused) as caught:
        await over_http(running, frame)
    assert running.enclave.state_hash() == before
    return caught.value


@pytest.mark.parametrize("step", STEPS)
def test_S26_a_fee_that_the_node_refuses_is_refused_in_every_step(host_of, peg_out, step):
    async def main() -> None:
        async with host_of(peg_out.world) as running:
            running.node.least = "0.01000000"
            assert (await refusal(running, peg_out.steps[step])).rule == "FeeTooLow"
            running.node.least = "0.00001000"
            assert (await over_http(running, peg_out.steps[step])).refusal is None

    asyncio.run(main())


@pytest.mark.parametrize("step", STEPS)
def test_S23_a_rival_in_the_mempool_is_named_in_every_step(host_of, peg_out, step):
    rival, frame = double_spend(peg_out.vault), peg_out.steps[step]

    async def main() -> None:
        async with host_of(peg_out.world) as running:
            running.node.accept(rival)
            with pytest.raises(Refused) as direct:
                await running.service.relay(Frame.parse(frame.raw))
            for said in (direct.value, await refusal(running, frame)):
                assert (said.rule, said.got) == ("OutpointTaken", str(rival.txid))
            running.node.mempool.clear()
            assert (await over_http(running, frame)).refusal is None

    asyncio.run(main())


@pytest.mark.parametrize("step", STEPS)
def test_S23_a_spent_input_is_refused_in_every_step(host_of, peg_out, step):
    async def main() -> None:
        async with host_of(peg_out.world) as running:
            for coin in (peg_out.vault, peg_out.own):
                running.node.spent = {coin.outpoint}
                assert (await refusal(running, peg_out.steps[step])).rule == "InputSpent"
            running.node.spent.clear()
            running.node.accept(double_spend(peg_out.own))
            assert (await refusal(running, peg_out.steps[step])).rule == "InputSpent"

    asyncio.run(main())


def with_other_fee(world: World, tx: Tx) -> Tx:
    """The version of a transaction whose change is smaller."""
    for index, out in enumerate(tx.outputs):
        less = replace(out, sats=max(out.sats - 100, 0))
        other = replace(tx, outputs=(*tx.outputs[:index], less, *tx.outputs[index + 1 :]))
        if other != tx and family_of(world.network.id, other) == family_of(world.network.id, tx):
            return other
    raise AssertionError("the transaction has no change")


@pytest.mark.parametrize("step", STEPS)
def test_G9_a_version_with_another_fee_is_no_rival(host_of, peg_out, step):
    async def main() -> None:
        async with host_of(peg_out.world) as running:
            running.node.accept(with_other_fee(peg_out.world, peg_out.tx))
            assert (await over_http(running, peg_out.steps[step])).refusal is None

    asyncio.run(main())


def edited(peg_out: PegOut, step: str, psbt: Psbt) -> Frame:
    """The frame of a step, with another PSBT in its request."""
    old, frame = peg_out.request.serialize(), Frame.parse(peg_out.steps[step].raw)
    new = replace(peg_out.request, psbt=psbt.serialize()).serialize()
    if step == frames.VOTE:
        return frames.vote_frame(new)
    return Frame(step, [new if part == old else part for part in frame.body])


@pytest.mark.parametrize("step", STEPS)
def test_S26_an_empty_witness_locks_nothing(host_of, peg_out, step):
    """The host reads it as no witness, and so still looks for a rival of that input."""
    index = [txin.outpoint for txin in peg_out.tx.inputs].index(peg_out.vault.outpoint)
    psbt = peg_out.request.read_psbt().with_input(index, final_script_witness=())
    bare = psbt.with_input(index, tap_internal_key=None, tap_merkle_root=None)

    async def main() -> None:
        async with host_of(peg_out.world) as running:
            assert (await refusal(running, edited(peg_out, step, bare))).rule == "LeafMissing"
            before = running.enclave.state_hash()
            assert (await over_http(running, edited(peg_out, step, psbt))).refusal is not None
            assert running.enclave.state_hash() == before
            running.node.accept(double_spend(peg_out.vault))
            assert (await refusal(running, edited(peg_out, step, psbt))).rule == "OutpointTaken"

    asyncio.run(main())


@pytest.mark.parametrize("step", STEPS)
def test_S26_an_uncompressed_key_is_refused_in_every_step(host_of, peg_out, step):
    """The host refuses it by itself, because an enclave of release 0.3 does not."""
    coin = peg_out.world.give(p2wpkh(bytes(20)), 50_000, mined=False)
    old = peg_out.request.read_psbt()
    added = replace(
        Psbt.of(double_spend(coin).with_witness(0, ())).inputs[0],
        non_witness_utxo=peg_out.world.transactions[coin.outpoint.txid],
        final_script_witness=(bytes(71), b"\x04" + bytes(64)),
    )
    tx = replace(old.tx, inputs=(*old.tx.inputs, TxIn(coin.outpoint)))
    frame = edited(peg_out, step, replace(old, tx=tx, inputs=(*old.inputs, added)))

    async def main() -> None:
        async with host_of(peg_out.world) as running:
            said = await refusal(running, frame)
            assert (said.rule, said.got) == ("WitnessInvalid", "a key of 65 bytes")

    asyncio.run(main())


class Orphan:
    """Peg-outs of a vault coin that an unconfirmed transaction creates, which the node lacks."""

    def __init__(self) -> None:
        self.world = world = World.begun(4, 3)
        built, self.vault, _, self.own = two_coins(world)
        self.parent = built.tx
        peg_in, minted = world.served(700_000)
        world.confirm(peg_in)
        self.held = world.coin(peg_in, 1, {world.zkbtc.token: minted})
        self.made = world.coin(self.parent, 0)
        self.node = FakeNode(world, spent={self.made.outpoint})

    def verdict(self, folder, burn: int, *vault: Coin) -> str:
        """The rule by which the host refuses a peg-out of these coins, or "passes"."""
        world, purse = self.world, Purse([self.held], ALICE.script, RATE)
        built = draft_peg_out(
            world.context, world.app, vault, purse, burn=burn, pay_to=ALICE.script
        )
        assert {coin.outpoint for coin in vault} <= {txin.outpoint for txin in built.tx.inputs}
        request = world.request(prove(built), ALICE).serialize()

        async def main() -> str:
            node = self.node.client(folder)
            try:
                await Prechecks(node).check(request)
            except Refused as exc:
                return exc.rule
            finally:
                await node.aclose()
            return "passes"

        return asyncio.run(main())


def test_S23_the_child_of_a_missing_parent_passes_so_that_it_can_raise_the_fee(tmp_path):
    scene = Orphan()
    assert scene.verdict(tmp_path, 60_000, scene.made) == "passes"
    scene.node.accept(double_spend(scene.vault))  # other nodes may have the parent instead
    assert scene.verdict(tmp_path, 60_000, scene.made) == "passes"


def test_S23_the_child_of_a_missing_parent_locks_no_coin_that_the_node_has(tmp_path):
    scene = Orphan()
    small, _ = scene.world.served(300_000)
    scene.world.confirm(small)
    vault = scene.made, scene.world.coin(small, 0)
    assert scene.verdict(tmp_path, 600_000, *vault) == "InputSpent"
    scene.node.spent.clear()
    scene.node.accept(scene.parent)
    assert scene.verdict(tmp_path, 600_000, *vault) == "passes"


def test_S23_the_child_of_a_replaced_parent_is_refused(tmp_path):
    scene = Orphan()
    scene.node.accept(with_other_fee(scene.world, scene.parent))
    assert scene.verdict(tmp_path, 60_000, scene.made) == "InputSpent"


def test_S23_the_child_of_a_parent_that_conflicts_with_a_block_is_refused(tmp_path):
    scene = Orphan()
    scene.world.confirm(double_spend(scene.own))
    assert scene.verdict(tmp_path, 60_000, scene.made) == "InputSpent"


def test_S33_few_inputs_of_missing_parents_are_looked_up(tmp_path, monkeypatch):
    scene = Orphan()
    monkeypatch.setattr(prechecks, "MAX_TRACED", len(scene.parent.inputs) - 1)
    assert scene.verdict(tmp_path, 60_000, scene.made) == "InputSpent"
