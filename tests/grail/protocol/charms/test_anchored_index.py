"""An index that takes a quorum's word ends where a full one does, and takes no other word."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace

import pytest
from fakes.made_pool import MadePool
from scenarios.enclave_world import ALICE, ROSTER, World, zkbtc_app

from grail.bitcoin.taproot import tweak
from grail.bitcoin.tx import Tx, sighash
from grail.crypto.schnorr import KeyPair
from grail.draft.assembled import Act, Assembled
from grail.draft.draft import Draft, Payment
from grail.protocol.charms.app import Contract
from grail.protocol.charms.bundle import Bundle
from grail.protocol.charms.history import Coin, HistoryKind, Validated, Validator
from grail.protocol.charms.index import CharmIndex
from grail.protocol.charms.roster_record import roster_state
from grail.zk import groth16

STRANGERS = [KeyPair(bytes([9, i]) * 16) for i in range(1, 17)]


@pytest.fixture(scope="module")
def made() -> MadePool:
    return MadePool.with_swaps(20)


def indexed(
    made: MadePool, history: HistoryKind, bundles: Mapping[bytes, Bundle] | None = None
) -> CharmIndex:
    known = made.context.bundles if bundles is None else bundles
    index = CharmIndex(made.world.network, made.world.zkbtc, known, history=history)
    for number, block in enumerate(made.world.chain.blocks):
        index.apply_block(number, block.header.hash, block.txs)
    return index


def test_both_kinds_end_in_one_state(made: MadePool, monkeypatch: pytest.MonkeyPatch) -> None:
    """The same charms and record; anchored, only what no quorum signed has its proof checked."""
    checked: list[bytes] = []
    known = groth16.verify

    def seen(vk: bytes, publics: Sequence[int], proof: bytes) -> None:
        checked.append(proof)
        known(vk, publics, proof)

    monkeypatch.setattr(groth16, "verify", seen)
    full = indexed(made, "full")
    assert len(checked) == 20 + 4  # deploy, mint, issue, the pool's creation
    checked.clear()
    anchored = indexed(made, "anchored")
    assert len(checked) == 3
    assert anchored.state_hash() == full.state_hash()
    for index in (full, anchored):
        for _ in range(2):
            index.undo_block()
    assert anchored.state_hash() == full.state_hash()


def test_anchored_needs_nothing_below(made: MadePool) -> None:
    """Without the pool's bundle a full index knows nothing of it; an anchored one knows its tip."""
    without = {vk: bundle for vk, bundle in made.context.bundles.items() if vk != made.pool.vk}
    port = made.port()
    full, anchored = (indexed(made, kind, without) for kind in ("full", "anchored"))
    full, anchored = (index.unconfirmed([]) for index in (full, anchored))
    assert full.coin(port.coin.outpoint).charms is None
    assert anchored.charms(port.coin.outpoint) == port.coin.charms
    other = made.swaps[-1].outpoint(1)
    assert anchored.coin(other) == indexed(made, "full").unconfirmed([]).coin(other)


# ---- what is no anchor: a mint whose proof is false, signed in one way or another


@pytest.fixture(scope="module")
def world() -> World:
    return World.begun()


@pytest.fixture(scope="module")
def false(world: World) -> Assembled:
    mint = world.peg_in(*world.paid())
    assert mint.spell is not None
    return mint.with_proofs([replace(mint.spell.proofs[0], proof=bytes(128))])


def signed(world: World, built: Assembled) -> Tx:
    spends = built.check_unproven().quorum_inputs
    return world.by_quorum(built.signed_by(ALICE), built.spent_outputs, spends)


def judged(world: World, built: Assembled, tx: Tx, *, height: int = 0, sats: int = 0) -> Validated:
    coins = [Coin(p.sats + sats, p.script, p.charms, None) for p in built.prevouts]
    bundles = {zkbtc_app().vk: zkbtc_app().bundle}
    judge = Validator(world.network, history="anchored")
    return judge.judge(tx, coins, bundles, world.context.record, height or world.context.height)


