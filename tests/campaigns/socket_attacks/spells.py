"""Steps 6 to 8: one spell of ours, where charms come from, and bundles that are what they say."""

from __future__ import annotations

import hashlib
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from unittest import mock

from scenarios.enclave_world import MALLORY

from grail.bitcoin.tx import Tx
from grail.protocol.charms import envelope, fact_list, proof_rules, rules, spell_rules
from grail.protocol.charms import spell as spells
from grail.protocol.charms.app import Contract, identity_of
from grail.protocol.charms.rules import Prevout
from grail.protocol.charms.spell import ContractProof, Spell
from grail.protocol.requests.evidence import SigningRequest
from grail.types import TxOut
from grail.wallet.coins import Coin
from grail_enclave.rules import signing_rules
from grail_enclave.rules.case import RequestCase
from grail_enclave.rules.rule_results import Charmed, Extracted, Spent
from socket_attacks.forged_key import Forgeable, forgeable, forged
from socket_attacks.hostile_apps import bond, incomplete_bond
from socket_attacks.registry import (
    Behind,
    Target,
    answering,
    attack,
    instead,
    patched,
    rule_out,
    spell_rule,
    voted,
)
from socket_attacks.scene import Heist, Scene

EXACT = Behind(
    "OutputForbidden",
    rule_out("OutputForbidden"),
    "the only OP_RETURN past the spell's outputs must be the checked spell's, byte for byte",
)


def first_spell(tx: Tx) -> int | None:
    """The first output that carries a spell, whatever follows."""
    return next(iter(envelope.spell_outputs(tx)), None)


@attack(
    "TwoSpells",
    "C13",
    gains="Mallory: two readers take different spells of one transaction, both 'correct'",
    out=patched(envelope, "one_spell", first_spell),
    behind=[EXACT],
)
def two_spells_in_one_transaction(scene: Scene) -> SigningRequest:
    heist = scene.house_use()
    other = Spell.build([{scene.token.token: 10**9}])
    left = TxOut(heist.inputs[1].sats - 20_000, MALLORY.script)
    return replace(heist, change=[TxOut(0, other.op_return()), left]).request()


FOREIGN = b"GRL9"


@contextmanager
def foreign_magic() -> Iterator[None]:
    """Another format's magic in place of ours."""
    with mock.patch.object(spells, "MAGIC", FOREIGN), mock.patch.object(envelope, "MAGIC", FOREIGN):
        yield


def any_magic(case: RequestCase) -> Spell:
    """Reads a spell of another format as ours."""
    with foreign_magic():
        found = spells.parse(case.got(Extracted).tx)
    assert found is not None
    return found


@attack(
    "ForeignSpell",
    "C4",
    "C6",
    gains="Mallory: a spell for future rules is judged by today's",
    out=instead("SpellInvalid", any_magic),
    behind=[EXACT],
)
def a_spell_of_another_format(scene: Scene) -> SigningRequest:
    heist = scene.house_use()
    built = heist.assembled()
    assert built.spell is not None
    proofs = built.spell.proofs
    with foreign_magic():
        changed = replace(built.spell, proofs=())
        text = replace(changed, proofs=proofs).op_return()
    outputs = tuple(TxOut(0, text) if not out.sats else out for out in built.tx.outputs)
    return heist.requested(replace(built, tx=replace(built.tx, outputs=outputs)))


@attack(
    "SpellInvalid",
    "C3",
    "C15",
    gains="Mallory: more than 2^64 shares, of which a 64-bit program sees only a few",
    out=patched(spells, "check_data", answering()),
)
def more_units_than_a_u64(scene: Scene) -> SigningRequest:
    shares = {scene.house.token: (1 << 64) + 5}
    return scene.house_use(
        "share", outs=[scene.port_after(), (1_000, MALLORY.script, shares)]
    ).request()


# Step 7


def believing(case: RequestCase) -> Charmed:
    """Takes a parent's spell at its word, when its history is not there or does not hold."""
    spent, tx = case.got(Spent), case.got(Extracted).tx
    found = []
    for txin, out in zip(tx.inputs, spent.prevouts, strict=True):
        made = spells.parse(spent.history.tx(txin.outpoint.txid))
        outs = made.outs if made is not None else ()
        held = outs[txin.outpoint.vout] if txin.outpoint.vout < len(outs) else {}
        found.append(Prevout(out.sats, out.script, held))
    return Charmed(tuple(found))


def counterfeit(scene: Scene) -> tuple[Tx, Coin]:
    """A confirmed transaction whose spell says that a million units are Mallory's."""
    source = scene.give(MALLORY, 60_000)
    charms = {scene.zkbtc.token: 1_000_000}
    tx = Heist(scene, [source], [(1_000, MALLORY.script, charms)]).published()
    return tx, scene.coin(tx, 0, charms)


def cashed(scene: Scene, coin: Coin) -> Heist:
    """The vault pays 300,000 sats for units of this coin."""
    rest = {scene.zkbtc.token: 700_000}
    return scene.settle(
        [coin],
        [
            scene.vault_after(-300_000),
            (1_000, MALLORY.script, rest),
            (300_000, MALLORY.script, {}),
        ],
    )


