"""A signer agrees to one transaction, all of it, with one key: what the quorum asks before it signs."""

from __future__ import annotations

import hashlib

import pytest
from cryptography.hazmat.primitives.serialization import PublicFormat
from generators.ecdsa_key import EcdsaKey

from grail.bitcoin import script, taproot
from grail.bitcoin.network import REGTEST
from grail.bitcoin.tx import Tx, TxIn, sighash_p2wpkh, sign_key_path, verify_input
from grail.crypto.schnorr import KeyPair
from grail.errors import SpellIncorrect
from grail.protocol.charms.user_signatures import HALF_ORDER, check_consents
from grail.types import OutPoint, Txid, TxOut
from grail.wallet.account import Account

BOB = Account("bob", KeyPair(b"bob".rjust(32, b"\x01")), REGTEST)
SPENT = [TxOut(50_000, BOB.script), TxOut(10_000, script.p2wpkh(bytes(20)))]
BARE = Tx(
    2,
    tuple(TxIn(OutPoint(Txid(bytes([n] * 32)), 0)) for n in (1, 2)),
    (TxOut(40_000, BOB.script),),
)


def refused(tx: Tx, index: int = 0, spent: list[TxOut] = SPENT) -> None:
    with pytest.raises(SpellIncorrect) as caught:
        check_consents(tx, spent, [index])
    assert caught.value.rule == "WitnessInvalid"
    assert caught.value.got
    assert caught.value.expected


def test_a_key_path_signature_for_all_is_consent() -> None:
    for kind in (0, 1):
        check_consents(sign_key_path(BARE, SPENT, 0, BOB._key, sighash_type=kind), SPENT, [0])


@pytest.mark.parametrize("kind", [2, 3, 0x81, 0x82, 0x83])
def test_Z6_other_sighash_types(kind: int) -> None:
    """Valid by consensus, but for another transaction as well."""
    refused(sign_key_path(BARE, SPENT, 0, BOB._key, sighash_type=kind))


def test_Z6_no_witness_is_no_consent() -> None:
    refused(BARE)


def test_Z6_a_signature_of_another_transaction() -> None:
    """Of the right form, but not for these bytes: twelve enclaves would vouch for nothing."""
    witness = BOB.sign(BARE, SPENT, 0).inputs[0].witness
    other = Tx(2, BARE.inputs, (TxOut(40_001, BOB.script),)).with_witness(0, witness)
    refused(other)
    refused(BARE.with_witness(0, (bytes(64),)))
    refused(BARE.with_witness(0, witness), spent=[TxOut(50_001, BOB.script), SPENT[1]])


def test_Z6_scripts_that_several_could_unlock() -> None:
    """By a script in the tree, by a script's hash, or with the right form for the wrong kind."""
    refused(BARE.with_witness(0, (b"\x51", b"\xc0" + bytes(32))))
    refused(BARE.with_witness(0, (b"\x30" * 70 + b"\x01", bytes(33))))
    refused(BARE.with_witness(1, (bytes(64),)), 1)
    refused(BARE.with_witness(1, (b"\x30" * 70 + b"\x81", bytes(33))), 1)
    refused(BARE.with_witness(1, (b"\x30" * 70 + b"\x01", bytes(33))), 1)
    hashed = [TxOut(50_000, b"\x00\x20" + bytes(32)), SPENT[1]]
    refused(BARE.with_witness(0, (bytes(64),)), spent=hashed)


def test_S7_a_script_that_anybody_unlocks() -> None:
    """Its first element is as long as a signature, and consensus takes it for any transaction."""
    address = taproot.output(BOB.internal_key, taproot.TapScript(b"\x75\x51", "drop, 1"))
    leaf = address.leaves[0]
    spent = [TxOut(50_000, address.script_pubkey), SPENT[1]]
    tx = BARE.with_witness(0, (bytes(64), leaf.script, leaf.control_block))
    verify_input(tx, spent, 0)
    refused(tx, spent=spent)


def test_S6_ecdsa_signs_all_of_it_in_the_form_that_nodes_relay() -> None:
    """Consensus takes a high s and other sighash types; with either, no quorum may decide for it."""
    key = EcdsaKey(7)
    key_hash = hashlib.new("ripemd160", hashlib.sha256(key.public).digest()).digest()
    spent = [SPENT[0], TxOut(10_000, script.p2wpkh(key_hash))]

    def signed(kind: int, high: bool = False) -> Tx:
        der = key.sign(sighash_p2wpkh(BARE, spent[1], 1, kind))
        if high:
            at = 4 + der[3]
            s = 2 * HALF_ORDER + 1 - int.from_bytes(der[at + 2 :], "big")
            der = der[:at] + b"\x02\x21\x00" + s.to_bytes(32, "big")
            der = b"\x30" + bytes([len(der) - 2]) + der[2:]
        tx = BARE.with_witness(1, (der + bytes([kind]), key.public))
        verify_input(tx, spent, 1)
        return tx

    check_consents(signed(1), spent, [1])
    refused(signed(1, high=True), 1, spent)
    for kind in (2, 3, 0x81, 0x82, 0x83):
        refused(signed(kind), 1, spent)


def test_S26_an_uncompressed_key_is_valid_in_a_block_and_no_node_relays_it() -> None:
    key = EcdsaKey(7, PublicFormat.UncompressedPoint)
    key_hash = hashlib.new("ripemd160", hashlib.sha256(key.public).digest()).digest()
    spent = [SPENT[0], TxOut(10_000, script.p2wpkh(key_hash))]
    signature = key.sign(sighash_p2wpkh(BARE, spent[1], 1, 1))
    tx = BARE.with_witness(1, (signature + b"\x01", key.public))
    verify_input(tx, spent, 1)
    refused(tx, 1, spent)
