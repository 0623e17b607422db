"""Bitcoin Core and BDK sign for watch-only wallets, on a devnet with real proofs."""

import json
import secrets

import pytest
from drivers.outside_wallet import ACCOUNT, OutsideWallet
from harness.skips import import_peer
from sample_apps.pawnshop import open_pawnshop
from scenarios.public_world import VisitorClient

import grail
from grail.errors import InvalidInput
from grail_devnet.devnet import Devnet

pytestmark = pytest.mark.nightly


@pytest.fixture(scope="module")
def net(tmp_path_factory):
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("XDG_STATE_HOME", str(tmp_path_factory.mktemp("s")))
        with (
            Devnet("signers", operators=2, quorum=2, progress=str) as devnet,
            grail.connect(devnet.file, progress=False, funds=10**7) as net,
        ):
            open_pawnshop(net)
            alice = net.wallet("alice")
            deposit = alice.deposit(5_000_000)
            net.mine(6)
            alice.peg_in(deposit)
            net.mine()
            alice.create_pool("zkBTC", 4_000_000, "USD", 40_000_000, name="POOL")
            net.mine()
            yield net


def open_core(net):
    """Return the public descriptor as Core writes it, and a signer."""

    def rpc(*arguments):
        return net.portal.call(net.session.node.call, *arguments)

    keys = OutsideWallet(secrets.token_hex())
    private = f"tr({keys.root}/{ACCOUNT}/0/*)"
    public = rpc("getdescriptorinfo", keys.descriptor)["descriptor"]
    print(rpc("getnetworkinfo")["subversion"])
    return public, lambda psbt: rpc("descriptorprocesspsbt", psbt, [private])


def open_bdk(_net):
    """Return the public descriptor as BDK writes it, and a signer."""
    bdk = import_peer("bdkpython")
    kind = bdk.NetworkKind.TEST
    root = bdk.DescriptorSecretKey(kind, bdk.Mnemonic(bdk.WordCount.WORDS12), None)
    receiving, change = (
        bdk.Descriptor.new_bip86(root, keychain, kind)
        for keychain in (bdk.KeychainKind.EXTERNAL, bdk.KeychainKind.INTERNAL)
    )
    wallet = bdk.Wallet(receiving, change, bdk.Network.REGTEST, bdk.Persister.new_in_memory())
    options = bdk.SignOptions(
        trust_witness_utxo=False,
        assume_height=None,
        allow_all_sighashes=False,
        try_finalize=False,
        sign_with_tap_internal_key=True,
        allow_grinding=True,
    )

    def sign(psbt):
        parsed = bdk.Psbt(psbt)
        wallet.sign(parsed, options)
        return parsed.serialize()

    return wallet.public_descriptor(bdk.KeychainKind.EXTERNAL), sign


@pytest.mark.parametrize("open_signer", [open_core, open_bdk])
def test_a_real_wallet_signs_a_deposit_a_swap_a_loan_and_a_peg_out(net, open_signer):
    descriptor, sign = open_signer(net)
    name = open_signer.__name__.removeprefix("open_")
    carol = net.import_wallet(name, descriptor, signer=sign)
    net.wallet("alice").transfer("GOLD", 10, carol)
    net.faucet(carol, 1_000_000)

    def confirm(label, result):
        net.mine()
        assert net.tx_status(result.txid).state == "confirmed"
        print(f"{name}: {label} {result.txid} confirmed")
        return result

    deposit = confirm("deposit", carol.deposit(300_000))
    unused = carol.deposit(50_000, delay=144)
    net.mine(6)
    confirm("peg-in", carol.peg_in(deposit))
    swap = confirm("swap", carol.swap("POOL", "zkBTC", 10_000))
    loan = carol.prepare.use(net.app("SHOP").borrow("100 USD", 10))
    confirm("loan", carol.submit(sign(loan.psbt)))
    sats = carol.balance().sats
    peg_out = confirm("peg-out", carol.peg_out(100_000))
    balance = carol.balance()
    assert (balance.units("USD"), balance.units("GOLD")) == (swap.amount_out + 10_000, 0)
    assert balance.sats - sats == 100_000 - peg_out.fee

    net.mine(144)
    if open_signer is open_core:
        with pytest.raises(InvalidInput, match="no signature"):
            carol.recover(unused)
    else:
        confirm("recovery", carol.recover(unused))


@pytest.mark.parametrize("open_signer", [open_core, open_bdk])
def test_a_real_wallet_connects_to_a_public_web_ui(net, open_signer):
    descriptor, sign = open_signer(net)
    visitor = VisitorClient(net.public_page())
    issued = visitor.post("challenge", descriptor=descriptor)
    signed = sign(issued["psbt"])
    psbt = signed if isinstance(signed, str) else json.dumps(signed)
    answer = visitor.post(
        "connect", descriptor=descriptor, challenge=issued["challenge"], psbt=psbt
    )
    assert answer["address"] in issued["message"]