@attack(
    "HistoryMissing",
    "G13",
    "G14",
    gains="Mallory: gets the vault's sats for counterfeit units, by leaving out their history",
    out=instead("HistoryMissing", believing),
)
def counterfeit_units_without_their_history(scene: Scene) -> SigningRequest:
    tx, coin = counterfeit(scene)
    request = cashed(scene, coin).request()
    above = tx.inputs[0].outpoint.txid
    kept = tuple(item for item in request.evidence if item.tx.txid != above)
    assert len(kept) < len(request.evidence)
    return replace(request, evidence=kept)


@attack(
    "HistoryInvalid",
    "G13",
    gains="Mallory: counterfeit units from a transaction that only looks like the quorum's",
    out=instead("HistoryMissing", believing),
)
def counterfeit_units_with_a_forged_anchor(scene: Scene) -> SigningRequest:
    source = scene.give(MALLORY, 60_000)
    charms = {scene.zkbtc.token: 1_000_000}
    built = Heist(scene, [source], [(1_000, MALLORY.script, charms)]).assembled()
    tx = built.tx.with_witness(0, (bytes(64),))
    looks = TxOut(source.sats, scene.context.get_guarded_address(scene.zkbtc).script_pubkey)
    scene.confirm(tx)
    request = cashed(scene, scene.coin(tx, 0, charms)).request()
    shown = tuple(
        replace(item, prevouts=(looks,)) if item.tx.txid == tx.txid else item
        for item in request.evidence
    )
    assert any(item.prevouts == (looks,) for item in shown)
    return replace(request, evidence=shown)


# Step 8


@attack(
    "BundleMismatch",
    "Z10",
    "C18",
    gains="Mallory: mints Bob's token: without its bundle there is no key to verify a proof",
    out=spell_rule(spell_rules.bundle_mismatch),
)
def a_token_whose_bundle_is_kept_back(scene: Scene) -> SigningRequest:
    bobs = Contract(hashlib.sha256(b"bob's").digest(), bond().bundle.vk)
    outs = [scene.port_after(), (1_000, MALLORY.script, {bobs.token: 10**9})]
    return scene.house_use(outs=outs, more_proofs=((bobs, 0),)).request()


@attack(
    "DescriptorInvalid",
    "Z10",
    gains="Mallory: claims a 'fixed supply' that her app's circuit never sees",
    out=patched(fact_list, "automatic", answering(set())),
)
def an_app_that_does_not_look_at_its_supply(scene: Scene) -> SigningRequest:
    coin = scene.give(MALLORY, 60_000)
    mine = Contract(identity_of(coin.outpoint), incomplete_bond().bundle.vk)
    heist = Heist(
        scene,
        [coin, scene.ports[0]],
        [scene.port_after(), (1_000, MALLORY.script, {mine.token: 10**9})],
        {scene.house: scene.house_use().acts[scene.house], mine: (incomplete_bond(), "issue")},
    )
    return heist.request(more=[incomplete_bond()])


def minted_by_forgery(scene: Scene, app: Forgeable) -> SigningRequest:
    """A billion bonds, with a proof that no circuit ever gave."""
    coin = scene.give(MALLORY, 60_000)
    mine = Contract(identity_of(coin.outpoint), app.bundle.vk)
    heist = Heist(
        scene,
        [coin, scene.ports[0]],
        [scene.port_after(), (1_000, MALLORY.script, {mine.token: 10**9})],
        {scene.house: scene.house_use().acts[scene.house]},
        more_proofs=((mine, 0),),
    )
    built = heist.assembled([app])
    assert built.spell is not None
    statement = heist.checked(built, [app]).contract(mine)
    at = built.spell.contracts.index(mine)
    proofs = [
        ContractProof(at, 0, forged(statement.public_inputs, app.d))
        if entry.contract == at
        else entry
        for entry in built.spell.proofs
    ]
    return heist.requested(built.with_proofs(proofs), [app])


@attack(
    "KeyUnsafe",
    "Z7",
    "Z11",
    gains="anybody: forges any proof of the app, since its key's delta is no secret",
    out=spell_rule(spell_rules.key_unsafe),
    behind=[
        Behind(
            "ProofInvalid",
            spell_rule(proof_rules.proof_invalid),
            "the verifier rejects unsafe keys too, for programs that call only it",
        ),
        Behind(
            "KeyUnsafe",
            patched(rules, "keys_allowed", answering()),
            "before signing, keys are checked again by a stricter rule",
        ),
    ],
)
def a_key_that_anybody_can_forge_for(scene: Scene) -> SigningRequest:
    return minted_by_forgery(scene, forgeable(safe_form=False))


@attack(
    "SingleParty",
    "Z8",
    gains="Mallory: made her app's keys alone, so she can forge a proof and mint",
    out=patched(signing_rules, "_check_setups", answering()),
)
def keys_of_a_single_party(scene: Scene) -> Target:
    request = minted_by_forgery(scene, forgeable(safe_form=True))
    return voted(request, configuration={"single_party": False})
