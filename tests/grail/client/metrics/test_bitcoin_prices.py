"""A price of bitcoin is shown in the unit in which it is entered."""

from typing import Annotated

import pytest

import grail


class SatsDesk(grail.PooledApp):
    usd: grail.Token
    oracle: grail.OracleKey

    @grail.action
    def sell(self, tx, price: Annotated[grail.Price, grail.PriceOf("sats", "usd")]):
        price.require_signed(self.oracle, within=1)
        tx.pay_in(grail.SATS, 10_000)
        tx.pay_out(self.usd, price.of(10_000))


class TokenDesk(grail.PooledApp):
    btc: grail.Token
    usd: grail.Token
    oracle: grail.OracleKey

    @grail.action
    def sell(self, tx, price: Annotated[grail.Price, grail.PriceOf("btc", "usd")]):
        price.require_signed(self.oracle, within=1)
        tx.pay_in(self.btc, 10_000)
        tx.pay_out(self.usd, price.of(10_000))


@pytest.mark.parametrize("decimals", [0, 6])
@pytest.mark.parametrize("base", ["sats", "zkBTC"])
def test_a_price_of_bitcoin_is_shown_per_btc(base, decimals):
    sim = grail.simulate()
    olga = sim.wallet("olga")
    usd = olga.issue("1000 USD", "USD", decimals=decimals).token
    if base == "sats":
        desk = olga.deploy(SatsDesk(usd=usd, oracle=olga))
    else:
        desk = olga.deploy(TokenDesk(btc=sim.zkbtc, usd=usd, oracle=olga))
    olga.set_price(desk, "60000 USD per BTC")

    assert "60,000.00 USD per BTC" in str(desk.metrics())
    assert desk.metrics().history().to_frame()[f"price {base}"].iloc[-1] == 60_000
