"""Checks a transaction by the consensus rules for the next block, with Bitcoin Core's messages."""

from __future__ import annotations

from collections.abc import Callable, Sequence

from grail.bitcoin.script import ScriptType, classify
from grail.bitcoin.spv import COINBASE_MATURITY
from grail.bitcoin.tx import LOCKTIME_THRESHOLD, MAX_WEIGHT, Tx, verify_input, verify_inputs
from grail.errors import Incorrect
from grail.types import MAX_MONEY
from grail_devnet.local.node.blocks import COIN, NULL, LocalBlock, LocalCoin, wtxid

FINAL = 0xFFFFFFFF
"""Sequence number of an input that ignores the transaction's lock time."""


class Rejected(Exception):
    """The node rejects a transaction. `reason` is Bitcoin Core's, and `detail` explains it."""

    def __init__(self, reason: str, detail: str = "") -> None:
        super().__init__(f"{reason}, {detail}" if detail else reason)
        self.reason = reason
        self.detail = detail


class MissingInputs(Rejected):
    """An input is spent or unknown. In the second case, its parent may still arrive."""

    def __init__(self, detail: str = "") -> None:
        super().__init__("bad-txns-inputs-missingorspent", detail)


def money(sats: int) -> str:
    """Return an amount in bitcoin as Bitcoin Core's messages have it, with two or more decimals."""
    bitcoins, remainder = divmod(sats, COIN)
    decimals = f"{remainder:08d}"
    return f"{bitcoins}.{decimals[:2]}{decimals[2:].rstrip('0')}"


def check_alone(tx: Tx) -> None:
    """Run the context-free checks, which need only the transaction. Raises `Rejected`."""
    if 4 * len(tx.serialize_unsigned()) > MAX_WEIGHT:
        raise Rejected("bad-txns-oversize")
    if sum(output.sats for output in tx.outputs) > MAX_MONEY:
        raise Rejected("bad-txns-txouttotal-toolarge")
    outpoints = {txin.outpoint for txin in tx.inputs}
    if len(outpoints) < len(tx.inputs):
        raise Rejected("bad-txns-inputs-duplicate")
    if len(outpoints) > 1 and NULL in outpoints:
        raise Rejected("bad-txns-prevout-null")


def is_final(tx: Tx, tip: LocalBlock) -> bool:
    """Return whether the transaction's lock time allows it in the next block (BIP 113)."""
    cutoff = tip.height + 1 if tx.locktime < LOCKTIME_THRESHOLD else tip.median
    return (
        tx.locktime == 0
        or tx.locktime < cutoff
        or all(txin.sequence == FINAL for txin in tx.inputs)
    )


def is_aged(
    tx: Tx, coins: Sequence[LocalCoin], tip: LocalBlock, median: Callable[[int], int]
) -> bool:
    """Return whether the inputs' relative lock times have passed (BIP 68).

    `median` returns the median time of the best chain's block at a height.
    """
    if tx.version < 2:
        return True
    for txin, coin in zip(tx.inputs, coins, strict=True):
        lock = txin.sequence & 0xFFFF
        if txin.sequence >> 31:  # no relative lock
            continue
        if txin.sequence >> 22 & 1:  # in units of 512 seconds
            if tip.median < median(max(coin.height - 1, 0)) + lock * 512:
                return False
        elif tip.height + 1 < coin.height + lock:
            return False
    return True


def check_amounts(tx: Tx, coins: Sequence[LocalCoin], height: int) -> int:
    """Return the fee of a transaction in the block at `height`. Raises `Rejected`."""
    for coin in coins:
        if coin.coinbase and height - coin.height < COINBASE_MATURITY:
            maturity_detail = f"tried to spend coinbase at depth {height - coin.height}"
            raise Rejected("bad-txns-premature-spend-of-coinbase", maturity_detail)
    value_in = sum(coin.output.sats for coin in coins)
    value_out = sum(output.sats for output in tx.outputs)
    if value_in < value_out:
        detail = f"value in ({money(value_in)}) < value out ({money(value_out)})"
        raise Rejected("bad-txns-in-belowout", detail)
    return value_in - value_out


def check_scripts(tx: Tx, coins: Sequence[LocalCoin], where: str) -> None:
    """Run the scripts of all inputs. `where` is "mempool" or "block". Raises `Rejected`."""
    outputs = [coin.output for coin in coins]
    try:
        verify_inputs(tx, outputs, range(len(tx.inputs)))
    except Incorrect:
        pass  # the loop below finds the input and the reason
    else:
        return
    for index, txin in enumerate(tx.inputs):
        try:
            verify_input(tx, outputs, index)
        except Incorrect:
            raise make_script_error(
                tx, index, where, _infer_script_failure(outputs[index].script, txin.witness)
            ) from None


def make_script_error(tx: Tx, index: int, context: str, reason: str) -> Rejected:
    """Return the error for an input whose script fails. `context` is "mempool" or "block"."""
    outpoint = tx.inputs[index].outpoint
    return Rejected(
        f"{context}-script-verify-flag-failed ({reason})",
        f"input {index} of {tx.txid} (wtxid {wtxid(tx)}), spending {outpoint.txid}:{outpoint.vout}",
    )


def _infer_script_failure(script: bytes, witness: Sequence[bytes]) -> str:
    """Return why a script failed.

    The script interpreter gives no reason, so this infers the reason for common types of output.
    """
    script_type = classify(script)
    if script_type in (ScriptType.P2TR, ScriptType.P2WSH) and not witness:
        return "Witness program was passed an empty witness"
    if script_type is ScriptType.P2TR and len(witness) == 1:
        has_valid_size = len(witness[0]) in (64, 65)
        return "Invalid Schnorr signature" if has_valid_size else "Invalid Schnorr signature size"
    return "Script failed"
