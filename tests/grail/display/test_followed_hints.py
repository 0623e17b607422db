"""A user who writes what a hint suggests gets what they meant."""

import re
from decimal import Decimal
from fractions import Fraction

import numpy as np
import pytest
from drivers.shell import grail as shell
from hypothesis import given, settings
from hypothesis import strategies as st

import grail
from grail.apps.pool.rules import Pool
from grail.client.arguments.call_options import read_slippage
from grail.commands.amounts import split_token_amount
from grail.errors import InvalidInput, Refused
from grail.user_input.quantities import read_integer
from grail.wallet.amount_reader import parse_exchange_rate, parse_price

pytestmark = pytest.mark.filterwarnings("error::UserWarning")


@pytest.fixture
def sim():
    sim = grail.simulate(funds="10 BTC")
    alice = sim.wallet("alice")
    for name in "EUR", "USD":
        alice.issue(10**15, name, decimals=6)
    alice.create_pool("EUR", "1_000_000 EUR", "USD", "1_000_000 USD", name="POOL")
    return sim


@pytest.fixture
def alice(sim):
    return sim.wallet("alice")


def get_hint(function, *args, **kwargs):
    with pytest.raises(InvalidInput) as caught:
        function(*args, **kwargs)
    return caught.value.hint


def list_offers(hint):
    """Return the integers and the strings that a hint says to write."""
    matches = re.findall(r'(?:write |such as |=)(\d+)|"(\d[^"]*)"', hint)
    return [int(number) if number else text for number, text in matches]


@pytest.mark.parametrize(
    "fee", [0.003, 0.3, 30.0, "30", "0,3", Decimal("0.003"), Fraction(3, 1000), np.float32(0.003)]
)
def test_the_hint_for_a_fee_makes_a_pool_with_that_fee(sim, alice, fee):
    reserves = "EUR", 10**9, "USD", 10**9
    [offer] = list_offers(get_hint(alice.create_pool, *reserves, fee=fee))
    assert sim.pool(alice.create_pool(*reserves, fee=offer).pool).fee == 0.003


@pytest.mark.parametrize("fee", [0.003, 0.3, Decimal("0.003")])
def test_a_deploy_reads_a_declared_fee_in_basis_points(alice, fee):
    def deploy(fee):
        return alice.deploy(Pool(asset_a="EUR", asset_b="USD", fee=fee), a=10**9, b=10**9)

    [offer] = list_offers(get_hint(deploy, fee))
    assert deploy(offer).state.fee == deploy("0.3%").state.fee == 30


@pytest.mark.parametrize(
    ("slippage", "offers"),
    [
        (0.5, [50]),
        (0.005, [50]),
        (1 - 0.995, [50]),
        (0.01, [100, 1]),
        (1.0, [100, 1]),
        *((value, []) for value in ("0.005%", "101%", "-1%", float("nan"), True, "%")),
    ],
)
def test_the_hint_for_a_slippage_offers_each_likely_rate(alice, slippage, offers):
    assert list_offers(get_hint(alice.swap, "POOL", "EUR", "1 EUR", slippage=slippage)) == offers


@settings(max_examples=100, derandomize=True)
@given(st.integers(0, 1_000))
def test_a_rate_is_read_or_offered_in_each_spelling(points):
    percent = points / 100
    assert read_slippage(f"{percent}%") == read_slippage(f"{percent} %".replace(".", ",")) == points
    for value in percent, points / 10_000, float(points):
        assert f"{percent:g} %, write {points}" in get_hint(read_slippage, value)


@pytest.mark.parametrize(
    ("command", "offer"),
    [
        ("pool create A:5 B:5 --fee 0.003", 30),
        ("pool create A:5 B:5 --fee 1.0", 100),
        ("swap POOL A 5 --slippage 1%", 100),
        ("app use POOL sell --slippage 1.0", 100),
        ("swap POOL A 5 --fee-rate 1.5", 2),
        ("swap POOL A 5 --fee-limit 0.0001", 10_000),
    ],
)
def test_the_hint_of_a_command_is_in_the_options_unit(command, offer):
    assert list_offers(shell(*command.split(), "-w", "alice").stderr)[0] == offer


@pytest.mark.parametrize(
    ("amount", "sats"),
    [
        (0.001, 100_000),
        ("0,001", 100_000),
        (2.0, 2 * 10**8),
        ("20,000", 20_000),
        ("1 mBTC", 100_000),
        ("1000 satoshis", 1_000),
        ("0.5 bitcoin", 5 * 10**7),
    ],
)
def test_the_hint_for_bitcoin_pays_that_amount(sim, alice, amount, sats):
    bob = sim.wallet("bob")
    before = bob.balance().sats
    alice.pay(list_offers(get_hint(alice.pay, amount, bob))[-1], bob)
    assert bob.balance().sats - before == sats


