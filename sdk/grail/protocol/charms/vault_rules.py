"""Rule E4: the vault has a sat for each unit of a backed token.

See docs/internals/protocol.md, section 7.

A token is backed if its contract holds sats for it, as zkBTC does. The vault consists of the
contract's outputs that hold only sats. The main rule is the turnstile: supply and vault change by
the same amount. This rule needs no circuit, so nobody can mint unbacked units even if the proof
system is broken (threat Z26). A row is an escrow that the transaction spends.
"""

from __future__ import annotations

from collections.abc import Iterator

from grail.protocol.charms.app import units
from grail.protocol.charms.case import SpellCase
from grail.protocol.charms.fact_list import IN, OUT
from grail.protocol.charms.guarded_coins import Classes
from grail.protocol.charms.roster_record import ROSTER_KIND
from grail.protocol.charms.rule import refuse, rule

CARRIER = 1_000
"""Maximum number of sats in an output that only exists to carry minted units."""

VAULT_OUTPUT = 100_000
"""Minimum number of sats in a vault output. If a transaction pays less than this into the vault, it
must use a single output."""

MAX_VAULT_OUTPUTS = 2
MAX_VAULT_INPUTS = 20


@rule("TurnstileBroken", "Z26", "C1", "S22")
def turnstile_broken(case: SpellCase) -> None:
    """E4: the token's supply and the vault's sats change by the same amount."""
    for classes in _iter_backed_contracts(case):
        minted = case.minted(classes.contract)
        gained = classes.plain_sats(OUT) - classes.plain_sats(IN)
        if minted != gained:
            refuse(
                "TurnstileBroken",
                f"{classes.contract}: supply and vault change differently",
                got=f"supply {minted:+}",
                expected=f"vault {gained:+}",
            )


@rule("MintUnseen", "C1", "Z26")
def mint_unseen(case: SpellCase) -> None:
    """E4: the supply changes only if the quorum signs an input of the contract."""
    for classes in _iter_backed_contracts(case):
        if case.minted(classes.contract) and not classes.signed:
            refuse(
                "MintUnseen",
                f"{classes.contract}: supply changes without the quorum's signature",
                got="no guarded or escrow input of the contract",
                expected="at least one",
            )


@rule("RowShort", "G3", "S22")
def row_short(case: SpellCase) -> None:
    """E4: an escrow's owner gets what it holds, less a fee of at most `terms[0]` sats."""
    for classes in _iter_backed_contracts(case):
        token = classes.contract.token
        for placed in classes.rows:
            if placed.escrow is None or placed.row.output >= len(case.outputs):
                continue
            before, after = placed.escrow.holds, case.outputs[placed.row.output]
            units_in, units_paid = units(before.charms, token), units(after.charms, token)
            fee, name = placed.row.terms[0], f"row of input {placed.row.input}"
            paid, minimum = after.sats + units_paid, before.sats + units_in - fee
            if paid < minimum:
                refuse(
                    "RowShort",
                    f"{name} pays its owner too little",
                    got=paid,
                    expected=f">= {minimum}",
                )
            if units_in == 0 and after.sats > CARRIER:
                refuse(
                    "RowShort",
                    f"{name}: carrier has too many sats",
                    got=after.sats,
                    expected=f"<= {CARRIER}",
                )
            if units_in > 0 and units_paid > 0:
                refuse(
                    "RowShort",
                    f"{name}: units paid, but only sats are due",
                    got=units_paid,
                    expected=0,
                )


@rule("VaultShape", "S22", "S24")
def vault_shape(case: SpellCase) -> None:
    """E4: vault outputs are few and large, and the coin with the operators' list loses no sats."""
    for classes in _iter_backed_contracts(case):
        _check_vault_limits(classes)
        if classes.contract == case.zkbtc:
            before, after = _sum_roster_sats(classes, IN), _sum_roster_sats(classes, OUT)
            if after < before:
                refuse(
                    "VaultShape",
                    "the sats at the Grail NFT decrease",
                    got=after,
                    expected=f">= {before}",
                )


def _iter_backed_contracts(case: SpellCase) -> Iterator[Classes]:
    for classes in case.classes.values():
        bundle = case.bundle(classes.contract)
        if bundle is not None and bundle.backed is not None:
            yield classes


def _check_vault_limits(classes: Classes) -> None:
    outputs, inputs = classes.plain(OUT), classes.plain(IN)
    if len(outputs) > MAX_VAULT_OUTPUTS:
        got = len(outputs)
        refuse("VaultShape", "too many vault outputs", got=got, expected=f"<= {MAX_VAULT_OUTPUTS}")
    if len(inputs) > MAX_VAULT_INPUTS:
        got = len(inputs)
        refuse("VaultShape", "too many vault inputs", got=got, expected=f"<= {MAX_VAULT_INPUTS}")
    minimum = min(VAULT_OUTPUT, classes.plain_sats(OUT))
    for place in outputs:
        if place.holds.sats < minimum:
            got = place.holds.sats
            refuse(
                "VaultShape",
                f"vault output {place.index} is too small",
                got=got,
                expected=f">= {minimum}",
            )


def _sum_roster_sats(classes: Classes, side: int) -> int:
    return sum(place.holds.sats for place in classes.ports(side).get(ROSTER_KIND, ()))
