"""Transactions of one key that is the same in each run, for tests that need no wallet."""

from __future__ import annotations

import hashlib
from collections.abc import Sequence
from dataclasses import dataclass

from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec, utils
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

from grail.bitcoin.network import REGTEST
from grail.bitcoin.script import p2wpkh
from grail.bitcoin.tx import SEQUENCE, Tx, TxIn, sighash_p2wpkh
from grail.crypto.schnorr import KeyPair
from grail.protocol.charms.user_signatures import HALF_ORDER
from grail.types import OutPoint, TxOut
from grail.wallet.account import Account

PAYER = Account("payer", KeyPair(hashlib.sha256(b"payer").digest()), REGTEST)


@dataclass(frozen=True)
class Owned:
    """An output of the payer's."""

    outpoint: OutPoint
    output: TxOut

    @property
    def sats(self) -> int:
        return self.output.sats


class EcdsaKey:
    """The key of a P2WPKH output. It also signs in ways that are valid, but that no node relays."""

    def __init__(self, *, compressed: bool = True) -> None:
        self._key = ec.derive_private_key(7, ec.SECP256K1())
        form = PublicFormat.CompressedPoint if compressed else PublicFormat.UncompressedPoint
        self.public = self._key.public_key().public_bytes(Encoding.X962, form)
        self.script = p2wpkh(
            hashlib.new("ripemd160", hashlib.sha256(self.public).digest()).digest()
        )

    def witness(self, tx: Tx, index: int, spent: TxOut, *, high: bool = False) -> tuple[bytes, ...]:
        """The witness of an input. With `high`, the signature has the higher of its two s."""
        scheme = ec.ECDSA(utils.Prehashed(hashes.SHA256()))
        r, s = utils.decode_dss_signature(self._key.sign(sighash_p2wpkh(tx, spent, index), scheme))
        if (s > HALF_ORDER) != high:
            s = 2 * HALF_ORDER + 1 - s
        return utils.encode_dss_signature(r, s) + b"\x01", self.public


def ecdsa_spends(coin: Owned) -> tuple[Tx, Tx, dict[str, Tx]]:
    """A payment to two P2WPKH outputs, a standard spend of one, and two others by what is odd."""
    short, long = EcdsaKey(), EcdsaKey(compressed=False)
    funding = split([coin], 1_000, 1, TxOut(9_000, short.script), TxOut(9_000, long.script))

    def spend(key: EcdsaKey, vout: int, *, high: bool = False) -> Tx:
        tx = Tx(2, (TxIn(funding.outpoint(vout)),), (TxOut(8_000, PAYER.script),), 0)
        return tx.with_witness(0, key.witness(tx, 0, funding.outputs[vout], high=high))

    odd = {
        "S value is unnecessarily high": spend(short, 1, high=True),
        "Using non-compressed keys in segwit": spend(long, 2),
    }
    return funding, spend(short, 1), odd


def owned(tx: Tx) -> list[Owned]:
    """The outputs of a transaction that the payer can spend."""
    return [
        Owned(tx.outpoint(n), output)
        for n, output in enumerate(tx.outputs)
        if output.script == PAYER.script
    ]


def signed(
    coins: Sequence[Owned],
    outputs: Sequence[TxOut],
    *,
    sequence: int = SEQUENCE,
    locktime: int = 0,
    version: int = 2,
) -> Tx:
    """A transaction from these coins to these outputs."""
    inputs = tuple(TxIn(coin.outpoint, sequence=sequence) for coin in coins)
    tx = Tx(version, inputs, tuple(outputs), locktime)
    for index in range(len(coins)):
        tx = PAYER.sign(tx, [coin.output for coin in coins], index)
    return tx


def split(coins: Sequence[Owned], fee: int, count: int = 1, *more: TxOut, **kind: int) -> Tx:
    """All that these coins hold, less a fee, back to the payer in equal parts; `more` beside."""
    total = sum(coin.sats for coin in coins) - fee - sum(output.sats for output in more)
    parts = [TxOut(total // count, PAYER.script)] * (count - 1)
    rest = TxOut(total - sum(part.sats for part in parts), PAYER.script)
    return signed(coins, (*parts, rest, *more), **kind)
