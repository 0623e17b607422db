"""Rules about proofs, and about the block height that an action reads.

These rules are steps 11 and 12 of docs/internals/protocol.md, section 9.
"""

from __future__ import annotations

from grail.bitcoin.tx import LOCKTIME_THRESHOLD
from grail.errors import GrailError
from grail.protocol.charms.case import SpellCase
from grail.protocol.charms.fact_list import Name
from grail.protocol.charms.rule import refuse, rule

SEQUENCE = 0xFFFFFFFD
"""The sequence that enables nLockTime and allows a replacement of the transaction."""


@rule("HeightStale", "G12", "S26")
def height_stale(case: SpellCase) -> None:
    """If an action reads the height, nLockTime must be a block height, and must be enabled.

    The action gets nLockTime as the height, so Bitcoin ensures that the chain is at least that
    high.
    """
    if not any(fact.number == Name.HEIGHT for _, action in case.actions for fact in action.facts):
        return
    if not 0 < case.tx.locktime < LOCKTIME_THRESHOLD:
        expected = f"1 to {LOCKTIME_THRESHOLD - 1}"
        refuse(
            "HeightStale",
            "nLockTime is not a block height",
            got=case.tx.locktime,
            expected=expected,
        )
    for index, entry in enumerate(case.tx.inputs):
        if entry.sequence != SEQUENCE:
            got = f"{entry.sequence:08x}"
            refuse(
                "HeightStale", f"sequence of input {index} is wrong", got=got, expected="fffffffd"
            )


@rule("ProofInvalid", "Z6", "Z13", "Z5", "Z10", "C21", "S5", "C14")
def proof_invalid(case: SpellCase) -> None:
    """Each proof verifies with its action's key. The public inputs come from this transaction."""
    for classes, action in case.actions:
        contract = classes.contract
        statement, proof = case.acting[contract], case.proofs[contract].proof
        try:
            case.verify(action.vk, statement.public_inputs, proof)
        except GrailError as exc:
            refuse(
                "ProofInvalid",
                f"{action.name} of {contract}: {exc}",
                got="a proof of something else",
                expected=f"digest {statement.digest.hex()}",
            )
