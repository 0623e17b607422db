"""Checks that the operators would sign a call's payments, so that a preview promises no others.

A stranger may choose the payee: in a signed message, or as an owner in a coin that he has opened.
"""

from __future__ import annotations

from grail import native
from grail.bitcoin.script import PAYABLE, ScriptType, classify
from grail.draft.assembled import Assembled
from grail.errors import InvalidInput


def check_payees(built: Assembled) -> None:
    """Raise `InvalidInput` for an unpayable script, and `SpellIncorrect` for a guarded one."""
    scripts = [built.tx.outputs[at].script for act in built.acts for at in act.pays]
    for script in scripts:
        if not _is_payable(script):
            raise InvalidInput(
                f"the action would pay the script {script[:8].hex()}.., which is no address that "
                "the operators pay",
                hint="ask whoever has named this owner to name an ordinary address",
            )
    if scripts:
        built.check_unproven()


def _is_payable(script: bytes) -> bool:
    if (kind := classify(script)) is ScriptType.P2TR:
        try:
            native.xonly_check(script[2:])
        except InvalidInput:
            return False
    return kind in PAYABLE
