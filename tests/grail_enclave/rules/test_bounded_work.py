"""What a request may cost, counted in hashes and signature checks, not in seconds."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from dataclasses import replace
from types import ModuleType

import pytest
from scenarios.enclave_world import ALICE, World, ask, rule, vote

from grail import native
from grail.bitcoin import spv
from grail.bitcoin.psbt import Psbt
from grail.bitcoin.script import op_return
from grail.bitcoin.tx import Tx, TxIn
from grail.crypto import schnorr
from grail.errors import TooLarge
from grail.protocol.charms import anchor, spell
from grail.protocol.requests import frames, signing_job
from grail.protocol.requests.evidence import (
    MAX_TRANSACTION,
    HistoryPart,
    SigningRequest,
    TxEvidence,
)
from grail.protocol.requests.signing_job import SigningJob
from grail.protocol.rounds.messages import MAX_OUTPOINTS
from grail.types import OutPoint, Txid, TxOut
from grail.zk import groth16
from grail_host.chain.prechecks import parse_requested_tx

WIDE = 190
"""Transactions of evidence that lead nowhere."""


@pytest.fixture
def work(monkeypatch: pytest.MonkeyPatch) -> Counter[str]:
    """Counts the costly steps, wherever they are called from."""
    counted: Counter[str] = Counter()

    def counting(module: ModuleType, name: str) -> None:
        real = getattr(module, name)

        def counted_call(*given: object, **more: object) -> object:
            counted[f"{module.__name__}.{name}"] += 1
            return real(*given, **more)

        monkeypatch.setattr(module, name, counted_call)

    for module, name in ((spv, "hash256"), (schnorr, "verify"), (groth16, "verify")):
        counting(module, name)
    return counted


def test_S33_evidence_that_nothing_needs_costs_no_hash(shared: World, work: Counter[str]) -> None:
    """Deep branches, signatures and spells beside an honest request are never looked at."""
    built = shared.peg_in(*shared.paid())
    request = shared.request(built)
    enclave = shared.enclave()
    work.clear()
    assert vote(enclave, request).refusal is None
    honest = Counter(work)
    assert honest
    deploy = shared.deploy_record()
    deep = replace(deploy.inclusion, branch=(bytes(32),) * 32, coinbase_branch=(bytes(32),) * 32)
    filler = tuple(
        TxEvidence(replace(shared.deploy, locktime=n).serialize(), deep, built.spent_outputs[:1])
        for n in range(1, WIDE)
    )
    enclave = shared.enclave()
    work.clear()
    vote(enclave, replace(request, evidence=(*request.evidence, *filler)))
    assert work == honest


def test_S33_a_refused_request_costs_no_more_than_an_honest_one(
    shared: World, work: Counter[str]
) -> None:
    """Cheap checks come first: a wrong form is refused before any hash or signature check."""
    built = shared.peg_in(*shared.paid())
    request = shared.request(built)
    psbt = shared.psbt(built)
    enclave = shared.enclave()
    work.clear()
    bad = replace(request, psbt=replace(psbt, tx=replace(psbt.tx, version=1)).serialize())
    assert rule(vote(enclave, bad)) == "TxShape"
    # The one signature is that of the refusal, which this test looks at.
    assert work == {"grail.crypto.schnorr.verify": 1}


def test_S33_a_wide_parent_costs_no_hash_for_each_input(
    shared: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A parent of thousands of inputs, each as if the quorum had spent it, with no signature.

    A hash over all inputs for each of them took seconds for one request of free bytes.
    """
    built = shared.peg_in(*shared.paid())
    psbt, request = shared.psbt(built), shared.request(built)
    look_alike = TxIn(OutPoint(Txid(bytes(32)), 0), witness=(bytes(64),))
    inputs = tuple(replace(look_alike, outpoint=OutPoint(Txid(bytes(32)), n)) for n in range(129))
    guarded = TxOut(1_000, shared.context.get_guarded_address(shared.zkbtc).script_pubkey)
    spell = next(out for out in built.tx.outputs if out.script[:1] == b"\x6a")
    wide = Tx(2, inputs, (*built.spent_outputs, guarded, guarded, spell), 0)
    spends = tuple(
        replace(txin, outpoint=wide.outpoint(n)) for n, txin in enumerate(psbt.tx.inputs)
    )
    asked = Psbt.of(replace(psbt.tx, inputs=spends)).serialize()
    item = TxEvidence(wide.serialize(), None, (guarded,) * len(inputs))
    hashed: list[int] = []
    real = anchor.sighashes

    def counted(tx: Tx, prevouts: Sequence[TxOut], leaves: dict[int, None]) -> dict[int, bytes]:
        hashed.append(len(leaves))
        return real(tx, prevouts, leaves)

    monkeypatch.setattr(anchor, "sighashes", counted)
    reply = vote(shared.enclave(), replace(request, psbt=asked, evidence=(item,)))
    assert rule(reply) == "ParentUnsafe"
    assert hashed == [len(inputs)]


