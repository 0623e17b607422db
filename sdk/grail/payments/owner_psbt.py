"""Writes the PSBT that a watch-only wallet's owner signs, and reads the signatures (BIP 174, 371).

Nothing but signatures is taken from a signed PSBT, and they are verified against the transaction
that was handed out. This module does no I/O.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace

from grail.bitcoin import psbt_file
from grail.bitcoin.psbt import Psbt, PsbtInput, PsbtOutput, TapDerivation, TapLeafScript
from grail.bitcoin.sizes import Witness
from grail.bitcoin.taproot import Leaf
from grail.bitcoin.tx import verify_inputs
from grail.crypto.schnorr import tagged_hash
from grail.draft.assembled import Assembled, Spend
from grail.errors import Incorrect, InvalidInput
from grail.payments.records import Outgoing
from grail.protocol.requests.evidence import SigningRequest
from grail.types import XOnlyKey
from grail.user_input.saved_files import decode_json_file
from grail.user_input.text_files import decode_text
from grail.wallet.account import WatchOnlyAccount
from grail.wallet.descriptors import SEPARATE_ADDRESS_ADVICE

_SIGHASH_ALL = b"\x01"


def list_owner_inputs(spends: Sequence[Spend], account: WatchOnlyAccount) -> list[int]:
    """Return the indexes of the inputs that the account's owner must sign."""
    return [
        index
        for index, spend in enumerate(spends)
        if spend.coin.output.script == account.script
        or (spend.recovery is not None and bytes(account.internal_key) in spend.recovery.script)
    ]


def describe_own_input(account: WatchOnlyAccount, psbt_input: PsbtInput) -> PsbtInput:
    """Add the fields by which the owner's program signs for a coin at the account's address."""
    return replace(
        psbt_input,
        tap_internal_key=account.internal_key,
        tap_merkle_root=account.merkle_root,
        tap_derivations=(TapDerivation(account.internal_key, b"\x00" + account.owner.origin),),
    )


def make_owner_psbt(proven: Assembled, account: WatchOnlyAccount) -> Psbt:
    """Return the PSBT for the owner's program. Only the owner's inputs have derivations."""
    key = account.internal_key
    owner_inputs = list_owner_inputs(proven.spends, account)

    def describe(index: int, spend: Spend) -> PsbtInput:
        known = PsbtInput(witness_utxo=spend.coin.output)
        if (app := spend.guarded) is not None:  # BDK rejects an input without an internal key
            return replace(
                known, tap_internal_key=app.internal_key, tap_merkle_root=app.merkle_root
            )
        if index not in owner_inputs:
            return known
        if (leaf := spend.recovery) is None:
            return describe_own_input(account, known)
        return replace(
            known,
            tap_internal_key=XOnlyKey(leaf.control_block[1:33]),
            tap_merkle_root=_compute_merkle_root(leaf),
            tap_leaf_scripts=(TapLeafScript(leaf.control_block, leaf.script),),
            tap_derivations=(TapDerivation(key, b"\x01" + leaf.leaf_hash + account.owner.origin),),
        )

    derivations = (TapDerivation(key, b"\x00" + account.owner.origin),)
    change = PsbtOutput(key, derivations) if account.is_shared else PsbtOutput()
    outputs = (
        change if output.script == account.script else PsbtOutput() for output in proven.tx.outputs
    )
    inputs = (describe(index, spend) for index, spend in enumerate(proven.spends))
    return Psbt(proven.tx, tuple(inputs), tuple(outputs))


def _compute_merkle_root(leaf: Leaf) -> bytes:
    """Return the root of a leaf's tree, from the path in its control block (BIP 341)."""
    node, path = leaf.leaf_hash, leaf.control_block[33:]
    for start in range(0, len(path), 32):
        node = tagged_hash("TapBranch", b"".join(sorted((node, path[start : start + 32]))))
    return node


