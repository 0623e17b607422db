"""A call that omits a callee's price gets that callee's standing price."""
# ruff: noqa: ARG002 -- an action takes `tx`

from typing import Annotated

import pytest

import grail
from grail import U64, OracleKey, Price, PriceOf, Token, action
from grail.errors import InvalidInput
from grail.page.api.apps import to_api_app
from grail.page.metrics.prices import PriceCard


class Appraiser(grail.PooledApp):
    eth: Token
    btc: Token
    usd: Token
    oracle: OracleKey

    @action
    def appraise(
        self,
        tx,
        eth: Annotated[Price, PriceOf("eth", "usd", names_token=True)],
        btc: Annotated[Price, PriceOf("btc", "usd", names_token=True)],
    ) -> U64:
        eth.require_signed(self.oracle, within=2, of=self.eth)
        btc.require_signed(self.oracle, within=2, of=self.btc)
        return eth.of(1) + btc.of(1_000)


class Broker(grail.PooledApp):
    appraiser: Appraiser

    @action
    def ask(self, tx, first: Price, second: Price) -> U64:
        return tx.call(self.appraiser.appraise(second, first))


class Client(grail.PooledApp):
    broker: Broker

    @action
    def ask(self, tx, a: Price, b: Price) -> U64:
        return tx.call(self.broker.ask(a, b))


def check_prices_reach_the_callee(network):
    alice, olga = network.wallet("alice"), network.wallet("olga")
    eth, btc, usd = (alice.issue(10**9, name).token for name in ("ETH", "WBTC", "USD"))
    appraiser = alice.deploy(Appraiser(eth=eth, btc=btc, usd=usd, oracle=olga))
    broker = alice.deploy(Broker(appraiser=appraiser), name="BROKER")
    with pytest.raises(InvalidInput, match="first is missing") as caught:
        alice.use(broker.ask())
    assert "set_price(callee" in caught.value.hint
    olga.set_price(appraiser, "2 USD per ETH", "50 USD per WBTC")
    assert alice.use(network.app("BROKER").ask()).returned == 50_002
    return alice, olga, appraiser, broker


def test_a_standing_price_reaches_a_callee_at_any_depth():
    sim = grail.simulate()
    alice, olga, appraiser, broker = check_prices_reach_the_callee(sim)
    client = alice.deploy(Client(broker=broker))
    preview = client.preview(alice, client.ask())
    sim.mine(5)
    assert alice.use(preview).returned == 50_002
    olga.set_price(appraiser, "3 USD per ETH")
    assert alice.use(client.ask()).returned == 50_003
    with pytest.raises(InvalidInput) as caught:
        olga.set_price(client, "3 USD per ETH")
    assert "callee" in caught.value.hint


@pytest.mark.nightly
def test_a_standing_price_reaches_a_callee_on_a_chain():
    with grail.local(1, 1, automine=True) as net:
        check_prices_reach_the_callee(net)
        broker = net.app("BROKER").inner
        [form] = PriceCard.from_app(broker).omit_price_parameters(to_api_app(broker)).actions
        assert not form.parameters
