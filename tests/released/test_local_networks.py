"""Work that a release left unfinished on a network continues: see `networks.py` in its record."""

import json

import pytest
from released_networks import RECORDS, open_network
from scenarios.trading_town import list_filled

import grail
from grail.errors import LimitMissed
from grail.page.public.shared_link import choose_link
from grail.storage.store import SHARED_LINK, MemoryStore

RELEASE = "713775d"

PRICES = [1.0, 1.02, 0.99, 1.03, 1.01, 0.98, 1.04]

PEGGED_IN = 62 * 97_968
FIRST_PART = 20 * 97_968


def make_market(net):
    traders = grail.Traders(per_step=2, size=0.002, tolerance=1)
    return grail.Market([net.app("POOL")], PRICES, traders=traders, fee_rate=0)


def list_orders(market):
    return [
        (trade.step, trade.price, min(trade.base, 0), min(trade.quote, 0))
        for trade in list_filled(market, "order")
    ]


@pytest.mark.parametrize("release", [RELEASE, "6447395"])
def test_a_served_market_continues_with_its_next_orders_and_its_agents_wallet(release):
    sim = grail.simulate()
    alice = sim.wallet("alice")
    for token in ("GOLD", "USD"):
        alice.issue(10**12, token)
    alice.create_pool("GOLD", 10**9, "USD", 2 * 10**9, name="POOL")
    simulated = make_market(sim).run(4, progress=False)

    with open_network(release, "served market") as net:
        wallet_names = [wallet.name for wallet in net.wallets()]
        market = make_market(net)
        with market.serve(net.existing("dora").keep()) as keeper:
            for _ in range(2):
                net.mine()
                keeper.step()
            assert not keeper.errors
        assert [wallet.name for wallet in net.wallets()] == wallet_names

    later_orders = [order for order in list_orders(simulated) if order[0] > 2]
    assert list_orders(market) == later_orders != []


def test_the_repeat_of_a_pending_liquidity_call_pays_once():
    with open_network(RELEASE, "pending liquidity") as net:
        dora = net.existing("dora")
        [pending_txid] = net.session.outbox.pending
        assert dora.add_liquidity(net.app("POOL"), "1_000_000 GOLD").txid == pending_txid
        net.mine()
        assert dora.balance("GOLD") == 10**10 - 10**6
        assert not list(net.session.outbox.pending)


def test_the_repeat_of_a_pending_liquidity_call_keeps_its_first_limits():
    with open_network(RELEASE, "pending liquidity") as net:
        dora, pool = net.existing("dora"), net.app("POOL")
        net.existing("alice").swap(pool, "USD", 5 * 10**7)
        net.mine()
        with pytest.raises(LimitMissed):
            dora.add_liquidity(pool, "1_000_000 GOLD")
        assert dora.balance("GOLD") == 10**10


def test_the_repeat_of_a_half_paid_peg_out_pays_the_rest():
    with open_network(RELEASE, "peg-out, first part paid") as net:
        alice = net.existing("alice")
        assert alice.balance(net.zkbtc) == PEGGED_IN - FIRST_PART
        alice.peg_out(4_000_000, net.existing("bob"))
        assert alice.balance(net.zkbtc) == PEGGED_IN - 4_000_000


def test_a_shared_web_ui_keeps_its_link():
    stored = (RECORDS / RELEASE / SHARED_LINK).read_bytes()
    store = MemoryStore()
    store.write(SHARED_LINK, stored)
    link = choose_link(store, new_code=False)
    assert {"port": link.port, "code": link.code} == json.loads(stored)
