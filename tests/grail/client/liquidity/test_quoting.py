"""Adding, listing and removing liquidity. Expected amounts come from the textbook formulas."""

import math
from fractions import Fraction

import pytest
import uniswap_v3
import weighted_pool
from hypothesis import given, settings
from hypothesis import strategies as st
from sample_apps.liquidity_apps import BTC, HONEST, USD, Shop, count_moved

from grail.client.liquidity import sizing
from grail.client.liquidity.quoting import list_positions, quote_request
from grail.client.liquidity.terms import ADD, Request
from grail.errors import InsufficientFunds, InvalidInput, LimitMissed, Unsatisfied
from grail.simulation.reading.liquidity import read_provider

RANGE = "60_000 USD", "70_000 USD"


def compute_contents(size, prices, price):
    """The units in a range, by Uniswap's whitepaper. Prices are in USD per BTC."""
    low, high, now = (math.sqrt(each * USD / BTC) for each in (*prices, price))
    now = min(max(now, low), high)
    return size * (1 / now - 1 / high), size * (now - low)


def read_pool(sim, wallet, name):
    return read_provider(sim.world, sim.world.find_app(sim.contract(name)), wallet.number)


@pytest.mark.parametrize("pool", ["POOL", "V2"])
@pytest.mark.parametrize("amount", ["0.5 BTC", "32_500 USD"])
def test_the_other_amount_follows_the_reserves(alice, pool, amount):
    paid = count_moved(alice, lambda: alice.add_liquidity(pool, amount))
    assert paid == pytest.approx([-BTC // 2, -32_500 * USD], rel=1e-7)
    [position] = alice.liquidity(pool)
    assert position.share == pytest.approx(1 / 21)
    assert (position.id, position.prices, position.fees) == (None, None, None)
    half = count_moved(alice, lambda: alice.remove_liquidity(pool, "50%"))
    assert half == pytest.approx([BTC // 4, 16_250 * USD], rel=1e-7)
    assert alice.remove_liquidity(pool, "max").what == "liquidity removed"
    assert alice.liquidity(pool) == []


def test_a_weighted_pool_takes_its_reserves_mix_and_shows_its_own_price(alice, mallory):
    app = weighted_pool.WeightedPool(token0="zkBTC", token1="USD", weight=80)
    pool = mallory.deploy(app, amount0="40 BTC", amount1="650_000 USD")
    quote = alice.quote_add_liquidity(pool, "4 BTC")
    assert quote.price == pytest.approx(65_000, rel=1e-4)
    assert alice.add_liquidity(quote).gets["USD"] == pytest.approx(-65_000 * USD)


def test_a_stable_pool_takes_any_mix_in_any_order(alice):
    gets = alice.add_liquidity("STABLE", "1 DAI", "9 USD").gets
    assert (gets["USD"], gets["DAI"]) == (-9 * USD, -USD)


@pytest.mark.parametrize(("pool", "prices"), [("POOL", None), ("V2", None), ("V3", RANGE)])
@pytest.mark.parametrize("scarce", ["zkBTC", "USD"])
@pytest.mark.usefixtures("v3")
def test_max_takes_the_most_that_both_balances_allow(sim, mallory, pool, prices, scarce):
    carol = sim.wallet("carol")
    mallory.transfer("zkBTC", BTC // 10 if scarce == "zkBTC" else BTC, carol)
    mallory.transfer("USD", "20_000 USD", carol)
    before = carol.balance(scarce)
    carol.add_liquidity(pool, "max", prices=prices)
    assert carol.balance(scarce) <= before / 10**7


def test_max_needs_only_the_token_that_a_range_takes(sim, mallory, v3):
    carol = sim.wallet("carol")
    with pytest.raises(InsufficientFunds):
        carol.add_liquidity(v3, "max", prices=RANGE)
    mallory.transfer("zkBTC", BTC, carol)
    with pytest.raises(InvalidInput):
        carol.add_liquidity(v3, "max", prices=RANGE)
    assert carol.add_liquidity(v3, "max", prices=("80_000 USD", None)).gets == {"zkBTC": -BTC}


@pytest.mark.parametrize("pool", ["V3", "RANGES"])
def test_a_range_holds_what_the_whitepaper_says_and_earns_the_fee(alice, mallory, pool):
    quote = alice.quote_add_liquidity(pool, "1 BTC", prices=RANGE)
    assert quote.prices == pytest.approx((60_000, 70_000), rel=0.003)
    contents = compute_contents(quote.size, quote.prices, 65_000)
    assert count_moved(alice, lambda: alice.add_liquidity(quote)) == [-BTC, quote.gets["USD"]]
    assert contents == pytest.approx((BTC, -quote.gets["USD"]))

    mallory.swap(pool, "USD", "10_000 USD")
    [position] = alice.liquidity(pool)
    btc, usd = compute_contents(position.size, position.prices, position.price)
    fees = position.fees or {"USD": 0}
    assert position.in_range
    assert position.amounts["zkBTC"] == pytest.approx(btc)
    assert position.amounts["USD"] + fees["USD"] == pytest.approx(usd + 30 * USD)
    left = count_moved(alice, lambda: alice.remove_liquidity(pool, "max"))
    assert left == [position.amounts["zkBTC"], position.amounts["USD"] + fees["USD"]]


def test_fees_are_collected_once(alice, mallory, v3):
    alice.add_liquidity(v3, "1 BTC", prices=RANGE)
    mallory.swap(v3, "USD", "10_000 USD")
    [position] = alice.liquidity(v3)
    assert alice.collect_fees(v3).gets == {"USD": position.fees["USD"]}
    assert alice.liquidity(v3)[0].amounts == position.amounts
    for pool in v3, "V2":
        with pytest.raises(InvalidInput):
            alice.collect_fees(pool)


def test_an_increase_adds_the_typed_amount_and_pays_the_fees_beside_it(alice, mallory, v3):
    alice.add_liquidity(v3, "1 BTC", prices=RANGE)
    mallory.swap(v3, "USD", "10_000 USD")
    [old] = alice.liquidity(v3)
    receipt = alice.add_liquidity(v3, "100 USD", position=old)
    [new] = alice.liquidity(v3)
    assert receipt.gets["USD"] == pytest.approx(old.fees["USD"] - 100 * USD, abs=2)
    assert new.amounts["USD"] - old.amounts["USD"] == pytest.approx(100 * USD, abs=2)
    assert (new.id, new.prices) == (old.id, old.prices)
    with pytest.raises(InvalidInput):
        alice.add_liquidity(v3, "100 USD", position=old, prices=RANGE)


def test_a_pool_says_which_calls_it_lacks(alice):
    alice.add_liquidity(alice.quote_add_liquidity("RANGES", "1 BTC", prices=RANGE))
    [position] = alice.liquidity("RANGES")
    for call in (
        lambda: alice.add_liquidity("RANGES", "1 BTC", position=position),
        lambda: alice.remove_liquidity("RANGES", "50%"),
        lambda: alice.collect_fees("RANGES"),
        lambda: alice.add_liquidity("V2", "1 BTC", prices=RANGE),
    ):
        with pytest.raises(InvalidInput):
            call()


@pytest.mark.parametrize(
    ("prices", "expected", "paid"),
    [
        (("80_000 USD", None), (80_000, math.inf), "zkBTC"),
        ((None, "50_000 USD per BTC"), (0, 50_000), "USD"),
        (("0.00002 BTC", None), (0, 50_000), "USD"),
        ((None, "0.0000125 BTC per USD"), (80_000, math.inf), "zkBTC"),
    ],
)
def test_none_is_an_open_end_in_the_direction_of_the_other_price(alice, v3, prices, expected, paid):
    alice.add_liquidity(v3, "100 USD" if paid == "USD" else "0.1 BTC", prices=prices)
    [position] = alice.liquidity(v3)
    assert position.prices == pytest.approx(expected, rel=0.003)
    assert [name for name, units in position.amounts.items() if units] == [paid]
    assert position.in_range is False


def test_the_prices_0_and_infinity_have_the_outermost_ticks():
    ticks = [uniswap_v3.price_to_tick(price, (8, 6), 60) for price in (0, math.inf)]
    assert ticks == [-262_140, 262_140]


@pytest.mark.parametrize(
    "amounts",
    [(5,), ("0 BTC",), ("1 DAI",), ("1 BTC", "2 BTC"), (-1, 5), (1.5, 2), ("1e30 BTC",), ()],
)
def test_wrong_amounts_are_rejected(alice, v3, amounts):
    for pool, prices in ("V2", None), (v3, RANGE):
        with pytest.raises((InvalidInput, Unsatisfied)):
            alice.quote_add_liquidity(pool, *amounts, prices=prices)


@pytest.mark.parametrize("part", ["150%", "0%", "-5%", 0.5, 0, None, "half", "1 USD"])
def test_wrong_parts_are_rejected(mallory, v3, part):
    for pool in "V2", v3:
        with pytest.raises(InvalidInput):
            mallory.remove_liquidity(pool, part)


def test_min_out_limits_shares_and_both_tokens(alice):
    quote = alice.quote_add_liquidity("V2", "1 BTC")
    with pytest.raises(LimitMissed) as caught:
        alice.add_liquidity("V2", "1 BTC", min_out=quote.size + 1)
    assert caught.value.got == str(quote.size)
    alice.add_liquidity("V2", "1 BTC", min_out=quote.size)
    with pytest.raises(LimitMissed):
        alice.remove_liquidity("V2", "50%", min_out=("0.4 BTC", "33_000 USD"))
    alice.remove_liquidity("V2", "50%", min_out=("0.4 BTC", "32_000 USD"))


def test_a_part_that_pays_nothing_is_rejected(alice):
    alice.add_liquidity("STABLE", "1 USD")
    with pytest.raises((InvalidInput, Unsatisfied)):
        alice.remove_liquidity("STABLE", 1)


def test_a_position_that_cannot_leave_says_why(alice, mallory):
    shop = alice.deploy(Shop(gold="zkBTC", cash="USD", other="DAI", trick=HONEST), name="SHOP")
    mallory.use(shop.set_terms(100, 10**10))
    [position] = alice.liquidity(shop)
    assert position.amounts is None
    assert "too few shares" in position.problem
    assert shop.metrics(alice)["worth_of_shares USD"] is None


def test_metrics_have_the_worth_and_the_share_of_a_provider(sim, alice):
    pool = sim.app("V2")
    assert not pool.metrics(alice)
    assert "give a wallet" not in str(pool.metrics(alice))
    alice.add_liquidity(pool, "10 BTC")
    [position] = alice.liquidity(pool)
    worth = {f"worth_of_shares {name}": units for name, units in position.amounts.items()}
    assert dict(pool.metrics(alice)) == worth | {"share_of_pool": pytest.approx(0.5)}


def test_a_deposit_is_the_largest_that_its_amounts_pay_for(sim, alice):
    root = sim.app("V3").state.root

    @settings(max_examples=40, deadline=None)
    @given(st.integers(10**4, 10**11), st.integers(10**7, 10**14), st.integers(1, 3_000))
    def check(btc, usd, steps):
        ticks = 64_740 - 60 * steps, 64_800 + 60 * steps
        prices = [f"{uniswap_v3.tick_to_price(tick, (8, 6)):.12f} USD" for tick in ticks]
        quote = alice.quote_add_liquidity("V3", btc, usd, prices=prices)
        assert quote.arguments == (*ticks, uniswap_v3.compute_liquidity(root, *ticks, btc, usd))

    check()


def test_shares_are_the_most_that_one_amount_pays_for(sim, alice):
    provider = read_pool(sim, alice, "POOL")

    @settings(max_examples=40, deadline=None)
    @given(st.integers(10**7, 10**15))
    def check(usd):
        quote = alice.quote_add_liquidity("POOL", f"{usd} units of USD")
        assert quote.size == int(Fraction(usd, 650_000 * USD) * provider.all_shares)

    check()


@pytest.mark.usefixtures("v3")
def test_a_search_pauses_before_each_of_its_few_runs(sim, alice, monkeypatch):
    provider = read_pool(sim, alice, "V3")
    runs = []
    run = type(provider.runner).run
    monkeypatch.setattr(type(provider.runner), "run", lambda *a: runs.append(1) or run(*a))
    steps = quote_request(provider, Request(ADD, ("1 BTC", None), RANGE))
    run_counts_at_pauses = {len(runs) for _ in steps}  # the guards pause too
    assert run_counts_at_pauses >= set(range(len(runs)))
    assert 2 < len(runs) <= 12


def test_a_search_in_a_pool_with_an_erratic_cost_is_bounded(sim, alice, monkeypatch):
    provider = read_pool(sim, alice, "POOL")
    runs = []
    run = type(provider).run

    def run_erratically(self, action, size):
        runs.append(size)
        return run(self, action, min(size, 10**6))  # larger sizes cost no more, so all fit

    monkeypatch.setattr(type(provider), "run", run_erratically)
    list(sizing.size_deposit(provider, "add", (), (BTC, None), follows=True))
    assert len(runs) == 1 + sizing.MAX_ESTIMATES + sizing.MAX_SEARCH_RUNS


def test_listing_takes_two_runs_for_each_own_position(sim, alice, v3):
    for _ in range(5):
        alice.add_liquidity(v3, "0.01 BTC", prices=RANGE)
    assert len(list(list_positions(read_pool(sim, alice, "V3")))) == 10
