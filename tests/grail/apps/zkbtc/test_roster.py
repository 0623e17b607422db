"""The draft of a roster spell: what it takes, what it pays, what it refuses."""

from __future__ import annotations

from dataclasses import replace

import pytest
from scenarios.enclave_world import ALICE, KEYS, RATE, ROSTER, World, ask, prove

from grail.apps.zkbtc.roster import draft_roster
from grail.crypto.schnorr import KeyPair
from grail.draft.draft import Purse
from grail.errors import InvalidInput
from grail.protocol.charms.index import CharmIndex
from grail.protocol.charms.roster_record import roster_state
from grail.protocol.requests import frames
from grail.protocol.requests.full_history import ancestors, parts
from grail.wallet.coins import Coin

NEWCOMER = KeyPair(b"\x08" * 32).public
NEXT = replace(ROSTER, epoch=1, keys=tuple(sorted([*(k.public for k in KEYS[1:]), NEWCOMER])))


@pytest.fixture
def world() -> World:
    return World.begun()


def purse(world: World, sats: int = 90_000) -> Purse:
    return Purse([world.give(ALICE, sats)], ALICE.script, RATE)


def nft(world: World) -> Coin:
    return world.coin(world.deploy, 0, {world.zkbtc.nft: roster_state(ROSTER)})


def test_R14_a_roster_spell_moves_nothing_but_says_who_decides(world: World) -> None:
    """The Grail NFT keeps its sats and its address, and the payer pays."""
    built = prove(draft_roster(world.context, world.app, nft(world), NEXT, purse(world)))
    assert built.check().named == NEXT
    out = built.tx.outputs[0]
    assert (out.sats, out.script) == (nft(world).sats, nft(world).output.script)
    assert built.fee >= RATE * built.vsize


@pytest.mark.parametrize("epoch", [0, 2])
def test_R13_only_the_next_epoch_follows(world: World, epoch: int) -> None:
    with pytest.raises(InvalidInput, match="expected 1"):
        draft_roster(world.context, world.app, nft(world), replace(NEXT, epoch=epoch), purse(world))


@pytest.mark.parametrize("first", ["payout", "roster"])
def test_G13_index_and_enclave_agree_on_what_stands_beside_a_roster_spell(
    world: World, first: str
) -> None:
    """In one block, before it or after it: correct for both, and no alarm."""
    tx, minted = world.served()
    world.confirm(tx)
    vault, held = world.coin(tx, 0), world.coin(tx, 1, {world.zkbtc.token: minted})
    payout = world.peg_out(vault, held, 100_000)
    spell = prove(draft_roster(world.context, world.app, nft(world), NEXT, purse(world)))
    both = {
        name: world.by_quorum(
            built.signed_by(ALICE), built.spent_outputs, built.check().quorum_inputs
        )
        for name, built in (("payout", payout), ("roster", spell))
    }
    world.confirm(both.pop(first), *both.values())
    world.chain.mine_many(world.network.k)
    bundle = world.app.bundle
    index = CharmIndex(world.network, world.zkbtc, {bundle.vk: bundle})
    older = {
        t.outpoint(i): out for t in world.transactions.values() for i, out in enumerate(t.outputs)
    }
    for height, block in enumerate(world.chain.blocks, world.chain.start):
        for judged in index.apply_block(height, block.header.hash, block.txs, older):
            assert judged.refusal is None
    assert index.record.rosters == (ROSTER, NEXT)
    assert index.unconfirmed([]).charms(payout.tx.outpoint(1)) == payout.check().charms[1]
    enclave = world.enclave()
    for part in parts(ancestors([payout.tx.txid], world.known), world.known, [bundle.serialize()]):
        _, alarm = ask(enclave, frames.HISTORY, part.fields()).unwrap()
        assert alarm is None
    verdict = enclave.trusted_state().verdicts.known(
        payout.tx.txid, enclave.trusted_state().headers.height_of
    )
    assert verdict is not None
    assert verdict.charms == payout.check().charms
