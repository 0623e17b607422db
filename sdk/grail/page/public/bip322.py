"""Signed messages of BIP 322, in the simple form.

The signature spends an output of a transaction that can never be valid, so it cannot move a coin.
"""

from __future__ import annotations

import base64
from dataclasses import dataclass

from btclib.script.witness import Witness
from btclib_wallet import bip322

from grail.bitcoin import addresses, taproot
from grail.bitcoin.psbt import MAGIC, Psbt, PsbtInput, PsbtOutput, write_map
from grail.errors import Incorrect
from grail.payments.owner_psbt import describe_own_input
from grail.types import Sats, TxOut
from grail.wallet.account import WatchOnlyAccount

_UNSIGNED_TX = 0x00
_SIGNED_MESSAGE = 0x09
"""Global fields of a PSBT. The message lets a signer show which site is asking."""


@dataclass(frozen=True)
class MessageToSign:
    """A message, and the account whose key is to sign it."""

    text: str
    account: WatchOnlyAccount

    def encode_psbt(self) -> str:
        """Return the message as a PSBT in base64, for programs that sign only transactions.

        It spends from the separate address as a call does, so a program that could never move the
        visitor's coins fails before there are any.
        """
        message = self.text.encode()
        to_sign = bip322.to_sign(bip322.to_spend(message, self.account.script))
        tx = to_sign.serialize(include_witness=False)
        psbt_input = PsbtInput(witness_utxo=TxOut(Sats(0), self.account.script))
        maps = (
            write_map([(_UNSIGNED_TX, b"", tx), (_SIGNED_MESSAGE, b"", message)]),
            describe_own_input(self.account, psbt_input).write(),
            PsbtOutput().write(),
        )
        return base64.b64encode(MAGIC + b"".join(maps)).decode()

    def verify_psbt(self, signed: Psbt) -> None:
        """Raise `Incorrect` unless this is `encode_psbt()` with the key's signature."""
        first = signed.inputs[0]
        witness = Witness(first.final_script_witness or [first.tap_key_sig or b""])
        self._verify(witness, self.account.script)

    def verify_signature(self, encoded: str) -> None:
        """Raise `Incorrect` unless this is a signature for `tr(KEY)`: a witness stack in base64."""
        try:
            payload = bip322.Sig.b64decode(encoded).payload
        except (ValueError, RuntimeError) as exc:
            raise Incorrect("the signature cannot be read") from exc
        self._verify(payload, taproot.output(self.account.internal_key).script_pubkey)

    def _verify(self, witness: object, script: bytes) -> None:
        # No stranger's script is run.
        if not isinstance(witness, Witness) or len(witness.stack) != 1:
            raise Incorrect("the signature is not a taproot key-path signature")
        address = addresses.to_address(script, self.account.chain.hrp)
        try:
            bip322.assert_as_valid(self.text.encode(), address, bip322.Sig(witness))
        except (ValueError, RuntimeError) as exc:
            raise Incorrect("the signature is missing or wrong") from exc
