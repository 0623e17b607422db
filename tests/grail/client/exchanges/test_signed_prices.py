"""Exchanges whose trades take an oracle's signed price."""

import pickle

import pytest
from scenarios.oracle_booth import open_booth

import grail
from grail import U64, Call, OracleKey, Price, Token, action
from grail.errors import InvalidInput, LimitMissed
from grail.examples.apps.uniswap_v2 import Pair


@pytest.fixture(params=["simulation", "chain"])
def net(request):
    is_chain = request.param == "chain"
    with grail.local(1, 1, proofs=False, automine=True) if is_chain else grail.simulate() as net:
        yield net


def test_quotes_swaps_and_the_history_use_the_standing_price_of_their_time(net):
    alice, olga, eth, usd, booth = open_booth(net)
    with pytest.raises(InvalidInput) as missing:
        booth.quote(eth, "1 ETH")
    assert "set_price" in missing.value.hint

    olga.set_price(booth, "2100 USD per ETH")
    quote = booth.quote(eth, "1 ETH")
    assert quote.amount_out == net.route(eth, usd, "1 ETH").amount_out == 2_095_800_000
    receipt = alice.swap(booth, eth, "1 ETH")
    assert pickle.loads(pickle.dumps(receipt)).amount_out == 2_095_800_000
    old_view = net.pool(booth)

    olga.set_price(booth, "1500 USD per ETH")
    assert old_view.price == pytest.approx(21, rel=1e-5)
    with pytest.raises(LimitMissed):
        alice.swap(quote)
    net.mine(5)  # the earlier signatures expire
    assert alice.swap(booth, usd, buy="0.998 ETH").amount_in == 1_500_000_000

    with alice.together() as t:
        t.swap(booth, eth, "1 ETH")
    assert t.gets["USD"] == 1_497_000_000
    olga.set_price(booth, "900 USD per ETH")
    deploy, *trades = (point.price for point in net.prices(booth))
    assert deploy is None
    assert trades == pytest.approx([21, 15, 15], rel=1e-5)


def test_a_market_sets_the_lagging_price():
    _, olga, _, _, booth = open_booth(grail.simulate())
    olga.set_price(booth, "2000 USD per ETH")
    prices = [2000, 2001, 2002, 2001]
    traders = grail.Traders(per_step=4, tolerance=1)
    market = grail.Market([booth], prices, traders=traders, fee_rate=0, oracle=olga, lag=1)
    sales = [trade for trade in market.run(progress=False).trades if trade.base < 0]
    assert len({trade.step for trade in sales}) > 1
    for trade in sales:
        assert trade.quote / -trade.base == pytest.approx(prices[trade.step - 1] * 0.00998, 1e-5)


def test_compare_needs_a_function_that_moves_the_oracle():
    _, olga, _, _, booth = open_booth(grail.simulate())
    olga.set_price(booth, "2000 USD per ETH")
    with pytest.raises(InvalidInput) as error:
        grail.compare([booth], [1, 1.05], progress=False)
    assert "on_step" in error.value.hint

    def follow(sim, app, price):
        sim.wallet("olga").set_price(app, f"{price * 100:.2f} USD per ETH")

    result = grail.compare([booth], [1, 1.05], traders=None, on_step=follow, progress=False)
    assert result.to_frame().iloc[-1]["result"] == pytest.approx(0)


def test_an_inherited_declaration_takes_no_price_since_the_id_would_change():
    class Heir(Pair):
        oracle: OracleKey

        @action
        def sell(self, tx: Call, token: Token, amount: U64, price: Price):
            price.require_signed(self.oracle, within=1)
            super().sell(tx, token, amount)

    class Repeater(Heir):
        trades = grail.Trades("token0", "token1", "sell")

    sim = grail.simulate()
    alice, olga, eth, usd, _ = open_booth(sim)
    heir, repeater = (
        alice.deploy(
            app(token0=eth, token1=usd, keeper=alice, oracle=olga), amount0=10**9, amount1=10**9
        )
        for app in (Heir, Repeater)
    )
    with pytest.raises(InvalidInput, match="not an exchange"):
        sim.pool(heir)
    with pytest.raises(InvalidInput) as error:
        repeater.quote(eth, "1 ETH")
    assert "PriceOf" in error.value.hint


def test_an_order_desk_rejects_an_exchange_with_a_signed_price():
    sim = grail.simulate()
    alice, olga, _, _, booth = open_booth(sim)
    olga.set_price(booth, "2000 USD per ETH")
    with pytest.raises(InvalidInput, match="signed price"):
        grail.OrderDesk.deploy(sim, alice, booth)