@pytest.mark.parametrize(("amount", "units"), [(0.5, 500_000), ("0,5", 500_000), (5e-05, 50)])
def test_the_hint_for_a_token_transfers_that_amount(sim, alice, amount, units):
    bob = sim.wallet("bob")
    [offer] = list_offers(get_hint(alice.transfer, "USD", amount, bob))
    alice.transfer("USD", offer, bob)
    assert bob.balance()["USD"] == units


def test_the_hint_for_a_reserve_in_a_shell_keeps_its_token(sim):
    [offer] = list_offers(get_hint(split_token_amount, "USD:0,5"))
    assert sim.parse_units(offer) == 500_000


@pytest.mark.parametrize("number", ["700", 700.0])
@pytest.mark.parametrize(
    ("size", "limit"), [({"amount": "700 EUR"}, "min_out"), ({"buy": "700 USD"}, "max_in")]
)
def test_the_hint_for_a_bare_limit_protects_the_swap(alice, number, size, limit):
    [offer] = list_offers(get_hint(alice.swap, "POOL", "EUR", **size, **{limit: number}))
    with pytest.raises(Refused) as caught:
        alice.swap("POOL", "EUR", **size, **{limit: offer})
    assert int(caught.value.expected) == 700 * 10**6


@pytest.mark.parametrize("number", ["700", 700.0])
def test_the_hint_for_a_bare_output_buys_that_amount(sim, alice, number):
    for function, *args in (
        (sim.pool("POOL").quote, "EUR"),
        (sim.route, "EUR", "USD"),
        (alice.swap, "POOL", "EUR"),
    ):
        [offer] = list_offers(get_hint(function, *args, buy=number))
        assert function(*args, buy=offer).amount_out == 700 * 10**6


@pytest.mark.parametrize(("ratio", "share"), [(0.9, 0.9), (0.005, 0.995)])
def test_the_hint_for_a_ratio_gives_a_minimum_near_the_quote(sim, alice, ratio, share):
    quote = sim.pool("POOL").quote("EUR", "700 EUR")
    [code] = re.findall(r"min_out=(int\(.*\))", get_hint(alice.swap, quote, min_out=ratio))
    min_out = eval(code, {"quote": quote})
    assert min_out == pytest.approx(share * alice.swap(quote, min_out=min_out).amount_out)


@pytest.mark.parametrize(
    ("size", "keyword", "limit"),
    [
        ({"amount": "1500 EUR"}, "min_out", "6 USD"),
        ({"buy": "1500 USD"}, "max_in", "15000 EUR"),
    ],
)
def test_the_warning_of_a_loose_limit_offers_a_tight_one(sim, alice, size, keyword, limit):
    with pytest.warns(UserWarning, match=keyword) as caught:
        alice.swap("POOL", "EUR", **size, **{keyword: limit})
    [offer] = re.findall(f'{keyword}="(.*)"', str(caught[0].message))
    alice.swap("POOL", "EUR", **size, **{keyword: offer})
    assert sim.parse_units(offer) == pytest.approx(1_500 * 10**6, rel=0.02)


@pytest.mark.parametrize("unit", ["shares", "sat/vB", "blocks"])
def test_a_ratio_is_not_rounded_up_to_one(unit):
    assert list_offers(get_hint(read_integer, 0.5, unit)) == []


@pytest.mark.parametrize("text", ["1,880 usd", "1,880 USD"])
def test_both_readings_of_a_comma_are_offered_as_a_form_takes_them(sim, text):
    offers = list_offers(get_hint(sim.parse_units, text))
    assert [sim.parse_units(offer) for offer in offers] == [1_880_000, 1_880 * 10**6]
    assert [offer for offer in offers if "_" in offer] == []


@pytest.mark.parametrize(("base", "scale"), [("EUR", 1), ("units of EUR", 10**6)])
def test_both_readings_of_a_prices_comma_keep_its_base(sim, base, scale):
    text = f"59,900 USD per {base}"
    rates = [Fraction("59.9") * scale, 59_900 * scale]
    pair = sim.token("EUR"), sim.token("USD")
    offers = list_offers(get_hint(parse_price, sim.world.labels, text, None))
    assert [parse_price(sim.world.labels, offer, None).value / 10**8 for offer in offers] == [
        *map(float, rates)
    ]
    offers = list_offers(get_hint(parse_exchange_rate, sim.world.labels, text, *pair))
    assert [parse_exchange_rate(sim.world.labels, offer, *pair) for offer in offers] == rates


def test_a_price_without_a_unit_is_only_offered_prices(sim):
    pair = sim.zkbtc, sim.token("USD")
    [offer] = list_offers(get_hint(parse_exchange_rate, sim.world.labels, "59,900", *pair))
    assert parse_exchange_rate(sim.world.labels, offer, *pair) > 0
    assert list_offers(get_hint(parse_price, sim.world.labels, "59,900", sim.zkbtc)) == [offer]
