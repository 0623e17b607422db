"""The calls that 0.16.0 left interrupted finish, and pay once: see `calls.py` in its record."""

import runpy
from contextlib import suppress

import pytest
from released_networks import RECORDS, open_network, read_networks
from scenarios.page_world import Served

from grail.bitcoin.tx import Tx
from grail.errors import GrailError

RELEASE = "6447395"
CALLS = runpy.run_path(str(RECORDS / RELEASE / "calls.py"))["CALLS"]

ALSO_RECORDED = ["payment", "swap", "block", "keyed block"]
NETWORKS = [
    *(f"{call}, {state}" for call in CALLS for state in ("unsent", "paid")),
    *(f"{call}, paid and recorded" for call in ALSO_RECORDED),
]

CHANGED_BY_PAYING = [
    "routed swap, paid",
    "block with exact purchases, paid",
    "block through an adapter, paid",
]
"""The repeat of such a call finds another route or other prices than its first run."""

PEGGED_IN = 45 * 97_968
PEG_OUT = 2_100_000


def mine_txids(net):
    """Mine a block, and return the txids of all its transactions but the coinbase."""
    net.mine()
    _, *txs = net.snapshot().moment.bitcoin.chain.blocks[-1].txs
    return [tx.txid for tx in txs]


def list_paid_txids(name):
    """Return the transactions that were in the mempool when the call was interrupted."""
    mempool = read_networks(RELEASE)[name]["mempool"]
    return [Tx.parse(bytes.fromhex(raw)).txid for raw in mempool]


@pytest.mark.parametrize("name", NETWORKS)
def test_a_retry_finishes_the_stored_transaction(name):
    with open_network(RELEASE, name) as net:
        carol = net.existing("carol")
        [stored_txid] = net.session.outbox.pending
        [receipt] = carol.retry()
        assert (receipt.txid, receipt.earlier) == (stored_txid, "unsent" not in name)
        assert carol.retry() == []
        assert mine_txids(net) == [stored_txid]


@pytest.mark.parametrize("name", [name for name in NETWORKS if name not in CHANGED_BY_PAYING])
def test_a_repeat_returns_the_stored_transaction_and_sends_no_other(name):
    with open_network(RELEASE, name) as net:
        call = CALLS[name.partition(",")[0]]
        [stored_txid] = net.session.outbox.pending
        receipt = call(net, net.existing("carol"))
        assert (receipt.txid, receipt.earlier) == (stored_txid, True)
        assert mine_txids(net) == [stored_txid]


@pytest.mark.parametrize("name", CHANGED_BY_PAYING)
def test_a_repeat_on_changed_prices_sends_no_other_transaction(name):
    with open_network(RELEASE, name) as net:
        call = CALLS[name.partition(",")[0]]
        [stored_txid] = net.session.outbox.pending
        with suppress(GrailError):  # the wallet may reject a call that it cannot recognize
            assert call(net, net.existing("carol")).txid == stored_txid
        assert mine_txids(net) == [stored_txid]


@pytest.mark.filterwarnings("ignore:a call was cut short")
@pytest.mark.parametrize("name", ["swap, paid", "block, paid and recorded"])
def test_a_paid_call_stops_another_call_only_for_a_day(name):
    with open_network(RELEASE, name) as net:
        carol, other_pool = net.existing("carol"), net.app("OTHER")
        with pytest.raises(GrailError) as caught:
            carol.swap(other_pool, "USD", 5_000)
        assert caught.value.error_code == "interrupted_call"

        net.mine(150)
        assert not carol.swap(other_pool, "USD", 5_000).earlier


@pytest.mark.parametrize("call", ["keyed swap", "keyed block"])
def test_a_key_finds_its_payment_after_more_than_a_day(call):
    with open_network(RELEASE, f"{call}, paid") as net:
        [stored_txid] = net.session.outbox.pending
        net.mine(150)
        assert CALLS[call](net, net.existing("carol")).txid == stored_txid
        assert mine_txids(net) == []


@pytest.mark.parametrize("name", ["peg-out, first part paid", "peg-out, second part unsent"])
@pytest.mark.parametrize("is_retried", [False, True])
def test_a_peg_out_in_parts_pays_only_its_rest(name, is_retried):
    with open_network(RELEASE, name) as net:
        alice = net.existing("alice")
        if is_retried:
            alice.retry()
        else:
            alice.peg_out(PEG_OUT, net.existing("bob"))
        assert alice.retry() == []
        assert alice.balance(net.zkbtc) == PEGGED_IN - PEG_OUT


def test_a_merge_in_parts_merges_the_other_coins():
    name = "merge, first part paid"
    with open_network(RELEASE, name) as net:
        alice = net.existing("alice")
        first, second = alice.retry()
        assert [first.txid] == list_paid_txids(name)
        assert mine_txids(net) == [first.txid, second.txid]
        assert len(alice.coins()) == 2


def test_a_deploy_in_parts_finishes_without_its_class_and_with_its_adapter():
    name = "deploy, adapter paid"
    with open_network(RELEASE, name) as net:
        [receipt] = net.existing("alice").retry()
        assert set(mine_txids(net)) == {*list_paid_txids(name), receipt.txid}
        assert net.existing("bob").use(net.app("ROUTER").buy(1_000, 495)).returned == 498


def test_a_failed_form_keeps_its_reason():
    with open_network(RELEASE, "failed form") as net, Served(net) as api:
        outcome = api.get("outcome", wallet="bob", key="monday")
    assert outcome["state"] == "unpaid"
    assert "below your minimum of 495,760 GOLD" in outcome["failure"]["message"]
