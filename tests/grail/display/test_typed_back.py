"""Calls accept each amount and price that a display prints, and a user's own amounts are exact."""

import html
import re
from typing import Annotated

import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

import grail
from grail import U64, AmountOf, Map, OracleKey, Owner, Price, PriceOf, Token, action
from grail.contract.datatypes.abi import composites, scalars
from grail.errors import InvalidInput
from grail.wallet.amount_reader import parse_price

Dollars = Annotated[U64, AmountOf("usd")]

NUMBER = r"(?<![\w.,])\d(?:[\d,_]*\d)?(?:\.\d+)?"
TOKEN = r"(?:USD|ETH|TOK)\b"


class Savings(grail.PooledApp):
    usd: Token
    eth: Token
    oracle: OracleKey
    deposits: Map[Owner, Dollars] = Map()
    last: Annotated[U64, PriceOf("eth", "usd")] = 0

    @action
    def deposit(self, tx, amount: Dollars, price: Annotated[Price, PriceOf("eth", "usd")]):
        price.require_signed(self.oracle, within=1)
        self.last = price.value
        self.deposits[tx.sender] += amount
        tx.pay_in(self.usd, amount)

    @action
    def withdraw(self, tx, amount: Dollars):
        tx.require(amount <= self.deposits[tx.sender], "more than your deposit")
        self.deposits[tx.sender] -= amount
        tx.pay_out(self.usd, amount)

    @grail.metric
    def saved(self, owner: Owner) -> Dollars:
        return self.deposits[owner]


@pytest.fixture(scope="module")
def first_sim():
    sim = grail.simulate()
    alice = sim.wallet("alice")
    alice.issue(10**17, "USD", decimals=6)
    alice.issue(10**17, "ETH", decimals=9)
    alice.issue(10**17, "TOK")
    alice.deploy(Savings(usd="USD", eth="ETH", oracle=alice), name="SAVE")
    return sim


def render(result):
    """Return a result's text, and the text and the tooltips of its card."""
    card = re.sub(r"<style.*?</style>|<svg.*?</svg>", "", result._repr_html_(), flags=re.DOTALL)
    tooltips = re.findall(r'title="([^"]*)"', card)
    # A number and its unit may be in two inline elements.
    card = re.sub(r"<[^>]*>", "|", re.sub(r"</?(?:span|small|b)\b[^>]*>", " ", card))
    return html.unescape("|".join([str(result), card, *tooltips]))


def parse_all(sim, text):
    """Parse each amount and price of a text. Returns them by their units."""
    found = {}
    text = re.sub(r"[^\S\n]+", " ", text)
    for number, unit, per in re.findall(rf"({NUMBER}) ({TOKEN})( per {TOKEN})?", text):
        if per:
            value = parse_price(sim.world.labels, f"{number} {unit}{per}", None, may_round=True)[0]
        else:
            value = sim.parse_units(f"{number} {unit}")
        found.setdefault(unit + per, set()).add(value)
    return found


def catch_hint(call):
    with pytest.raises(grail.GrailError) as caught:
        call()
    return caught.value.hint


# Round numbers are the ambiguous ones.
UNITS = st.integers(1, 10**15) | st.builds(
    lambda n, k: n * 10**k, st.integers(1, 999), st.integers(0, 12)
)


@settings(max_examples=15, derandomize=True, deadline=None)
@given(units=UNITS, price=UNITS)
@example(units=16_000 * 10**6, price=2_000 * 10**5)
@example(units=200_073_989_726, price=1)
def test_an_apps_amounts_and_prices_can_be_typed_back(first_sim, units, price):
    sim = first_sim.copy()
    alice, app = sim.wallet("alice"), sim.app("SAVE")
    alice.set_price(app, f"{price // 10**5}.{price % 10**5:05} USD per ETH")
    preview = app.preview(alice, app.deposit(units))
    receipt = alice.use(app.deposit(units))
    metrics = app.metrics(alice)

    for result in preview, receipt, app.state, metrics, metrics.history():
        found = parse_all(sim, render(result))
        assert units in found["USD"]
        assert found.get("USD per ETH", {price}) - {0} == {price}
    assert parse_all(sim, render(metrics)) == {"USD": {units}, "USD per ETH": {price}}
    hint = catch_hint(lambda: alice.use(app.withdraw(units + 1)))
    assert parse_all(sim, hint) == {"USD": {units, units + 1}}
    [balance] = re.findall(rf"USD +({NUMBER})", str(alice.balance()))
    assert sim.parse_units(f"{balance} USD") == 10**17 - units


