"""Steps 10 (E4), 11 and 12: the vault's books, the height, the proofs."""

from __future__ import annotations

from scenarios.enclave_world import ALICE, MALLORY

from grail.protocol.charms import proof_rules, vault_rules
from grail.protocol.charms.spell import Inputs
from grail.protocol.requests.evidence import SigningRequest
from socket_attacks.registry import Behind, attack, rule_out, spell_rule
from socket_attacks.scene import Scene


@attack(
    "TurnstileBroken",
    "Z26",
    "C1",
    gains="Mallory: mints 1,000,000 units without any sats, with a circuit that allows it",
    out=spell_rule(vault_rules.turnstile_broken),
)
def units_out_of_nothing(scene: Scene) -> SigningRequest:
    minted = {scene.zkbtc.token: 1_000_000}
    theft = scene.settle([], [scene.vault_after(), (1_000, MALLORY.script, minted)])
    scene.chain.mine_many(scene.network.k)  # what pays for units is as deep as a deposit
    return theft.request()


@attack(
    "MintUnseen",
    "C1",
    "Z26",
    gains="Mallory: mints without an input that zkBTC's quorum signs, so it cannot refuse",
    out=spell_rule(vault_rules.mint_unseen),
)
def a_mint_without_an_input_of_the_vault(scene: Scene) -> SigningRequest:
    minted = {scene.zkbtc.token: 200_000}
    heist = scene.house_use(
        inputs=[scene.ports[0], scene.give(MALLORY, 300_000)],
        outs=[
            scene.port_after(),
            (200_000, scene.guard(scene.zkbtc), {}),
            (1_000, MALLORY.script, minted),
        ],
    )
    heist.acts[scene.zkbtc] = (scene.app, "settle")
    scene.chain.mine_many(scene.network.k)
    return heist.request()


@attack(
    "RowShort",
    "G3",
    "S22",
    gains="Mallory: takes Alice's deposit, except one unit that Alice gets",
    out=spell_rule(vault_rules.row_short),
)
def a_deposit_of_which_the_owner_gets_little(scene: Scene) -> SigningRequest:
    deposit, coin = scene.paid()
    token, minted = scene.zkbtc.token, 497_000
    return scene.settle(
        [coin],
        [
            scene.vault_after(minted),
            (1_000, ALICE.script, {token: 1}),
            (1_000, MALLORY.script, {token: minted - 1}),
        ],
        x={scene.zkbtc: Inputs(rows=(deposit.terms.row(1, 1),))},
    ).request()


@attack(
    "VaultShape",
    "S22",
    "S24",
    gains="Mallory: splits the vault into small coins, so that later peg-outs cost more",
    out=spell_rule(vault_rules.vault_shape),
)
def a_vault_in_splinters(scene: Scene) -> SigningRequest:
    guard, size = scene.guard(scene.zkbtc), 1_000
    splinters = [(size, guard, {})] * 20
    rest = (scene.vaults[0].sats - 20 * size, guard, {})
    return scene.settle([], [rest, *splinters]).request()


@attack(
    "HeightStale",
    "G12",
    "S26",
    gains="Mallory: an option of the house is exercised at a height long past",
    out=rule_out("HeightStale"),
)
def an_old_height_shown_to_a_circuit(scene: Scene) -> SigningRequest:
    scene.chain.mine_many(10)
    return scene.house_use("clock", locktime=scene.chain.height - 10).request()


@attack(
    "HeightStale",
    "G12",
    gains="Mallory: shows the circuit height 0, which the chain does not enforce",
    out=spell_rule(proof_rules.height_stale),
    behind=[
        Behind(
            "HeightStale",
            rule_out("HeightStale"),
            "a height of 0 is not recent either; for ancestors only the first rule is checked",
        )
    ],
)
def no_height_shown_to_a_circuit(scene: Scene) -> SigningRequest:
    return scene.house_use("clock", locktime=0).request()


@attack(
    "ProofInvalid",
    "C14",
    "S5",
    "Z10",
    gains="Mallory: reuses the proof of an honest use to empty the port",
    out=spell_rule(proof_rules.proof_invalid),
)
def a_proof_of_something_else(scene: Scene) -> SigningRequest:
    payer = scene.give(MALLORY, 60_000)
    honest = scene.house_use(inputs=[scene.ports[0], payer]).assembled()
    assert honest.spell is not None
    theft = scene.house_use(
        inputs=[scene.ports[0], payer],
        outs=[scene.port_after(units=1), (1_000, MALLORY.script, {scene.zkbtc.token: 199_999})],
    )
    built = theft.assembled().with_proofs(honest.spell.proofs)
    return theft.requested(built)
