"""Rules about how a spell is written, and about the bundles of its apps.

A spell is the data in a transaction that assigns tokens and states (charms) to its outputs. A
bundle has an app's actions and their verifying keys. A contract is an app's id, and its `vk` is the
bundle's hash. These rules are steps 6 and 8 of docs/internals/protocol.md, section 9.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import lru_cache

from grail import native
from grail.errors import GrailError, SpellIncorrect
from grail.protocol.charms import envelope
from grail.protocol.charms.bundle import Bundle
from grail.protocol.charms.case import SpellCase
from grail.protocol.charms.rule import refuse, rule
from grail.protocol.charms.spell import check_counts

PUBLIC_INPUTS = 3
"""Number of public inputs of a proof: two for the transaction's digest, and one for a hash of the
numbers that the circuit reads from the transaction."""

DEVELOPMENT_CHAINS = ("regtest",)
"""Chains that accept keys made by a single party, because their coins have no value."""


@rule("TwoSpells", "C13")
def two_spells(case: SpellCase) -> None:
    """At most one output begins with OP_RETURN and a push of "spell"."""
    envelope.one_spell(case.tx)


@rule("ForeignSpell", "C4", "C5", "C6")
def foreign_spell(case: SpellCase) -> None:
    """The proof begins with `envelope.MAGIC`, which marks Grail Pro's own format of spells."""
    if isinstance(case.reading, SpellIncorrect) and case.reading.rule == "ForeignSpell":
        raise case.reading


@rule("SpellInvalid", "C3", "C10", "C11", "C12", "C15", "C16", "C20", "G15", "G4")
def spell_invalid(case: SpellCase) -> None:
    """The spell is written exactly as docs/internals/protocol.md, section 2, says.

    A spell must list every app that has charms on the inputs. So the inputs together must not hold
    more apps or contracts than a spell can list.
    """
    _ = case.spell
    check_counts(case.spent_apps)


@rule("BundleMismatch", "Z10", "C18")
def bundle_mismatch(case: SpellCase) -> None:
    """Each contract that needs a bundle has one, and the bundle's hash is the contract's vk."""
    for contract in case.need_bundle:
        bundle = case.bundle(contract)
        if bundle is None:
            refuse(
                "BundleMismatch",
                f"no bundle of {contract} is known",
                got="none",
                expected=contract.vk.hex(),
            )
        if bundle.vk != contract.vk:
            refuse(
                "BundleMismatch",
                "got another bundle than the contract's vk names",
                got=bundle.vk.hex(),
                expected=contract.vk.hex(),
            )


@rule("KeyUnsafe", "Z7", "Z11", "Z12")
def key_unsafe(case: SpellCase) -> None:
    """Each verifying key in the needed bundles is free of known flaws that allow forged proofs."""
    for contract in case.need_bundle:
        # A spell's verdict never changes, so this check does not grow: see `rules.keys_allowed`.
        check_keys(case.bundle(contract), native.vk_check)


def check_keys(bundle: Bundle | None, check: Callable[[bytes, int], None]) -> None:
    """Raise `SpellIncorrect` KeyUnsafe if `check` refuses one of a bundle's verifying keys."""
    for action in bundle.actions.values() if bundle is not None else ():
        flaw = _find_key_flaw(action.vk, check)
        if flaw:
            refuse("KeyUnsafe", f"action {action.name}: {flaw}", got=flaw, expected="a safe key")


@rule("SingleParty", "Z8")
def single_party(case: SpellCase) -> None:
    """Several parties made the keys, since a single party could forge proofs. Regtest is exempt."""
    if case.network.chain.name in DEVELOPMENT_CHAINS:
        return
    for contract in case.need_bundle:
        bundle = case.bundle(contract)
        if bundle is not None and bundle.setup.single_party:
            refuse(
                "SingleParty",
                f"the keys of {contract} come from a single party",
                got="one party",
                expected="several",
            )


@lru_cache(maxsize=4096)
def _find_key_flaw(vk: bytes, check: Callable[[bytes, int], None]) -> str:
    """Why the key is unsafe. Returns an empty string for a safe key."""
    try:
        check(vk, PUBLIC_INPUTS)
    except GrailError as exc:
        return str(exc) or type(exc).__name__
    return ""
