"""A price of another pair must not reach a call."""

from typing import Annotated

import cloudpickle
import pytest
from sample_apps.pawnshop import Pawnshop, open_pawnshop

import grail
from grail import U64, OracleKey, Price, PriceOf, Token, action
from grail.apps.lending.bank import Bank
from grail.errors import InvalidInput


def define_ticker(base, quote):
    class Ticker(grail.PooledApp):
        gold: Token
        usd: Token
        oracle: OracleKey
        last: U64 = 0

        @action
        def tick(self, tx):
            self.last = tx.height

        def value(self, price: Annotated[Price, PriceOf(base, quote)]) -> U64:
            return price.of(100)

    return Ticker


Ticker = define_ticker("gold", "usd")
InvertedTicker = define_ticker("usd", "gold")


@pytest.fixture(scope="module", params=["simulation", "chain"])
def net(request):
    is_chain = request.param == "chain"
    with grail.local(1, 1, automine=True, proofs=False) if is_chain else grail.simulate() as net:
        for name in ("USD", "GOLD"):
            net.wallet("olga").issue(1_000, name)
        yield net


def deploy(net, app):
    return net.wallet("olga").deploy(app(gold="GOLD", usd="USD", oracle="olga"))


def test_an_oracle_rejects_an_undeclared_pair(net):
    ticker = deploy(net, Ticker)
    oracle = grail.Oracle()
    for text, of in [
        ("0.05 GOLD per USD", None),
        ("20 USD per BTC", None),
        ("0.05 GOLD", net.token("USD")),
    ]:
        with pytest.raises(InvalidInput, match="USD per GOLD") as rejected:
            oracle.sign(ticker, text, of=of)
        stored = int(rejected.value.hint.split()[-1])
        assert oracle.sign(ticker, stored, of=of).value == stored
    for text in ("20 USD per GOLD", "20 units per GOLD"):
        assert ticker.value(oracle.sign(ticker, text)) == 2_000


def test_a_price_per_btc_fits_wrapped_btc_that_counts_sats(net):
    olga = net.wallet("olga")
    olga.issue(1_000, "WBTC", decimals=8)
    olga.issue(1_000, "XBTC", decimals=6)
    wrapped, scaled = (
        olga.deploy(Ticker(gold=name, usd="USD", oracle="olga")) for name in ("WBTC", "XBTC")
    )
    oracle = grail.Oracle()
    assert oracle.sign(wrapped, "20 USD per BTC") == oracle.sign(wrapped, "20 USD per WBTC")
    with pytest.raises(InvalidInput, match="USD per XBTC"):
        oracle.sign(scaled, "20 USD per BTC")


def test_a_parameter_without_a_declaration_may_take_any_pair(net):
    class TwoWay(Ticker):
        def back(self, price: Price) -> U64:
            return price.of(100)

    ticker = deploy(net, TwoWay)
    assert ticker.back(grail.Oracle().sign(ticker, "0.05 GOLD per USD")) == 5


def test_an_old_handle_keeps_no_price_of_a_corrected_declaration(net):
    olga = net.wallet("olga")
    contract = deploy(net, Ticker).contract
    old = net.app(contract, InvertedTicker)
    olga.set_price(old, "0.05 GOLD per USD")
    assert old.value() == 5
    corrected = net.app(contract, Ticker)
    olga.set_price(corrected, "15 USD per GOLD")
    assert corrected.value() == 1_500
    with pytest.raises(InvalidInput, match="price is missing"):
        old.value()


@pytest.mark.parametrize("net", ["simulation"], indirect=True)
def test_a_pickle_keeps_a_corrected_declaration(net):
    contract = deploy(net, InvertedTicker).contract
    net.wallet("olga").set_price(net.app(contract, Ticker), "15 USD per GOLD")
    assert cloudpickle.loads(cloudpickle.dumps(net)).app(contract).value() == 1_500


def test_a_wrappers_missing_price_says_which_oracle_its_callee_needs():
    class Broker(grail.PooledApp):
        gold: Token
        usd: Token
        shop: Pawnshop

        @action
        def sell(self, tx, price: Price):
            tx.pay_in(self.gold, 1)
            tx.call(self.shop.sell(1, price))

    sim = grail.simulate()
    alice = sim.wallet("alice")
    broker = alice.deploy(Broker(shop=open_pawnshop(sim), gold="GOLD", usd="USD"))
    alice.use(broker.sell())  # with the shop's standing price

    oracle = grail.Oracle()
    shop = alice.deploy(Pawnshop(gold="GOLD", usd="USD", oracle=oracle))
    broker = alice.deploy(Broker(shop=shop, gold="GOLD", usd="USD"))
    with pytest.raises(InvalidInput, match="price is missing") as caught:
        alice.use(broker.sell())
    assert "callee" in caught.value.hint
    alice.use(broker.sell(oracle.sign(shop, "20 USD per GOLD")))
    assert broker.state.holds["USD"] == 2_000


def test_the_view_of_loans_has_a_price_that_no_call_has_used_yet():
    sim = grail.simulate()
    olga = sim.wallet("olga")
    usd, gold = (olga.issue(1_000, name).token for name in ("USD", "GOLD"))
    rules = Bank(asset=usd, collateral=gold, oracle=olga, least=1)
    bank = olga.deploy(rules, price="20 USD per GOLD")
    olga.set_price(bank, "20 USD per GOLD")
    assert sim.loans(bank).coming == []
    olga.set_price(bank, "12 USD per GOLD")
    assert sim.loans(bank, 5).coming == [12 * 10**8, 5]
