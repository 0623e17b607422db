"""`Market.serve`: the agents on a chain."""

from collections import Counter

import pytest
from scenarios.oracle_booth import open_booth
from scenarios.public_world import VisitorClient
from scenarios.trading_town import list_filled

import grail
from grail.errors import DecodeError, InvalidInput, NotOnThisNetwork
from grail.payments.open_psbts import HOLD_SECONDS

PRICES = grail.random_walk(6, volatility=0.01, seed=2)


def open_pools(net, *names):
    """Alice opens a pool for each name, and gives Dora tokens."""
    alice, dora = net.wallet("alice"), net.wallet("dora")
    for token in ("GOLD", "USD"):
        alice.issue(10**12, token)
        alice.transfer(token, 10**10, dora)
    for name in names:
        net.mine()
        alice.create_pool("GOLD", 10**9, "USD", 2 * 10**9, name=name)
    net.mine()
    return alice, dora


def make_market(net, *names, prices=PRICES, per_step=2):
    traders = grail.Traders(per_step=per_step, size=0.002, tolerance=1)
    return grail.Market(map(net.app, names), prices, traders=traders, fee_rate=0)


def list_orders(market):
    return [
        (trade.step, trade.price, min(trade.base, 0), min(trade.quote, 0))
        for trade in list_filled(market, "order")
    ]


@pytest.fixture
def net():
    with grail.local(1, 1, proofs=False) as net:
        yield net


def test_a_restarted_market_goes_on_with_the_trades_of_a_simulation(net):
    sim = grail.simulate()
    open_pools(sim, "POOL")
    simulated = make_market(sim, "POOL").run(4, progress=False)
    alice, dora = open_pools(net, "POOL")
    alices_coins = list(alice.coins())

    markets = []
    for _ in range(2):
        markets.append(market := make_market(net, "POOL"))
        with market.serve(dora.keep()) as keeper:
            keeper.step()  # this block has had its step, or is older than the market
            for _ in range(2):
                net.mine()
                keeper.step()
            assert not keeper.errors
    first, second = markets
    assert {trade.step for trade in first.trades} == {1, 2}
    assert [*list_orders(first), *list_orders(second)] == list_orders(simulated) != []

    reserves = net.app("POOL").reserves
    trades = [*first.trades, *second.trades]
    assert reserves["GOLD"] == 10**9 - sum(trade.base for trade in trades)
    assert reserves["USD"] / reserves["GOLD"] == pytest.approx(2 * PRICES[4], rel=0.004)
    paid = sum(max(-trade.base, 0) * 2 * PRICES[2] + max(-trade.quote, 0) for trade in first.trades)
    assert first.exchanges["POOL"]["fees"] == pytest.approx(0.003 * paid, rel=1e-3)

    [agents] = (wallet for wallet in net.wallets() if wallet.name.startswith("market-"))
    assert dora.balance("GOLD") + agents.balance("GOLD") + reserves["GOLD"] == 11 * 10**9
    assert [coin.outpoint for coin in alice.coins()] == [coin.outpoint for coin in alices_coins]


def test_the_agents_leave_half_of_each_exchanges_calls_to_people(net):
    alice, dora = open_pools(net, "ONE", "TWO")
    market = make_market(net, "ONE", "TWO", per_step=40)
    market.serve(dora.keep())
    net.mine()
    half = net.session.configuration.max_unconfirmed // 2
    assert Counter(trade.exchange for trade in list_filled(market)) == {"ONE": half, "TWO": half}
    assert alice.swap("ONE", "USD", 1_000).amount_out


def test_the_agents_wait_for_a_visitors_psbt_but_not_for_ever(net):
    alice, dora = open_pools(net, "POOL")
    now = 0
    net.session.open_psbts.clock = lambda: now
    market = make_market(net, "POOL", per_step=1)
    page = net.public_page(faucet=1_000_000, faucet_tokens=["9000 USD"], faucet_wallet=alice)
    visitor = VisitorClient(page)
    visitor.connect()
    visitor.post("faucet")
    net.mine()
    market.serve(dora.keep())
    swap = {"pools": ["POOL"], "give": "USD", "amount": "1000"}

    needed = visitor.prepare("swap", **swap)
    net.mine()
    assert not list_filled(market)
    visitor.submit(needed)

    now += HOLD_SECONDS - 1
    visitor.prepare("swap", **swap)  # for the pool's next state
    net.mine()
    assert not list_filled(market)
    now += 1
    net.mine()
    assert {trade.step for trade in list_filled(market)} == {3}


def test_an_oracle_follows_and_a_functions_error_stops_no_trade():
    with grail.local(1, 1, proofs=False, automine=True) as net:
        alice, olga, eth, _, booth = open_booth(net)
        olga.set_price(booth, "2000 USD per ETH")
        traders = grail.Traders(per_step=3, tolerance=1)
        market = grail.Market(
            booth, [2000, 2001, 2002], traders=traders, fee_rate=0, oracle=olga, lag=1
        )
        market.on_step(lambda step: 1 / (step.number - 2))
        keeper = market.serve(alice.keep())
        for step in (1, 2):
            net.mine()
            keeper.step()  # the step's own calls have mined blocks
            assert list_filled(market)[-1].step == step
        assert booth.price_of(eth) == pytest.approx(2001)
        net.mine()
        assert [type(each.error) for each in keeper.errors] == [ZeroDivisionError, InvalidInput]


def test_each_mistake_is_rejected_before_anything_is_paid(net):
    _, dora = open_pools(net, "POOL")
    market = make_market(net, "POOL")
    poor = net.wallet("poor")
    for mistake in (dora, poor.keep()):
        with pytest.raises(InvalidInput):
            market.serve(mistake)
    assert not net.mempool()
    for call in (market.run, lambda: market.positions):
        with pytest.raises(NotOnThisNetwork):
            call()

    keeper = market.serve(dora.keep())
    store = net.session.store
    [name] = (name for name in store.list_names("wallets") if name.endswith(".market"))
    store.write(f"wallets/{name}", b'{"format": 1}')
    with pytest.raises(DecodeError):
        market.serve(keeper)
