"""No wallet can hold a malformed bundle, so enclaves sign nothing that needs one to be judged."""

from __future__ import annotations

from dataclasses import replace

import pytest
from scenarios.enclave_world import ALICE, World, ask, prove, rule, vote, zkbtc_app

from grail.bitcoin.tx import Tx, TxIn
from grail.draft.assembled import Act, Assembled
from grail.draft.draft import CARRIER, Draft, Payment
from grail.protocol.charms.app import Contract, identity_of
from grail.protocol.charms.bundle import vk_of
from grail.protocol.charms.index import CharmIndex
from grail.protocol.charms.spell import Spell
from grail.protocol.requests import frames
from grail.protocol.requests.evidence import SigningRequest, assemble
from grail.protocol.requests.full_history import ancestors, parts
from grail.types import TxOut

GARBAGE = b"no bundle"


def bundles():
    return [zkbtc_app().bundle.serialize(), GARBAGE]


def passed_on(world, outpoint, charms):
    outputs = TxOut(90_000, ALICE.script), TxOut(0, Spell.build([charms]).op_return())
    world.confirm(tx := Tx(2, (TxIn(outpoint),), (*outputs, TxOut(90_000, ALICE.script)), 0))
    return tx


def with_coin(steps=0, vout=0) -> tuple[World, Assembled, Tx]:
    """A peg-out that also spends a coin out of the deploy of an app whose bundle is garbage."""
    world = World.begun()
    mint, minted = world.served()
    world.confirm(mint)
    first = world.give(ALICE, 200_000).outpoint
    tx = passed_on(world, first, {Contract(identity_of(first), vk_of(GARBAGE)).nft: [0]})
    for _ in range(steps):
        tx = passed_on(world, tx.outpoint(0), {})
    draft = Draft(world.context)
    draft.spend_guarded(world.zkbtc, world.coin(mint, 0))
    draft.spend(world.coin(mint, 1, {world.zkbtc.token: minted}), world.coin(tx, vout))
    draft.pay_guard(world.zkbtc, minted - 100_000)
    draft.keep_rest(ALICE.script, CARRIER, {world.zkbtc.token: -100_000})
    draft.change = Payment(ALICE.script, 180_000)
    draft.act(Act(world.zkbtc, zkbtc_app(), "settle"))
    return world, prove(draft.assemble()), tx


def request_of(world, built) -> SigningRequest:
    return assemble(world.psbt(built, ALICE), bundles(), world.known)


def show(enclave, kind, world, tx):
    known = world.known
    [part] = parts(ancestors([tx.txid], known), known, bundles())
    return ask(enclave, kind, part.fields()).unwrap()


def confirmed(world, built):
    """The transaction in a block, as the enclaves of 0.5.0 would have signed it."""
    tx = world.by_quorum(built.signed_by(ALICE), built.spent_outputs, built.check().quorum_inputs)
    world.confirm(tx)
    return tx


def test_G13_such_a_transaction_would_leave_the_guarded_coin_unknown_to_wallets():
    world, built, _ = with_coin()
    tx = confirmed(world, built)
    index = CharmIndex(world.network, world.zkbtc, world.context.bundles)
    for height, block in enumerate(world.chain.blocks, world.chain.start):
        verdicts = index.apply_block(height, block.header.hash, block.txs)
    assert [(each.tx.txid, each.charms[0]) for each in verdicts] == [(tx.txid, None)]


@pytest.mark.parametrize("steps", [0, 2])
@pytest.mark.parametrize("shown", [None, frames.ANCESTORS, frames.HISTORY])
def test_G13_no_vote_for_a_coin_that_only_a_malformed_bundle_shows_to_be_plain(steps, shown):
    world, built, parent = with_coin(steps)
    enclave, request = world.enclave(), request_of(world, built)
    if shown:
        show(enclave, shown, world, parent)
        request = replace(request, bundles=(zkbtc_app().bundle.serialize(),))
    reply = vote(enclave, request)
    assert (rule(reply), reply.refusal and reply.refusal.got) == (
        "HistoryInvalid",
        str(parent.txid),
    )


def test_G13_the_change_of_such_a_transaction_can_be_spent():
    world, built, _ = with_coin(vout=2)
    assert vote(world.enclave(), request_of(world, built)).refusal is None


def test_G13_what_a_quorum_has_signed_stays_correct_and_can_be_spent():
    world, built, _ = with_coin()
    tx = confirmed(world, built)
    enclave, held = world.enclave(), world.coin(tx, 1, built.check().charms[1])
    assert show(enclave, frames.HISTORY, world, tx) == [3, None]
    request = world.request(world.peg_out(world.coin(tx, 0), held, 100_000), ALICE)
    assert vote(enclave, request).refusal is None


def test_G13_an_anchor_that_spends_only_an_escrow_is_not_frozen_by_an_earlier_full_check():
    world = World.begun()
    mint, minted = world.served()
    world.confirm(mint)
    enclave, held = world.enclave(), world.coin(mint, 1, {world.zkbtc.token: minted})
    show(enclave, frames.HISTORY, world, mint)
    verdicts = enclave.trusted_state().verdicts
    block, verdict = verdicts.get(mint.txid)
    verdicts.keep(mint.txid, block, replace(verdict, malformed=True), 1)
    request = world.request(world.peg_out(world.coin(mint, 0), held, 100_000), ALICE)
    assert vote(enclave, request).refusal is None
