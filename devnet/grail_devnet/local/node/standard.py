"""Checks a transaction's standardness: nodes relay only standard transactions."""

from __future__ import annotations

from collections.abc import Sequence

from grail.bitcoin.script import Op, ScriptType, classify, dust_limit, is_witness_program, read
from grail.bitcoin.tx import Tx
from grail.errors import Truncated
from grail.protocol.charms.user_signatures import has_high_s
from grail.types import OutPoint
from grail_devnet.local.node.blocks import LocalCoin
from grail_devnet.local.node.rules import Rejected, make_script_error

MAX_STANDARD_WEIGHT = 400_000
MIN_SIZE = 65
"""Minimum size in bytes without witnesses. A transaction of 64 bytes could be mistaken for an inner
node of a Merkle tree."""


def check_form(tx: Tx) -> None:
    """Raise `Rejected` if a transaction's version, size or outputs are non-standard."""
    if not 1 <= tx.version <= 3:
        raise Rejected("version")
    if tx.weight > MAX_STANDARD_WEIGHT:
        raise Rejected("tx-size")
    if not all(is_standard(output.script) for output in tx.outputs):
        raise Rejected("scriptpubkey")
    if len(list_dust(tx)) > 1:
        raise Rejected("dust")
    if len(tx.serialize_unsigned()) < MIN_SIZE:
        raise Rejected("tx-size-small")


def list_dust(tx: Tx) -> list[OutPoint]:
    """Return the outputs below the dust limit. A transaction without a fee may have one."""
    return [
        tx.outpoint(vout)
        for vout, output in enumerate(tx.outputs)
        if output.sats < dust_limit(output.script)
    ]


def check_witnesses(tx: Tx, coins: Sequence[LocalCoin]) -> None:
    """Raise `Rejected` for a valid spend of P2WPKH that is not standard."""
    for index, (txin, coin) in enumerate(zip(tx.inputs, coins, strict=True)):
        if classify(coin.output.script) is not ScriptType.P2WPKH:
            continue
        signature, key = txin.witness
        if has_high_s(signature):
            reason = "Non-canonical signature: S value is unnecessarily high"
            raise make_script_error(tx, index, "mempool", reason)
        if len(key) != 33:
            raise make_script_error(tx, index, "mempool", "Using non-compressed keys in segwit")


def is_standard(script: bytes) -> bool:
    """Return whether nodes relay an output with this script."""
    match classify(script):
        case ScriptType.OP_RETURN:
            return _is_push_only(script[1:])
        case ScriptType.OTHER:  # payments to later witness versions are standard
            return is_witness_program(script) and script[0] != Op.OP_0
    return True


def _is_push_only(script: bytes) -> bool:
    try:
        return all(instruction.opcode <= Op.OP_16 for instruction in read(script))
    except Truncated:
        return False
