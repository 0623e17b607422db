"""The hints and displays that an author meets with a first exchange."""

# ruff: noqa: ARG002 -- the classes are apps

import pickle
import sys

import matplotlib.pyplot as plt
import pytest

import grail
from grail import U64, Token, action
from grail.errors import InvalidInput
from grail.page.api.formatting import format_change_rows


class Exchange(grail.PooledApp):
    gold: Token
    usd: Token
    calls: U64 = 0
    trades = grail.Trades("gold", "usd", "sell")

    def start(self, tx):
        tx.pay_in(self.gold, 10**6)
        tx.pay_in(self.usd, 10**6)

    @action
    def sell(self, tx, token: Token, amount: U64):
        other = self.usd if token == self.gold else self.gold
        tx.pay_out(other, self.holds(other) * amount // (self.holds(token) + amount))
        tx.pay_in(token, amount)
        self.calls += 1


@pytest.fixture
def alice():
    return grail.simulate().wallet("alice")


@pytest.fixture
def tokens(alice):
    return {name: alice.issue(10**9, name.upper()).token for name in ("gold", "usd")}


@pytest.fixture
def exchange(alice, tokens):
    return alice.deploy(Exchange(**tokens))


def test_a_sent_call_runs_no_finalizer_that_could_swallow_an_interrupt(alice, exchange):
    call = exchange.sell("GOLD", 100)
    alice.use(call)
    events = []
    sys.setprofile(lambda _frame, event, _: events.append(event))
    del call
    sys.setprofile(None)
    assert "call" not in events


def test_an_unsent_call_warns_at_its_line(exchange):
    with pytest.warns(RuntimeWarning) as caught:
        exchange.sell("GOLD", 100)
    assert [warning.filename for warning in caught] == [__file__]


def test_a_trade_without_its_decorator_names_the_decorator(alice, tokens):
    class Undecorated(Exchange):
        trades = grail.Trades("gold", "usd", "swap")

        def swap(self, tx, token: Token, amount: U64):
            tx.pay_in(token, amount)

    with pytest.raises(InvalidInput) as caught:
        alice.deploy(Undecorated(**tokens))
    assert "@grail.action" in caught.value.hint


def test_an_undeclared_field_gets_its_declaration(alice):
    class Counter(grail.PooledApp):
        @action
        def add(self, tx, amount: U64):
            self.volume += amount

    with pytest.raises(InvalidInput) as caught:
        alice.deploy(Counter())
    assert "volume: U64 = 0" in caught.value.hint


def test_a_fraction_of_a_bitcoin_is_converted_in_the_hint(alice):
    with pytest.raises(InvalidInput) as caught:
        alice.transfer("zkBTC", 0.5, alice)
    assert "50000000" in caught.value.hint


def test_too_large_a_supply_points_to_decimals(alice):
    with pytest.raises(InvalidInput) as caught:
        alice.issue(10_000 * 10**18, "USD")
    assert "decimals=" in caught.value.hint


def test_an_error_class_that_grail_lacks_names_its_module():
    with pytest.raises(AttributeError, match=r"grail\.errors\.InvalidInput"):
        _ = grail.InvalidInput


def test_a_large_swap_is_rejected_with_its_price_impact(alice, exchange):
    with pytest.raises(grail.Refused, match=r"20\.00 %"):
        alice.swap(exchange, "GOLD", 250_000)


def test_a_hundred_prices_fit_on_a_screen(alice, exchange):
    for _ in range(100):
        alice.use(exchange.sell("GOLD", 100))
    assert len(str(alice.simulation.prices(exchange)).splitlines()) < 30


def test_an_empty_history_says_so(exchange):
    assert "no actions" in str(exchange.history()[:0])


def test_a_panels_title_stays_clear_of_the_panel_above(alice, exchange):
    alice.use(exchange.sell("GOLD", 100))
    upper, lower, _ = exchange.history().plot()
    upper.figure.draw_without_rendering()
    gap = upper.get_window_extent().y0 - lower.title.get_window_extent().y1
    plt.close(upper.figure)
    assert gap > 15


def test_the_web_ui_shows_a_change_of_shares_with_their_decimals(alice):
    class Faucet(grail.PooledApp):
        @action
        def take(self, tx):
            tx.mint(1_500_000)

    faucet = alice.deploy(Faucet(), name="LP", decimals=6)
    before = faucet.state
    receipt = alice.use(faucet.take())
    [(_, change)] = format_change_rows(before, faucet.state, receipt)
    assert change.endswith("1.50 LP")


def test_a_local_network_says_that_it_ends_with_its_process(capsys, monkeypatch):
    with grail.local(1, 1) as net:
        monkeypatch.setattr(sys.stderr, "isatty", lambda: True)
        net.save("today")
        net.save("tomorrow")
        assert capsys.readouterr().err.count("in memory") == 1
        with pytest.raises(InvalidInput) as caught:
            pickle.dumps(net)
    assert "grail devnet up" in caught.value.hint
