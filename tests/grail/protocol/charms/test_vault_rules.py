"""Step 10, rule E4: the turnstile, rows of the vault.

All proofs are taken for good, so only plain integers stand between a forger and the vault.
"""

from __future__ import annotations

from dataclasses import replace

import pytest
from adversaries.spoiled import Cases, Spoiled, needed, refused
from generators import spellbook as book
from generators.spellbook import (
    ZKBTC,
    Draft,
    coin,
    escrow,
    guard,
    outpoint,
    person,
)

from grail.bitcoin import addresses
from grail.protocol.charms import vault_rules
from grail.protocol.charms.rule import SpellRule
from grail.protocol.charms.spell import Inputs

case = Cases()


@case.add("TurnstileBroken", "Z26", "C1")
def one_unit_more_than_the_vault_gains() -> Draft:
    draft = book.peg_in()
    draft.outs[1] = (1_000, person("bob"), {ZKBTC.token: 497_501})
    return draft


@case.add("TurnstileBroken", "Z26", "S22")
def the_vault_pays_a_sat_more_than_is_burned() -> Draft:
    draft = book.peg_out()
    draft.outs[0] = (397_499, guard(ZKBTC), {})
    return draft


@case.add("TurnstileBroken", "Z26", "C1")
def a_roster_spell_takes_sats_from_the_vault() -> Draft:
    draft = book.new_roster()
    draft.inputs.append((outpoint("vault"), coin(400_000, guard(ZKBTC))))
    draft.outs.append((399_000, guard(ZKBTC), {}))
    return draft


@case.add("TurnstileBroken", "C2")
def a_mint_that_wraps_to_what_the_vault_gains() -> Draft:
    draft = book.peg_in()
    most = (1 << 64) - 1
    draft.outs[1] = (1_000, person("bob"), {ZKBTC.token: most})
    draft.outs.append((500, person("bob"), {ZKBTC.token: 497_501}))
    return draft


@case.add("MintUnseen", "Z26", "C1")
def an_ordinary_coin_pays_into_the_vault() -> Draft:
    draft = book.peg_in()
    spent, held = draft.inputs[0]
    draft.inputs[0] = (spent, replace(held, script=person("mallory")))
    draft.x = {}
    return draft


@case.add("RowShort", "G3", "S22")
def a_deposit_gets_a_sat_less_than_its_terms_say() -> Draft:
    draft = book.peg_in()
    draft.outs[0] = (496_000, guard(ZKBTC), {})
    draft.outs[1] = (999, person("bob"), {ZKBTC.token: 496_000})
    return draft


@case.add("RowShort", "G3")
def a_carrier_of_1001_sats() -> Draft:
    draft = book.peg_in()
    draft.outs[1] = (1_001, *draft.outs[1][1:])
    return draft


@case.add("RowShort", "G3")
def the_units_of_a_deposit_go_elsewhere() -> Draft:
    draft = book.peg_in()
    draft.outs[1] = (1_000, person("bob"), {})
    draft.outs.append((500, person("mallory"), {ZKBTC.token: 497_500}))
    return draft


@case.add("RowShort", "G3")
def a_peg_out_row_pays_units_back() -> Draft:
    row = replace(book.deposit_row(1, 1), terms=(3_000,))
    return Draft(
        [
            (outpoint("vault"), coin(500_000, guard(ZKBTC))),
            (outpoint("order"), coin(1_000, escrow(ZKBTC, row), {ZKBTC.token: 100_000})),
        ],
        [(410_000, guard(ZKBTC), {}), (88_500, person("bob"), {ZKBTC.token: 10_000})],
        {ZKBTC: 1},
        {ZKBTC: Inputs(rows=(row,))},
    )


@case.add("RowShort", "G3", "S22")
def an_order_is_burned_and_somebody_else_is_paid() -> Draft:
    row = replace(book.deposit_row(1, 1), terms=(3_000,))
    return Draft(
        [
            (outpoint("vault"), coin(500_000, guard(ZKBTC))),
            (outpoint("order"), coin(1_000, escrow(ZKBTC, row), {ZKBTC.token: 100_000})),
        ],
        [(400_000, guard(ZKBTC), {}), (1_000, person("bob"), {}), (97_000, person("mallory"), {})],
        {ZKBTC: 1},
        {ZKBTC: Inputs(rows=(row,))},
    )


@case.add("TurnstileBroken", "S27")
def the_vaults_change_goes_to_an_address_of_another_key() -> Draft:
    draft = book.peg_out()
    taken = replace(book.ROSTERS[0], internal_key=book.key("mallory"))
    home = addresses.guard(taken, ZKBTC.gid(book.NETWORK)).script_pubkey
    draft.outs[0] = (397_500, home, {})
    return draft


def _settle(inputs: list[int], outputs: list[int]) -> Draft:
    return Draft(
        [(outpoint(f"v{i}"), coin(sats, guard(ZKBTC))) for i, sats in enumerate(inputs)],
        [(sats, guard(ZKBTC), {}) for sats in outputs],
        {ZKBTC: 1},
    )


@case.add("VaultShape", "S24")
def three_vault_outputs() -> Draft:
    return _settle([600_000], [200_000, 200_000, 200_000])


@case.add("VaultShape", "S24")
def a_vault_output_below_100000_sats() -> Draft:
    return _settle([600_000], [99_999, 500_001])


@case.add("VaultShape", "S24")
def twenty_one_vault_inputs() -> Draft:
    return _settle([100_000] * 21, [2_100_000])


@case.add("VaultShape", "S22")
def the_roster_ports_sats_fall() -> Draft:
    draft = book.new_roster()
    draft.outs[0] = (9_999, *draft.outs[0][1:])
    return draft


@case.of("C1")
def test_C1_units_without_backing(spoiled: Spoiled) -> None:
    refused(spoiled)


@case.of("C2")
def test_C2_sums_do_not_wrap(spoiled: Spoiled) -> None:
    refused(spoiled)


@case.of("G3")
def test_G3_deposits_serve_their_owner(spoiled: Spoiled) -> None:
    refused(spoiled)


@case.of("S22")
def test_S22_fees_never_come_from_the_vault(spoiled: Spoiled) -> None:
    refused(spoiled)


@case.of("S24")
def test_S24_few_and_large_vault_outputs(spoiled: Spoiled) -> None:
    refused(spoiled)


@case.of("S27")
def test_S27_change_goes_to_the_rebuilt_address_alone(spoiled: Spoiled) -> None:
    refused(spoiled)


@case.of("Z26")
def test_Z26_forged_proofs_cannot_mint(spoiled: Spoiled) -> None:
    refused(spoiled)


@pytest.mark.parametrize("rule", case.rules(vault_rules))
def test_every_rule_is_needed(rule: SpellRule) -> None:
    needed(case, rule)