def many_coins(count: int, script: bytes = ALICE.script) -> tuple[Tx, Tx]:
    """A transaction that spends so many coins of Alice, unsigned, and the one that made them."""
    outputs = (TxOut(1_000, script),) * count
    source = Tx(2, (TxIn(OutPoint(Txid(bytes(32)), 0)),), outputs)
    inputs = tuple(TxIn(source.outpoint(index)) for index in range(count))
    return Tx(2, inputs, (TxOut(900 * count, script),)), source


def test_S33_a_wallet_of_many_coins_is_checked_in_one_pass(
    shared: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Each signature covers the whole transaction: to read and hash it anew for each is no pass.

    The request holds no spell, which is seen after its witnesses.
    """
    calls: list[int] = []
    real = native.verify_inputs

    def counted(raw: bytes, prevouts: object, indexes: Sequence[int]) -> None:
        calls.append(len(indexes))
        real(raw, prevouts, indexes)

    tx, source = many_coins(300)
    signed = tx
    for index in range(300):
        signed = ALICE.sign(signed, source.outputs, index)
    psbt = Psbt.of(tx)
    known = tuple(
        replace(each, final_script_witness=txin.witness)
        for each, txin in zip(psbt.inputs, signed.inputs, strict=True)
    )
    asked = SigningRequest(replace(psbt, inputs=known).serialize(), (), (made(source),))
    monkeypatch.setattr(native, "verify_inputs", counted)
    assert rule(vote(shared.enclave(), asked)) == "ParentUnsafe"
    assert calls == [300]
    spoiled = (*known[:-1], replace(known[-1], final_script_witness=(bytes(64),)))
    asked = replace(asked, psbt=replace(psbt, inputs=spoiled).serialize())
    assert rule(vote(shared.enclave(), asked)) == "WitnessInvalid"


def test_S33_what_no_node_relays_is_refused_before_it_is_read(
    shared: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    """By its length, which stands in front: at the enclave, at a host, and at another client."""
    tx, source = many_coins(MAX_TRANSACTION // 41 + 1)
    asked = SigningRequest(Psbt.of(tx).serialize(), (), (made(source),))
    monkeypatch.setattr(native, "psbt_read", lambda _: pytest.fail("it is read"))
    assert rule(vote(shared.enclave(), asked)) == "PsbtInvalid"
    with pytest.raises(TooLarge, match="split it"):
        SigningJob.read(shared.network, asked.serialize())
    assert parse_requested_tx(asked.serialize()) is None


def test_S33_a_client_looks_at_no_more_outputs_than_operators_sign(
    shared: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    """What one operator shows as in the way may have thousands of inputs without a witness."""
    tx, source = many_coins(MAX_OUTPOINTS + 1)
    asked = SigningRequest(Psbt.of(tx).serialize(), (), (made(source),))
    monkeypatch.setattr(signing_job, "tweak", lambda *_: pytest.fail("it is looked at"))
    with pytest.raises(TooLarge, match="129 inputs without a witness"):
        SigningJob.read(shared.network, asked.serialize())


def made(tx: Tx) -> TxEvidence:
    """Evidence of an unconfirmed transaction."""
    return TxEvidence(tx.serialize())


def made_up(count: int) -> list[Tx]:
    """Transactions with spells, which are in no block."""
    outputs = (TxOut(1, ALICE.script), TxOut(0, op_return(b"spell", b"made up")))
    return [Tx(2, (TxIn(OutPoint(Txid(bytes([7]) * 32), at)),), outputs, 0) for at in range(count)]


@pytest.fixture
def spells_read(monkeypatch: pytest.MonkeyPatch) -> list[Txid]:
    """The transactions whose spells were parsed. One spell can take a third of a second."""
    read, real = [], spell._parse_uncached
    monkeypatch.setattr(spell, "_parse_uncached", lambda tx: read.append(tx.txid) or real(tx))
    return read


def test_G14_the_spells_below_a_false_inclusion_are_not_read(spells_read: list[Txid]) -> None:
    world, parents = World.begun(), made_up(5)
    real, _ = world.served()
    child = replace(real, inputs=tuple(TxIn(tx.outpoint(0)) for tx in parents))
    false = TxEvidence.of(child, world.chain.prove(world.deploy.txid))
    part = HistoryPart((), (*map(TxEvidence.of, parents), false))
    enclave = world.enclave()
    spells_read.clear()
    assert rule(ask(enclave, frames.ANCESTORS, part.fields())) == "NotConfirmed"
    assert not spells_read


def test_G14_the_spells_of_unrelated_evidence_are_not_read(spells_read: list[Txid]) -> None:
    world, unrelated = World.begun(), made_up(5)
    request = world.request(world.peg_in(*world.paid()))
    evidence = (*request.evidence, *map(TxEvidence.of, unrelated))
    stuffed = replace(request, evidence=evidence, bundles=(*request.bundles, b"of no app"))
    assert rule(vote(world.enclave(), stuffed)) == "BundleMismatch"
    assert not {tx.txid for tx in unrelated} & set(spells_read)


def test_G14_an_unreadable_spell_is_parsed_once(spells_read: list[Txid]) -> None:
    (tx,) = made_up(1)
    assert (spell.readable(tx), spell.listed(tx), spell.vks([tx])) == (None, 2, set())
    assert spells_read == [tx.txid]
