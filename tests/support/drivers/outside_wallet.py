"""A wallet in another library, whose key Grail Pro never has."""

from __future__ import annotations

from dataclasses import replace
from hashlib import sha256

from btclib_wallet.bip32 import rootxprv_from_seed
from btclib_wallet.psbt import Psbt
from btclib_wallet.psbt_signer import SoftwareSigner

from grail.bitcoin import psbt_file

TPRV = bytes.fromhex("04358394")
ACCOUNT = "86h/1h/0h"


class OutsideWallet:
    """A BIP 86 account of btclib-wallet. `asked` has each PSBT that it was given."""

    def __init__(self, seed="carol"):
        self.root = rootxprv_from_seed(sha256(seed.encode()).digest(), TPRV)
        self.keys = SoftwareSigner(self.root)
        self.fingerprint = self.keys.master_fingerprint.hex()
        self.xpub = self.keys.xpub(f"m/{ACCOUNT}")
        self.descriptor = f"tr([{self.fingerprint}/{ACCOUNT}]{self.xpub}/0/*)"
        self.asked = []

    def sign(self, psbt, sighash=None):
        """Return the PSBT with signatures, in base64."""
        self.asked.append(psbt)
        parsed = Psbt.b64decode(psbt)
        for psbt_input in parsed.inputs:
            if psbt_input.taproot_hd_key_paths:
                psbt_input.sig_hash_type = sighash
        signed = self.keys.sign_psbt(
            parsed, require_non_witness_utxo=False, allowed_sig_hash_types={sighash or 0}
        )
        for psbt_input in signed.inputs:
            psbt_input.sig_hash_type = None  # so that only the signature tells its type
        return signed.b64encode()


def finalize(signed):
    """Return the transaction of a signed PSBT that needs no operators."""
    psbt = psbt_file.read(signed)
    pairs = zip(psbt.tx.inputs, psbt.inputs, strict=True)
    inputs = tuple(replace(txin, witness=(each.tap_key_sig,)) for txin, each in pairs)
    return replace(psbt.tx, inputs=inputs)


def broadcast(net, signed):
    """Send a signed PSBT to the node, as a wallet program does by itself. Returns the txid."""
    tx = finalize(signed)
    net.portal.call(net.session.node.sendrawtransaction, tx.serialize())
    return tx.txid