def burned(found: Validated) -> bool:
    assert found.refusal is not None
    assert found.refusal.rule == "ProofInvalid"
    return not any(found.charms) and not found.signed


def test_a_quorums_word_is_taken(world: World, false: Assembled) -> None:
    """That is what "anchored" trusts: a signature of the group key, whenever it confirms."""
    for height in (1, world.context.height, 10**6):
        found = judged(world, false, signed(world, false), height=height)
        assert found.signed
        assert found.refusal is None
        assert found.charms[1] == {world.zkbtc.token: false.tx.outputs[0].sats}
    full = Validator(world.network).judge(
        signed(world, false),
        [Coin(p.sats, p.script, p.charms, None) for p in false.prevouts],
        {zkbtc_app().vk: zkbtc_app().bundle},
        world.context.record,
        world.context.height,
    )
    assert burned(full)


def test_G11_a_broken_group_signature_is_no_anchor(world: World, false: Assembled) -> None:
    tx = signed(world, false)
    (signature,) = tx.inputs[0].witness
    flipped = signature[:-1] + bytes([signature[-1] ^ 1])
    for witness in (
        (),
        (flipped,),
        (bytes(64),),
        (signature[:63],),
        (signature + b"\1",),  # another sighash: it need not cover all of the transaction
        (signature, b"\x50"),
    ):
        assert burned(judged(world, false, tx.with_witness(0, witness)))


def test_a_signature_over_other_amounts_is_no_anchor(world: World, false: Assembled) -> None:
    """The prevouts come from the index; a signature covers them."""
    found = judged(world, false, signed(world, false), sats=1)
    assert not found.signed
    assert found.refusal is not None


def test_a_signature_of_another_transaction_is_no_anchor(world: World, false: Assembled) -> None:
    tx = signed(world, false)
    assert burned(judged(world, false, replace(tx, locktime=tx.locktime + 1)))


def test_the_word_of_another_key_is_no_anchor(world: World, false: Assembled) -> None:
    """Anybody's signature, tweaked as the group's would be, on the escrow's input."""
    root = false.check_unproven().quorum_inputs[0].output.merkle_root
    digest = sighash(false.tx, false.spent_outputs, 0)
    for key in (KeyPair(bytes([11]) * 32), *world.keys[:2]):
        mine = key.tweaked(tweak(key.public, root)).sign(digest)
        assert burned(judged(world, false, false.tx.with_witness(0, (mine,))))


def test_a_users_signature_beside_it_is_no_anchor(world: World) -> None:
    """A user spends by the key path as the group does: the address tells them apart."""
    units = replace(world.give(ALICE, 1_000), charms={world.zkbtc.token: 1_000_000})
    draft = Draft(world.context)
    draft.spend(units, world.give(ALICE, 50_000))
    draft.pay(ALICE.script, 1_000, {world.zkbtc.token: 1_000_000})
    draft.change = Payment(ALICE.script, 40_000)
    built = draft.assemble()
    plain = [Coin(p.sats, p.script, {}, None) for p in built.prevouts]  # as the index knows them
    judge = Validator(world.network, history="anchored")
    found = judge.judge(built.signed_by(ALICE), plain, {}, world.context.record, 100)
    assert not found.signed
    assert not any(found.charms)


def test_the_roster_is_never_taken_on_its_own_word(world: World) -> None:
    """The operators signed a next roster with a false proof: the record does not change."""
    mine = replace(ROSTER, epoch=1, keys=tuple(sorted(k.public for k in STRANGERS)))
    nft = world.coin(world.deploy, 0, {world.zkbtc.nft: roster_state(ROSTER)})
    draft = Draft(world.context)
    draft.spend_guarded(world.zkbtc, nft)
    draft.spend(world.give(ALICE, 90_000))
    draft.pay_guard(world.zkbtc, nft.sats, {world.zkbtc.nft: roster_state(mine)})
    draft.change = Payment(ALICE.script, 85_000)
    draft.act(Act(Contract.parse(world.configuration.zkbtc), zkbtc_app(), "roster"))
    built = draft.assemble()
    found = judged(world, built, signed(world, built))
    assert burned(found)
    assert found.record == world.context.record
