"""Repeated written amounts and signed prices skip checks, but get the verdict of a first call."""

from itertools import product
from typing import Annotated
from unittest.mock import patch

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

import grail
from grail import I64, U64, AmountOf, Token, action
from grail.apps.lending.bank import Bank
from grail.crypto import babyjub
from grail.errors import InvalidInput, Unsatisfied
from grail.simulation.engine.arguments import SimulatedReader


class Till(grail.PooledApp):
    btc: Token
    usd: Token
    balance: I64 = 0
    trades = grail.Trades("btc", "usd", "sell")

    @action
    def sell(self, tx, is_btc: bool, amount: U64):
        tx.pay_in(self.btc if is_btc else self.usd, amount)

    @action
    def give(self, tx, token: Token, amount: Annotated[U64, AmountOf("token")]):
        tx.pay_in(token, amount)

    @action
    def tip(self, tx, amount: Annotated[U64, AmountOf("sats")]):
        tx.pay_in(grail.SATS, amount)

    @action
    def note(self, _, amount: Annotated[I64, AmountOf("usd")]):
        self.balance = amount

    @action
    def undeclared(self, tx, side: U64, amount: U64):
        tx.pay_in(self.usd if side == 0 else self.btc, amount)


CALLS = [
    ("sell", True),
    ("sell", False),
    ("give", "USD"),
    ("give", "zkBTC"),
    ("tip",),
    ("note",),
    ("undeclared", 0),
]
UNITS = ["USD", "EUR", "BTC", "sats", "sats of zkBTC", "units", "units of USD", "NONE", ""]


def deploy_till():
    sim = grail.simulate()
    alice = sim.wallet("alice")
    alice.issue(10**12, "USD", decimals=6)
    alice.issue(10**12, "EUR", decimals=2)
    sim.mint(sim.zkbtc, 10**9, to=alice)
    return alice, alice.deploy(Till(btc=sim.zkbtc, usd="USD"))


def get_outcome(read):
    try:
        arguments = read()
    except InvalidInput as exc:
        return type(exc), str(exc), exc.hint
    return type(arguments), arguments


def assert_readers_agree(app, name, *args, **kwargs):
    target = getattr(app, name)
    world = target.simulation.world

    def read_fully():
        parsed = SimulatedReader(world, target.deployed).read(target.method, args, kwargs)
        return target.parameters.convert(parsed, args, kwargs)

    outcome = get_outcome(lambda: target.parameters.read(world, args, kwargs))
    assert outcome == get_outcome(read_fully)


def compare_all_units(app):
    for _, call, unit in product(range(2), CALLS, UNITS):
        assert_readers_agree(app, *call, f"2 {unit}")


def test_any_amount_is_read_as_the_full_reader_reads_it():
    _, app = deploy_till()
    compare_all_units(app)
    limits = st.sampled_from([-(2**63) - 1, -(2**63), -1, 0, 2**63, 2**64 - 1, 2**64])
    numbers = limits | st.integers(0, 10**6) | st.text("0159.,_ e-", max_size=8)

    @settings(max_examples=300, derandomize=True)
    @given(st.sampled_from(CALLS), numbers, st.sampled_from(UNITS))
    def check(call, number, unit):
        text = f"{number} {unit}"
        assert_readers_agree(app, *call, text)
        assert_readers_agree(app, *call, amount=text)
        assert_readers_agree(app, *call, text, amount=text)

    check()


def test_an_accepted_unit_is_checked_again_when_its_name_moves_to_another_token():
    alice, app = deploy_till()
    compare_all_units(app)
    with alice.simulation.undo():
        alice.issue(10**9, "USD", decimals=2)
        with pytest.raises(InvalidInput):
            alice.use(app.note("2 USD"))
        compare_all_units(app)
    compare_all_units(app)


def test_only_the_first_amount_of_a_declared_token_needs_the_full_reader():
    alice, app = deploy_till()
    alice.use(app.sell(False, "1 USD"))
    with patch.object(SimulatedReader, "read", side_effect=AssertionError):
        assert alice.use(app.sell(False, "2.5 USD")).gets == {"USD": -2_500_000}


def test_an_undeclared_amount_is_checked_against_each_payment():
    alice, app = deploy_till()
    alice.use(app.undeclared(0, "1 USD"))
    with pytest.raises(InvalidInput):
        alice.use(app.undeclared(1, "1 USD"))


def test_a_price_is_verified_once_and_still_rejected_if_altered_or_stale():
    sim = grail.simulate(automine=False)
    alice = sim.wallet("alice")
    usd, eth = (alice.issue(10**9, name).token for name in ("USD", "ETH"))
    oracles = grail.OracleGroup()
    app = Bank(asset=usd, collateral=eth, oracle=oracles, least=1_000)
    bank = alice.deploy(app, price=10**8)
    other_bank = alice.deploy(app, price=10**8)
    price = oracles.sign(bank, 10**8)
    alice.use(bank.show(price))
    with patch.object(babyjub, "verify", side_effect=AssertionError):
        alice.use(bank.show(price))

    for part in ("one", "rx", "ry", "s", "s2"):
        with pytest.raises(Unsatisfied):
            alice.use(bank.show({**price, part: price[part] + 1}))
    with pytest.raises(Unsatisfied):
        alice.use(other_bank.show(price))
    sim.mine(3)
    with pytest.raises(Unsatisfied):
        alice.use(bank.show(price))
