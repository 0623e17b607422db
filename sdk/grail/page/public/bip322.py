"""Signed messages of BIP 322, in the simple form, for the address `tr(KEY)`.

The signature spends an output of a transaction that can never be valid, so it cannot move a coin.
"""

from __future__ import annotations

import base64
from dataclasses import dataclass, replace

from grail.bitcoin import taproot
from grail.bitcoin.psbt import Psbt, PsbtInput, TapDerivation
from grail.bitcoin.script import op_return, push
from grail.bitcoin.tx import Tx, TxIn, verify_input
from grail.crypto.schnorr import tagged_hash
from grail.errors import Incorrect
from grail.types import OutPoint, Sats, Txid, TxOut, XOnlyKey

_SIMPLE_PREFIX = "smp"
"""The newest version of the BIP puts this before a signature. Older wallets leave it out."""

_SIGHASH_SUFFIXES = b"", b"\x01"  # SIGHASH_DEFAULT, SIGHASH_ALL


@dataclass(frozen=True)
class MessageToSign:
    """A message, and the taproot internal key that is to sign it."""

    text: str
    key: XOnlyKey

    def to_psbt(self, key_origin: bytes) -> Psbt:
        """The message as a PSBT, for wallet programs that sign only transactions."""
        to_spend, to_sign = self._build_transactions()
        psbt_input = PsbtInput(
            witness_utxo=to_spend.outputs[0],
            tap_internal_key=self.key,
            tap_derivations=(TapDerivation(self.key, b"\x00" + key_origin),),
        )
        return replace(Psbt.of(to_sign), inputs=(psbt_input,))

    def verify_psbt(self, signed: Psbt) -> None:
        """Raise `Incorrect` unless this is `to_psbt()` with the key's signature."""
        first = signed.inputs[0]
        self._verify(next(iter(first.final_script_witness or ()), first.tap_key_sig or b""))

    def verify_signature(self, encoded: str) -> None:
        """Raise `Incorrect` unless this is the key's signature: a witness stack in base64."""
        try:
            witness = base64.b64decode(encoded.strip().removeprefix(_SIMPLE_PREFIX), validate=True)
        except ValueError as exc:
            raise Incorrect("the signature is not in base64") from exc
        signature = witness[2:]
        if [*witness[:2]] != [1, len(signature)]:
            raise Incorrect("the signature is not a witness with one item")
        self._verify(signature)

    def _verify(self, signature: bytes) -> None:
        if len(signature) < 64 or signature[64:] not in _SIGHASH_SUFFIXES:
            raise Incorrect("there is no signature with SIGHASH_DEFAULT or SIGHASH_ALL")
        to_spend, to_sign = self._build_transactions()
        verify_input(to_sign.with_witness(0, [signature]), to_spend.outputs, 0)

    def _build_transactions(self) -> tuple[Tx, Tx]:
        """The BIP's `to_spend` and `to_sign`."""
        digest = tagged_hash("BIP0322-signed-message", self.text.encode())
        no_coin = TxIn(OutPoint(Txid(bytes(32)), 0xFFFFFFFF), b"\x00" + push(digest), sequence=0)
        to_spend = Tx(0, (no_coin,), (TxOut(Sats(0), taproot.output(self.key).script_pubkey),))
        to_sign = Tx(0, (TxIn(to_spend.outpoint(0), sequence=0),), (TxOut(Sats(0), op_return()),))
        return to_spend, to_sign