@settings(max_examples=6, derandomize=True, deadline=None)
@given(thousands=st.integers(1, 2_000), quote=st.sampled_from(["USD", "TOK"]))
@example(thousands=2, quote="USD")
def test_an_exchanges_rounded_figures_can_be_typed_back(first_sim, thousands, quote):
    sim = first_sim.copy()
    alice = sim.wallet("alice")
    alice.create_pool("ETH", "1000 ETH", quote, f"{thousands * 10**6} {quote}", name="POOL")
    pool = sim.app("POOL")
    # TOK has no decimals, so only the card's price has a point. Its "per ETH" is in the label.
    card = re.sub(r"(\.\d+)\s+TOK(?! per)", r"\1 TOK per ETH", render(pool))
    assert parse_all(sim, card)[quote]
    assert parse_all(sim, render(sim.pool("POOL").quote("ETH", "1 ETH")))[quote]


@pytest.mark.parametrize("number", ["1,500", "1,500.25", "1,000,000", "0,5", "20.000"])
def test_each_amount_that_a_hint_suggests_is_accepted(first_sim, number):
    alice = first_sim.wallet("alice")
    hint = catch_hint(lambda: alice.transfer("USD", number, alice))
    [suggestion] = hint.split('"')[1::2]
    assert first_sim.parse_units(suggestion)


def test_two_commas_have_one_reading_except_in_a_list_on_one_line(first_sim):
    assert first_sim.parse_units("1,000,000 USD") == 10**12
    for text in "1,500 USD", "1,00,000 USD", "1,000,00 USD":
        with pytest.raises(InvalidInput):
            first_sim.parse_units(text)
    with pytest.raises(InvalidInput, match="one number"):
        composites.ListOf((scalars.U64,), 1, 8).from_text("1,000,000 USD")


@pytest.mark.parametrize(
    ("number", "value"),
    [("1987.6543210987654", 198_765_432), ("1843.21098765", 184_321_099), ("0.050004", 5_000)],
)
def test_set_price_rounds_to_the_nearest(first_sim, number, value):
    sim = first_sim.copy()
    alice, app = sim.wallet("alice"), sim.app("SAVE")
    alice.set_price(app, f"{number} USD per ETH")
    alice.use(app.deposit(1))
    assert app.state.last == value
    with pytest.raises(InvalidInput, match="multiple"):
        grail.Oracle().sign(app, f"{number} USD per ETH")


@pytest.mark.parametrize("number", ["0.039995", "0.000004", "1,500", "-5.0000001"])
def test_set_price_rejects_what_rounding_would_change_by_over_a_basis_point(first_sim, number):
    with pytest.raises(InvalidInput):
        first_sim.wallet("alice").set_price(first_sim.app("SAVE"), f"{number} USD per ETH")


@pytest.mark.parametrize("number", ["1e999999999", "9" * 5_000, "9" * 30], ids=len)
def test_a_huge_price_is_called_too_large(first_sim, number):
    alice, app = first_sim.wallet("alice"), first_sim.app("SAVE")
    assert "too large" in catch_hint(lambda: alice.set_price(app, f"{number} USD per ETH"))


@pytest.mark.parametrize("number", [10**5_000, -(10**4_300)], ids=["positive", "negative"])
def test_an_integer_that_python_cannot_print_gets_our_own_error(first_sim, number):
    alice, app = first_sim.wallet("alice"), first_sim.app("SAVE")
    for call in (
        lambda: alice.use(app.withdraw(number)),
        lambda: alice.set_price(app, number),
        lambda: grail.hash(number),
        lambda: grail.Amounts({}, "USD", scale=number),
    ):
        with pytest.raises(grail.GrailError, match=r"10\^(5000|4300)"):
            call()
