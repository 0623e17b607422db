"""After an alarm, an enclave signs only the change of roster that a repair needs."""

from __future__ import annotations

from dataclasses import replace

import pytest
from scenarios.enclave_world import ALICE, ask, rule, vote
from scenarios.quorum import signed_by_quorum
from scenarios.rosters_world import Rosters, fresh_key

from grail.errors import Refused
from grail.protocol.requests import frames
from grail.protocol.requests.evidence import HistoryPart, TxEvidence


@pytest.fixture(scope="module")
def alarmed() -> Rosters:
    """The quorum signed a mint with a false proof. All enclaves have seen it, and restarted."""
    world = Rosters()
    mint = world.peg_in(*world.paid())
    false = mint.with_proofs([replace(mint.spell.proofs[0], proof=bytes(128))])
    inputs = false.check_unproven().quorum_inputs
    tx = signed_by_quorum(false.signed_by(ALICE), false.spent_outputs, inputs, 4, 3)
    world.confirm(tx)
    parents = [TxEvidence(world.transactions[each.outpoint.txid].serialize()) for each in tx.inputs]
    shown = TxEvidence(tx.serialize(), world.chain.prove(tx.txid))
    part = HistoryPart((world.app.bundle.serialize(),), (*parents, shown))
    for enclave in world.of():
        assert ask(enclave, frames.HISTORY, part.fields()).unwrap() == [1, bytes(tx.txid)]
        world.restarted(enclave._key.public, enclave._records.copy())
    return world


def verdicts(world: Rosters) -> list[str | None]:
    """What each member of the newest roster says to an honest peg-in."""
    request = world.request(world.peg_in(*world.paid()))
    replies = [vote(enclave, request) for enclave in world.of()]
    return sorted((rule(reply) if reply.refusal else "voted") for reply in replies)


def test_G13_alarmed_operators_hand_the_key_to_new_ones_and_sign_nothing_else(
    alarmed: Rosters,
) -> None:
    world = alarmed.later()
    assert verdicts(world) == ["AnchorContradicted"] * 4
    world.named([world.keys[0], *map(fresh_key, (1, 2, 3))])
    world.pass_on()
    assert verdicts(world) == ["AnchorContradicted", "voted", "voted", "voted"]
    assert len(world.collected(world.peg_in(*world.paid())).signers) == world.quorum


def test_G13_after_an_alarm_a_roster_still_needs_the_operators_choice(alarmed: Rosters) -> None:
    world = alarmed.later()
    request = world.request(world.wanted(world.replaced(), by=[]), ALICE)
    assert rule(vote(world.of()[0], request)) == "RosterInvalid"


@pytest.mark.parametrize("more", ["a guarded coin", "a token"])
def test_G13_after_an_alarm_nothing_else_moves_with_the_roster(alarmed: Rosters, more: str) -> None:
    world = alarmed.later()
    checked = world.wanted(world.replaced()).check_unproven()
    audit, (nft, fee) = world.of()[0]._audit, checked.prevouts
    audit.check_effects(checked)
    if more == "a token":
        checked = replace(checked, prevouts=(nft, replace(fee, charms={world.zkbtc.token: 1})))
    else:
        checked = replace(checked, quorum_inputs=checked.quorum_inputs * 2)
    with pytest.raises(Refused) as caught:
        audit.check_effects(checked)
    assert caught.value.rule == "AnchorContradicted"
