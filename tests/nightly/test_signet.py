"""Nodes, headers and wallets on a private signet, with real nodes."""

from __future__ import annotations

import time
from dataclasses import replace
from types import SimpleNamespace

import pytest
from drivers.own_bitcoind import OwnBitcoind
from drivers.private_signet import ACCOUNT, CHALLENGE, SignetMiner, ground
from generators.ecdsa_key import EcdsaKey
from harness.waiting import until

from grail.bitcoin.network import SIGNET, Network
from grail.bitcoin.spv import Header, HeaderChain, PinnedHeader, bits_from_target, target_from_bits
from grail.errors import Incorrect, NodeUnfit
from grail.node.own_node import NodeChain, check_node_requirements, find_pinned_header
from grail.protocol.charms.app import Contract
from grail.wallet.account import Account
from grail.wallet.ledger import Ledger

pytestmark = pytest.mark.nightly


@pytest.fixture(scope="module")
def signet(tmp_path_factory):
    """The miner's node, and a user's node that is its peer."""
    with OwnBitcoind(tmp_path_factory.mktemp("a"), challenge=CHALLENGE) as first:
        miner, folder = SignetMiner(first.node), tmp_path_factory.mktemp("b")
        with OwnBitcoind(folder, challenge=CHALLENGE, peers=[first.peer], login="a:b") as own:

            def synced() -> None:
                until(lambda: own.node.getbestblockhash() == first.node.getbestblockhash())

            synced()
            yield SimpleNamespace(miner=miner, own=own, node=own.node, synced=synced)


def test_a_node_names_its_challenge(signet) -> None:
    call, node = signet.node.portal.call, signet.node.inner
    assert call(check_node_requirements, node) == NodeChain(SIGNET, CHALLENGE)
    assert signet.node.getblockhash(0) == SIGNET.genesis_hash
    with pytest.raises(NodeUnfit, match=CHALLENGE.hex()):
        call(check_node_requirements, node, NodeChain(SIGNET, b"\x51"))


def test_headers_prove_work_but_not_the_signets_signature(signet) -> None:
    """The limit that docs/how-to/bitcoin-node.md states."""
    node = signet.miner.node
    coin = signet.miner.pay([(ACCOUNT.address, 100_000)]).outpoint(0)
    headers = HeaderChain(SIGNET, node.portal.call(find_pinned_header, node.inner, SIGNET, coin))
    tip = headers.extend_raw(node.headers(1, node.getblockcount()), time.time() + 7_200)
    assert tip.hash == node.getbestblockhash()
    forged = signet.miner.block(EcdsaKey(1))
    assert node.call("submitblock", forged.hex()) == "bad-signet-blksig"
    assert headers.extend_raw([forged[:80]]).height == tip.height + 1


@pytest.mark.parametrize(("spacing", "harder"), [(1, 4), (400, 2), (100_000, 1)])
def test_the_target_follows_the_times_but_stays_below_the_limit(spacing, harder) -> None:
    chain, limit = replace(SIGNET, retarget_interval=4), SIGNET.pow_limit_bits
    last = Header(1, SIGNET.genesis_hash, bytes(32), 1_700_000_000, limit, 0)
    headers = HeaderChain(chain, PinnedHeader(4, last))
    bits = bits_from_target(target_from_bits(limit) // harder)
    for each in (limit, limit, limit, bits):
        last = replace(last, previous=last.hash, time=last.time + spacing, bits=each)
        if each != limit:
            with pytest.raises(Incorrect, match="bits"):
                headers.extend([replace(last, bits=limit)])
        headers.extend([last := ground(last)])
    assert headers.tip.height == 8


def test_a_wallet_keeps_its_own_payments_only(signet) -> None:
    alice, node = Account.generate("alice", SIGNET), signet.node
    assert alice.address.startswith("tb1p")
    others = [Account.generate("x", SIGNET).address for _ in range(5)]
    theirs = [signet.miner.pay([(each, 10_000)], confirm=False).txid for each in others]
    ours = signet.miner.pay([(alice.address, 50_000)])
    signet.synced()
    zkbtc = Contract(bytes(32), bytes(32))
    ledger = Ledger(node.inner, Network(SIGNET, ours.outpoint(0)), zkbtc, selective=True)
    ledger.watch_scripts([alice.script])
    node.portal.call(ledger.follow_node)
    assert [coin.sats for coin in ledger.list_coins(alice.script)] == [50_000]
    assert ledger.select_absent_txids(theirs) == theirs
    assert ledger.build_inclusion_proof(ours.txid) == node.inclusion(
        ours.txid, node.getbestblockhash()
    )
