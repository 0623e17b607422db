"""What an operator signs is computed by its own enclave, and only for users' whole signatures."""

from __future__ import annotations

from dataclasses import replace

import pytest
from scenarios.enclave_world import ALICE, KEYS, QUORUM, World, rule, vote

from grail.bitcoin.tx import verify_inputs
from grail.draft.assembled import Assembled
from grail.errors import Refused
from grail.protocol.charms import rules
from grail.protocol.rounds.certificates import Decision, Proposal
from grail.protocol.rounds.messages import Family
from grail_enclave.group.signer import require_decided

OTHER = Family(bytes(range(32)))


@pytest.fixture(scope="module")
def built(shared: World) -> Assembled:
    return shared.peg_in(*shared.paid())


def test_S1_the_hash_that_is_signed_is_the_enclaves_own(shared: World, built: Assembled) -> None:
    """Hints in the PSBT change nothing: the signature is over this transaction's own sighash."""
    psbt = shared.psbt(built)
    wrong = replace(psbt.inputs[0], tap_merkle_root=bytes(32), tap_internal_key=KEYS[0].public)
    request = shared.requested(replace(psbt, inputs=(wrong, *psbt.inputs[1:])))
    signed = shared.shares(request, shared.voted(request), shared.enclaves(QUORUM))
    verify_inputs(signed(built), built.spent_outputs)


def test_S1_a_decision_for_another_transaction_signs_nothing(built: Assembled) -> None:
    """What was checked, proposed and decided must be one transaction."""
    context = built.context
    checked = rules.correct(
        built.tx, built.prevouts, built.bundles, context.record, context.network
    )
    good = Proposal(OTHER, tuple(sorted(checked.guarded)), checked.tx.txid, b"request")
    decided = Decision(0, 0, OTHER, good.outpoints, ())
    for proposal, decision in (
        (replace(good, txid=type(good.txid)(bytes(32))), decided),
        (good, replace(decided, family=Family(bytes(32)))),
        (good, replace(decided, outpoints=())),
        (replace(good, outpoints=(built.tx.outpoint(0),)), decided),
    ):
        with pytest.raises(Refused) as caught:
            require_decided(checked, proposal, decision)
        assert caught.value.rule == "NotDecided"
    require_decided(checked, good, decided)


@pytest.mark.parametrize("kind", [0x00, 0x02, 0x03, 0x41, 0x81, 0x82, 0x83])
@pytest.mark.parametrize("form", ["schnorr", "ecdsa"])
def test_S6_each_sighash_type_but_all(shared: World, kind: int, form: str) -> None:
    """On a user's input, under either signature: only what signs all of it cannot change later."""
    served, minted = shared.served()
    held = shared.coin(served, 1, {shared.zkbtc.token: minted})
    out = shared.peg_out(shared.coin(served, 0), held, minted // 2)
    psbt = shared.psbt(out, ALICE)
    user = next(i for i, one in enumerate(psbt.inputs) if one.final_script_witness)
    schnorr_ = (psbt.inputs[user].final_script_witness or ())[0][:64]
    ecdsa = b"\x30" + bytes(70)
    key = b"\x02" + bytes(32)

    def asked(last: int) -> str:
        witness = (schnorr_ + bytes([last]),) if form == "schnorr" else (ecdsa + bytes([last]), key)
        changed = psbt.with_input(user, final_script_witness=witness)
        return rule(vote(shared.enclave(), shared.requested(changed))) or ""

    assert asked(kind) == "WitnessInvalid"
