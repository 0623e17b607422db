"""The digests are those of hashlib, and of OP_SHA256 in Bitcoin Core."""

import hashlib

import pytest
from htlc import Htlc

import grail
from grail.bitcoin import addresses, script, taproot
from grail.bitcoin.tx import Tx, TxIn, sighash
from grail.crypto.schnorr import NUMS, KeyPair
from grail.errors import Unsatisfied
from grail.types import TxOut
from grail_devnet import Devnet

PREIMAGE = bytes(range(255, 223, -1))  # as a number, it is above the field's prime
DIGEST = hashlib.sha256(PREIMAGE).digest()
OP_SIZE, OP_SHA256 = 0x82, 0xA8


def test_the_receiver_claims_with_the_preimage_and_the_sender_refunds_after_the_deadline():
    net = grail.simulate()
    alice, bob = net.wallet("alice"), net.wallet("bob")
    htlc = alice.deploy(Htlc())
    for digest in (DIGEST, bytes([DIGEST[0] ^ 0x80]) + DIGEST[1:]):
        alice.use(htlc.lock(bob, digest, 50_000, blocks=10))
    for who, call in [
        (bob, htlc.claim(1, bytes(32))),
        (bob, htlc.claim(2, PREIMAGE)),
        (alice, htlc.claim(1, PREIMAGE)),
        (alice, htlc.refund(1)),
    ]:
        with pytest.raises(Unsatisfied):
            who.use(call)
    assert bob.use(htlc.claim(1, PREIMAGE)).gets == {"sats": 51_000}
    assert htlc.history()[-1].events[0].preimage == PREIMAGE
    net.mine(11)
    with pytest.raises(Unsatisfied):
        bob.use(htlc.refund(2))
    assert alice.use(htlc.refund(2)).gets == {"sats": 51_000}


@pytest.mark.nightly
@pytest.mark.devnet
def test_the_secret_of_a_claim_opens_a_bitcoin_script(tmp_path, monkeypatch):
    """Bob has the secret, and locks bitcoin in a script. Alice locks sats in the app."""
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    key, op = KeyPair.generate(), script.Op
    hashlock = bytes([OP_SIZE, *script.push(bytes([32])), op.EQUALVERIFY])
    hashlock += bytes([OP_SHA256, *script.push(DIGEST), op.EQUALVERIFY])
    hashlock += bytes([*script.push(bytes(key.public)), op.CHECKSIG])
    output = taproot.output(NUMS, taproot.TapScript(hashlock))
    [leaf], locked = output.leaves, TxOut(60_000, output.script_pubkey)
    with (
        Devnet("htlc", operators=1, quorum=1, progress=lambda _: None) as devnet,
        grail.connect(devnet.file, progress=False, funds=10_000_000) as net,
    ):
        alice, bob = net.wallet("alice"), net.wallet("bob")
        net.mine()
        htlc = alice.deploy(Htlc(), name="HTLC")
        paid = bob.pay(60_000, addresses.to_address(locked.script, net.session.network.chain.hrp))
        funding = Tx.parse(devnet.node.getrawtransaction(paid.txid))
        net.mine()
        alice.use(htlc.lock(bob, DIGEST, 50_000, blocks=10))
        net.mine()
        bob.use(htlc.claim(htlc.positions[0], PREIMAGE))
        net.mine()

        learnt = net.app("HTLC").history()[-1].events[0].preimage  # without the app's class
        spent = TxIn(funding.outpoint(funding.outputs.index(locked)))
        tx = Tx(2, (spent,), (TxOut(59_000, alice.script),))
        signature = key.sign(sighash(tx, [locked], 0, leaf_hash=leaf.leaf_hash))
        wrong, right = (
            tx.with_witness(0, leaf.witness([signature, bytes(each)])).serialize()
            for each in (DIGEST, learnt)
        )
        [verdict] = devnet.node.call("testmempoolaccept", [wrong.hex()])
        assert "OP_EQUALVERIFY" in verdict["reject-reason"]
        devnet.node.sendrawtransaction(right)
        net.mine()
        assert devnet.node.gettxout(tx.outpoint(0), mempool=False) is not None
