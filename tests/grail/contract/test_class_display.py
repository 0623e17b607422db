"""An app's class and its undeployed instances show their fields, without compiling."""

from IPython.core.formatters import DisplayFormatter
from scenarios.card_apps import Bank, Exchange, read_card

import grail
from grail import U64, Call, PooledApp, action


def test_a_class_shows_its_fields_and_how_to_deploy_it():
    text = read_card(Exchange)
    assert "btc: Token required usd: Token required fee_bps: U64 30 default" in text
    assert "sell(token: Token, amount: U64)" in text
    assert "wallet.deploy(Exchange(btc=…, usd=…), coins=…, dollars=…)" in text
    assert DisplayFormatter().format(Exchange)[0]["text/html"] == Exchange._repr_html_()
    assert "balances: Map[Owner, U64] starts empty" in read_card(Bank)
    assert "Keeps <b>deposits</b>." in read_card(Bank)


def test_an_instance_shows_its_values_by_name():
    sim = grail.simulate()
    alice = sim.wallet("alice")
    assert (
        repr(Exchange(btc=sim.zkbtc, usd=alice.issue(5, "USD"))) == "Exchange(btc=zkBTC, usd=USD)"
    )
    assert "btc: Token zkBTC usd: Token required" in read_card(Exchange(btc=sim.zkbtc))
    assert repr(Bank(balances={alice: 5}, token=object())) == (
        "Bank(balances={alice: 5}, token=object(...))"
    )
    assert len(repr(Bank(balances=dict.fromkeys(range(10_000), 1)))) < 100


def test_seals_and_arguments_of_start_are_not_shown():
    class Game(PooledApp):
        answer: grail.Seal

        def start(self, tx: Call, salt: U64):
            pass

    game = Game(answer=271828, salt=314159)
    assert repr(game) == "Game(answer=..., salt=...)"
    assert not any(digits in read_card(game) for digits in ("271", "314"))


def test_an_own_constructor_is_followed():
    class Sale(PooledApp):
        price: U64

        def __init__(self, dollars):
            self.price = 100 * dollars

    assert repr(Sale(2)) == "Sale(price=200)"
    assert "wallet.deploy(Sale(dollars=…))" in read_card(Sale)


def test_a_class_that_cannot_compile_has_a_card():
    class Draft(PooledApp):
        rate: "Missing"  # noqa: F821

        @action
        def run(self, tx, size: float | None):
            raise SystemExit(tx, size)

    assert "rate: Missing required" in read_card(Draft())
    assert "run(size: float | None)" in read_card(Draft)