def read_signed_psbt(answer: object) -> Psbt:
    """Read a PSBT in base64, hexadecimal or bytes, or in Bitcoin Core's JSON answer.

    Raises `InvalidInput`.
    """
    if isinstance(answer, bytearray | memoryview):
        answer = bytes(answer)
    if isinstance(answer, str | bytes):
        answer = _parse_if_json(answer)
    hint = "pass the signed PSBT in base64, hexadecimal or bytes; for a file, its content"
    if isinstance(answer, Mapping) and "psbt" not in answer:
        answer = answer.get("result") or answer  # JSON-RPC's envelope
    if isinstance(answer, Mapping):
        hint = psbt_file.FINAL_TX_HINT if "hex" in answer else hint
        answer = answer.get("psbt", answer)
    if not isinstance(answer, str | bytes):
        raise InvalidInput(
            f"got {type(answer).__name__}, expected a signed PSBT: nothing was sent", hint=hint
        )
    return psbt_file.read(answer)


def _parse_if_json(answer: str | bytes) -> object:
    """Return the JSON object that an answer holds, or else the answer itself."""
    try:
        text = answer if isinstance(answer, str) else decode_text(answer, "the PSBT")
    except InvalidInput:  # a binary PSBT
        return answer
    text = text.lstrip("\ufeff \t\r\n")
    return decode_json_file(text.encode(errors="replace")) if text.startswith("{") else answer


def extract_witnesses(asked: Psbt, signed: Psbt) -> dict[int, Witness]:
    """Return the owner's witnesses for the PSBT `asked`, by index, from the signatures in `signed`.

    Raises `InvalidInput` unless each signature is valid, and covers the whole transaction.
    """
    if signed.tx != asked.tx:
        raise make_unknown_psbt_error(signed)
    witnesses = {
        index: _extract_witness(index, asked_input, signed.inputs[index])
        for index, asked_input in enumerate(asked.inputs)
        if asked_input.tap_derivations
    }
    tx = asked.tx
    for index, witness in witnesses.items():
        tx = tx.with_witness(index, witness)
    prevouts = [each.witness_utxo for each in asked.inputs if each.witness_utxo is not None]
    try:
        verify_inputs(tx, prevouts, list(witnesses))
    except Incorrect as exc:
        raise InvalidInput(
            f"the PSBT has a wrong signature: {exc}",
            hint="nothing was sent. Sign it with the key of this wallet's descriptor",
        ) from exc
    return witnesses


def _extract_witness(index: int, asked: PsbtInput, signed: PsbtInput) -> Witness:
    script_path = [p for leaf in asked.tap_leaf_scripts for p in (leaf.script, leaf.control_block)]
    if signed.final_script_witness:
        signature = signed.final_script_witness[0]
    elif script_path:
        signature = next((each.signature for each in signed.tap_script_sigs), b"")
    else:
        signature = signed.tap_key_sig or b""
    if not signature:
        limitation = f". {SEPARATE_ADDRESS_ADVICE}" if asked.tap_merkle_root else ""
        if script_path:
            limitation = ". Bitcoin Core and Sparrow cannot sign a recovery, but BDK can"
        raise InvalidInput(
            f"input {index} of the PSBT has no signature",
            hint="nothing was sent. Sign it with the key of this wallet's descriptor. If the "
            "signer does not find its key, import the descriptor again with its "
            f"[fingerprint/path], and prepare the call again{limitation}",
        )
    if signature[64:] not in (b"", _SIGHASH_ALL):
        raise InvalidInput(
            f"the signature of input {index} covers only a part of the transaction",
            hint="nothing was sent. Sign it with SIGHASH_DEFAULT or SIGHASH_ALL, and show this "
            "PSBT to nobody: its signature is valid for other transactions too",
        )
    return (signature, *script_path)


def make_unknown_psbt_error(signed: Psbt) -> InvalidInput:
    """Return the error for a PSBT whose transaction the wallet has not handed out."""
    return InvalidInput(
        f"this wallet has not prepared the PSBT's transaction, {signed.tx.txid}",
        hint="nothing was sent. Sign a PSBT of this wallet, and change nothing in it",
    )


def with_witnesses(job: Outgoing, witnesses: Mapping[int, Witness]) -> Outgoing:
    """Return a record whose inputs at these indexes have these witnesses."""
    psbt = job.psbt
    for index, witness in witnesses.items():
        psbt = psbt.with_input(index, final_script_witness=witness)
    request = replace(SigningRequest.parse(job.request), psbt=psbt.serialize())
    return replace(job, request=request.serialize())
