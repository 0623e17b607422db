"""Signed messages of BIP 322, in the simple form, for the address `tr(KEY)`.

The signature spends an output of a transaction that can never be valid, so it cannot move a coin.
"""

from __future__ import annotations

from dataclasses import dataclass, replace

from btclib.script.witness import Witness
from btclib_wallet import bip322

from grail.bitcoin import addresses, taproot
from grail.bitcoin.network import Chain
from grail.bitcoin.psbt import Psbt, PsbtInput, TapDerivation
from grail.bitcoin.tx import Tx
from grail.errors import Incorrect
from grail.types import Sats, TxOut
from grail.wallet.descriptors import OwnerKey


@dataclass(frozen=True)
class MessageToSign:
    """A message, and the taproot internal key that is to sign it."""

    text: str
    owner: OwnerKey
    chain: Chain

    def to_psbt(self) -> Psbt:
        """The message as a PSBT, for wallet programs that sign only transactions."""
        to_sign = bip322.to_sign(bip322.to_spend(self.text.encode(), self._script))
        psbt = Psbt.of(Tx.parse(to_sign.serialize(include_witness=False)))
        psbt_input = PsbtInput(
            witness_utxo=TxOut(Sats(0), self._script),
            tap_internal_key=self.owner.key,
            tap_derivations=(TapDerivation(self.owner.key, b"\x00" + self.owner.origin),),
        )
        return replace(psbt, inputs=(psbt_input,))

    def verify_psbt(self, signed: Psbt) -> None:
        """Raise `Incorrect` unless this is `to_psbt()` with the key's signature."""
        first = signed.inputs[0]
        self._verify(Witness(first.final_script_witness or [first.tap_key_sig or b""]))

    def verify_signature(self, encoded: str) -> None:
        """Raise `Incorrect` unless this is the key's signature: a witness stack in base64."""
        try:
            payload = bip322.Sig.b64decode(encoded).payload
        except (ValueError, RuntimeError) as exc:
            raise Incorrect("the signature cannot be read") from exc
        self._verify(payload)

    @property
    def _script(self) -> bytes:
        return taproot.output(self.owner.key).script_pubkey

    def _verify(self, witness: object) -> None:
        # No stranger's script is run.
        if not isinstance(witness, Witness) or len(witness.stack) != 1:
            raise Incorrect("the signature is not one for a taproot key")
        address = addresses.to_address(self._script, self.chain.hrp)
        try:
            bip322.assert_as_valid(self.text.encode(), address, bip322.Sig(witness))
        except (ValueError, RuntimeError) as exc:
            raise Incorrect("the signature is missing or wrong") from exc
