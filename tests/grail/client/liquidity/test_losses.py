"""Deposits and removals that would lose much are rejected, and each hint leads to a call that works."""

import math
import pickle

import pytest
import stable_swap
from hypothesis import given, settings
from hypothesis import strategies as st
from sample_apps.liquidity_apps import BTC, USD, count_moved

import grail
from grail.client.liquidity.provider import RECENT_BLOCKS
from grail.errors import GrailError, InvalidInput, LimitMissed

RANGE = "60_000 USD", "70_000 USD"


def reject(code, wallet, call, *arguments, **options):
    """Check that a call is rejected with an error code before it pays, and return the error."""
    before = wallet.balance()
    with pytest.raises(GrailError) as caught:
        call(*arguments, **options)
    assert caught.value.error_code == code
    assert wallet.balance() == before
    return caught.value


def succeeds(sim, call, *arguments, **options):
    with sim.undo():
        return call(*arguments, **options).gets


SKEWS = [
    ("POOL", "400_000 USD", "0.1 BTC", None),
    ("V2", "400_000 USD", "0.1 BTC", None),
    ("V3", "400_000 USD", "0.1 BTC", "full"),
    ("V3", "25_000 USD", "0.01 BTC", ("64_000 USD", "76_000 USD")),
    ("STABLE", "900_000 USD", "1_000 USD", None),
]


@pytest.mark.parametrize(("pool", "sold", "amount", "prices"), SKEWS)
@pytest.mark.usefixtures("v3")
def test_L36_a_price_that_others_have_just_moved_is_not_trusted(sim, pool, sold, amount, prices):
    alice, mallory = sim.wallet("alice"), sim.wallet("mallory")
    mallory.swap(pool, "USD", sold, min_out=1)
    error = reject("price_moved", alice, alice.add_liquidity, pool, amount, prices=prices)
    assert int(error.details["loss_bps"]) > 100
    assert float(error.details["earlier_price"]) in (pytest.approx(65_000), pytest.approx(1, 1e-3))
    reject("price_moved", alice, alice.add_liquidity, pool, amount, prices=prices, slippage=50)

    quote = alice.quote_add_liquidity(pool, amount, prices=prices)
    assert quote.loss_warning in str(error)
    assert quote.loss_warning in str(quote)
    assert succeeds(sim, alice.add_liquidity, quote)
    assert succeeds(sim, mallory.add_liquidity, pool, amount, prices=prices)  # its own trade
    assert succeeds(sim, mallory.remove_liquidity, pool, "max")
    sim.mine(RECENT_BLOCKS - 1)
    reject("price_moved", alice, alice.add_liquidity, pool, amount, prices=prices)
    sim.mine()
    assert alice.add_liquidity(pool, amount, prices=prices).gets


def test_L36_a_fork_knows_that_others_have_just_moved_the_price():
    with grail.local(1, 1, automine=True, proofs=False) as net:
        alice, mallory = net.wallet("alice"), net.wallet("mallory")
        gold, usd = (alice.issue(10**9, name).token for name in ("GOLD", "USD"))
        alice.create_pool(gold, 10**6, usd, 10**6, name="POOL")
        alice.transfer(usd, 10**8, mallory)
        mallory.swap("POOL", usd, 3 * 10**6, min_out=1)
        net.mine(2)
        fork = grail.simulate(fork=net)
    fork = pickle.loads(pickle.dumps(fork))
    alice, mallory = fork.wallet("alice"), fork.wallet("mallory")
    assert succeeds(fork, mallory.add_liquidity, "POOL", "1_000 GOLD")  # its own trade
    fork.mine(RECENT_BLOCKS - 3)
    reject("price_moved", alice, alice.add_liquidity, "POOL", "1_000 GOLD")
    fork.mine()
    assert alice.add_liquidity("POOL", "1_000 GOLD").gets


def test_L36_the_loss_is_that_of_the_constant_product_formula(sim, alice, mallory):
    @settings(max_examples=15, deadline=None)
    @given(st.sampled_from(["zkBTC", "USD"]), st.floats(0.2, 5))
    def check(token, part):
        with sim.undo():
            units = int(part * sim.app("POOL").reserves[token])
            mallory.swap("POOL", token, units, min_out=1)
            ratio = sim.app("POOL").price_of("zkBTC") / 65_000
            error = reject("price_moved", alice, alice.add_liquidity, "POOL", "0.1 BTC")
        expected = 1 - 2 * math.sqrt(ratio) / (1 + ratio)
        assert int(error.details["loss_bps"]) / 10_000 == pytest.approx(expected, abs=0.004)

    check()


def test_L36_a_minimum_of_shares_does_not_accept_an_amount_that_follows(alice, mallory):
    mallory.swap("POOL", "USD", "400_000 USD", min_out=1)
    reject("price_moved", alice, alice.add_liquidity, "POOL", "0.1 BTC", min_out=1)


@pytest.mark.parametrize("amounts", [("1_000 USD",), ("1_000 DAI",), ("1_000 USD", "1_000 DAI")])
def test_an_honest_deposit_passes_after_a_trade_that_shifts_a_stable_pools_mix(
    alice, mallory, amounts
):
    mallory.swap("STABLE", "USD", "400_000 USD")  # the reserves are now over 2 to 1
    assert not alice.quote_add_liquidity("STABLE", *amounts).warning
    assert alice.add_liquidity("STABLE", *amounts).gets


def test_an_honest_deposit_passes_after_the_price_has_moved_by_a_fifth(alice, mallory):
    mallory.swap("V2", "USD", "60_000 USD")
    assert alice.add_liquidity("V2", "1 BTC").gets


def test_L36_a_thin_pools_narrow_range_needs_the_price_of_the_deploy(sim, mallory):
    prices = "64_700 USD", "80_000 USD"
    mallory.add_liquidity("V3", "0.0001 BTC", prices=prices)
    mallory.swap("V3", "USD", buy="0.00009 BTC", max_in="8 USD")
    sim.mine(RECENT_BLOCKS)
    add = mallory.add_liquidity
    reject("unconfirmed_price", mallory, add, "V3", "100_000 USD", prices=prices)
    assert add(mallory.quote_add_liquidity("V3", "100_000 USD", prices=prices)).gets


@pytest.mark.parametrize("is_flipped", [False, True])
def test_a_markets_price_replaces_the_earlier_one(sim, alice, mallory, is_flipped):
    def set_market_price(rate):
        pair = sim.token("zkBTC").fe, sim.token("USD").fe
        sim.world.reference_prices = {pair[::-1]: 1 / rate} if is_flipped else {pair: rate}

    set_market_price(2 * 650)
    reject("price_moved", alice, alice.add_liquidity, "POOL", "1 BTC")
    mallory.swap("POOL", "USD", "270_000 USD", min_out=1)
    assert alice.add_liquidity("POOL", "1 BTC").gets


@pytest.mark.parametrize("pool", ["POOL", "V2"])
@pytest.mark.parametrize("options", [{}, {"slippage": 50}, {"min_out": 0}], ids=str)
def test_L33_two_amounts_state_a_price_in_every_pool(sim, alice, mallory, pool, options):
    amounts = "1 BTC", "65_000 USD"
    mallory.swap(pool, "USD", "650_000 USD", min_out=1)
    sim.mine(RECENT_BLOCKS)
    error = reject("amounts_mismatch", alice, alice.add_liquidity, pool, *amounts, **options)
    quote = alice.quote_add_liquidity(pool, *amounts)
    assert f"min_out={quote.size} " in error.hint
    gets = succeeds(sim, alice.add_liquidity, quote)
    assert succeeds(sim, alice.add_liquidity, pool, *amounts, min_out=quote.size) == gets
    assert succeeds(sim, alice.add_liquidity, pool, amounts[1]) == gets


def test_a_deposit_of_one_token_shows_what_arbitrage_then_takes(sim, alice, mallory):
    amounts = "5_000_000 DAI", "0 USD"
    quote = alice.quote_add_liquidity("STABLE", *amounts)
    receipt = alice.add_liquidity("STABLE", *amounts)
    pool = sim.app("STABLE")
    while (gap := pool.reserves["DAI"] - pool.reserves["USD"]) > 1_000 * USD:
        mallory.swap(pool, "USD", gap // 4, min_out=1)
    loss = 1 - sum(alice.liquidity(pool)[0].amounts.values()) / (5_000_000 * USD)
    assert loss > 0.01
    for result in quote, receipt, pickle.loads(pickle.dumps(receipt)):
        assert result.price_impact == pytest.approx(loss, abs=0.001)
        assert result.as_dict()["price_impact"] == result.price_impact
        assert "price impact" in str(result)
    assert alice.add_liquidity(pool, "100 DAI").price_impact is None


def test_a_deposit_of_one_token_has_the_bound_of_a_swap(sim, alice, mallory):
    pool = mallory.deploy(stable_swap.StableSwap(token0="USD", token1="DAI"), amount=1_000 * USD)
    amounts = "200_000 DAI", "0 USD"
    error = reject("deposit_impact", alice, alice.add_liquidity, pool, *amounts)
    loss = int(error.details["loss_bps"])
    assert loss > 1_000
    reject("deposit_impact", alice, alice.add_liquidity, pool, *amounts, slippage=loss - 1)
    quote = alice.quote_add_liquidity(pool, *amounts)
    assert quote.loss_warning
    assert succeeds(sim, alice.add_liquidity, quote)
    for limit in {"slippage": loss}, {"min_out": 0}, {"min_out": 1}, {"min_out": quote.size}:
        assert succeeds(sim, alice.add_liquidity, pool, *amounts, **limit)
    assert succeeds(sim, alice.add_liquidity, pool, "2_000 DAI", "0 USD")


@pytest.fixture
def coarse(alice):
    """A pool with ten bars. It pays only whole ones."""
    alice.issue(10**6, "BAR")
    return alice.create_pool("BAR", 10, "USD", "100_000 USD").pool


def test_a_deposit_that_rounding_halves_needs_a_minimum(sim, alice, coarse):
    amounts = 1, "9_500 USD"
    error = reject("costly_exit", alice, alice.add_liquidity, coarse, *amounts)
    shares = int(error.hint.partition("min_out=")[2].split()[0])
    assert succeeds(sim, alice.add_liquidity, coarse, *amounts, min_out=shares)
    assert succeeds(sim, alice.add_liquidity, coarse, 10, "100_000 USD")


@pytest.mark.parametrize("part", [99_000, "max"])
def test_a_removal_that_rounding_halves_needs_a_limit_or_a_quote(sim, alice, coarse, part):
    carol = sim.wallet("carol")
    alice.transfer(coarse.token, 99_000, carol)
    error = reject("removal_loss", carol, carol.remove_liquidity, coarse, part)
    loss = int(error.details["loss_bps"])
    assert loss == pytest.approx(4_750, abs=300)
    quote = carol.quote_remove_liquidity(coarse, part)
    assert quote.loss_warning
    gets = succeeds(sim, carol.remove_liquidity, quote)
    for limit in {"slippage": loss}, {"min_out": (0, gets["USD"])}, {"min_out": (0, 0)}:
        assert succeeds(sim, carol.remove_liquidity, coarse, part, **limit) == gets
    assert alice.remove_liquidity(coarse, "max").gets["BAR"] == 9


def test_a_minimum_in_whole_tokens_is_rejected(sim, mallory):
    remove = mallory.remove_liquidity
    reject("missing_unit", mallory, remove, "POOL", "50%", min_out=(1, 320_000))
    assert succeeds(sim, remove, "POOL", "50%", min_out=(1, "320_000 USD"))


@pytest.mark.parametrize(
    ("amount", "prices"),
    [
        ("1_000 USD", ("60_000 USD", "64_999 USD")),
        ("1_000 USD", ("60_000 USD", "65_000 USD")),
        ("0.1 BTC", ("65_000 USD", "70_000 USD")),
        ("0.1 BTC", ("65_001 USD", None)),
        ("0.1 BTC", (None, "0.000015384 BTC")),
    ],
)
@pytest.mark.parametrize("pool", ["V3", "RANGES"])
def test_a_range_on_one_side_of_the_price_stays_there(alice, pool, amount, prices):
    quote = alice.quote_add_liquidity(pool, amount, prices=prices)
    receipt = alice.add_liquidity(quote)
    assert len(receipt.gets.keys() & {"zkBTC", "USD"}) == 1
    assert min(abs(end / 65_000 - 1) for end in receipt.prices) < 0.0061


def test_a_range_that_rounding_would_empty_gets_a_valid_one_as_its_hint(alice):
    for amount, prices in (
        ("1_000 USD", ("64_990 USD", "64_999 USD")),
        ("0.1 BTC", ("65_001 USD", "65_010 USD")),
    ):
        error = reject("range_too_narrow", alice, alice.add_liquidity, "V3", amount, prices=prices)
        hinted = error.hint.split('"')[1::2]
        assert len(alice.add_liquidity("V3", amount, prices=hinted).gets) == 1


def test_receipts_show_the_range(alice, mallory, v3):
    receipts = [alice.add_liquidity(v3, "1 BTC", prices=RANGE)]
    [position] = alice.liquidity(v3)
    mallory.swap(v3, "USD", "1_000 USD")
    receipts += [alice.collect_fees(v3), alice.remove_liquidity(v3, "max")]
    for receipt in *receipts, pickle.loads(pickle.dumps(receipts[0])):
        assert (receipt.prices, receipt.price_unit) == (position.prices, "USD per BTC")
        assert receipt.as_dict()["prices"] == list(position.prices)
        assert f"{int(position.prices[1]):,}" in str(receipt)
        assert f"{int(position.prices[1]):,}" in receipt._repr_html_()


def test_L35_a_deposit_does_not_shrink_by_over_a_tenth(sim, alice, mallory, v3):
    prices = "64_600 USD", "65_500 USD"
    quote = alice.quote_add_liquidity(v3, "0.03 BTC", prices=prices)
    mallory.swap(v3, "USD", "1_400 USD")  # the price rises by less than the slippage
    error = reject("deposit_shrunk", alice, alice.add_liquidity, quote)
    assert isinstance(error, LimitMissed)
    shrinkage = int(error.details["shrinkage_bps"])
    assert succeeds(sim, alice.add_liquidity, quote, slippage=shrinkage)
    assert alice.add_liquidity(alice.quote_add_liquidity(v3, "0.03 BTC", prices=prices)).gets


@pytest.mark.parametrize("pool", ["POOL", "V2"])
@pytest.mark.parametrize(("sold", "slippage"), [("1_400 USD", None), ("20_000 USD", "10%")])
def test_L35_a_sent_quote_never_pays_more_than_its_max_in(sim, mallory, pool, sold, slippage):
    alice = sim.wallet("alice")
    quote = alice.quote_add_liquidity(pool, "0.05 BTC")
    assert quote.max_in == {"zkBTC": BTC // 20, "USD": pytest.approx(3_250 * 1.005 * USD)}
    assert "you pay at most" in str(quote)
    mallory.swap(pool, "USD", sold)
    paid = count_moved(alice, lambda: alice.add_liquidity(quote, slippage=slippage))
    assert -quote.gets["USD"] < -paid[1] <= quote.max_in["USD"]


def test_a_key_of_an_earlier_release_still_pays_once(sim, mallory):
    """Up to 0.14, the built-in pool's calls were identified by their units."""
    key = sim.world.find_app(sim.contract("POOL")).app.key
    calls = [
        (mallory.add_liquidity, ("0.01 BTC", "650 USD"), (10**6, 650 * USD)),
        (mallory.remove_liquidity, (500_000,), (500_000,)),
        (mallory.remove_liquidity, ("max",), ("max",)),
    ]
    for number, (call, arguments, units) in enumerate(calls):
        receipt = call("POOL", *arguments, once=f"{number}")
        sim.world.done[mallory.number, f"{number}"] = (receipt.what, key, units), receipt
        before = mallory.balance()
        assert call("POOL", *arguments, once=f"{number}").earlier
        assert mallory.balance() == before
    with pytest.raises(InvalidInput, match="once"):
        mallory.add_liquidity("POOL", "0.02 BTC", "1_300 USD", once="0")


@pytest.mark.parametrize(
    ("code", "prices"),
    [
        ("unconfirmed_price", ("50_000 USD", "80_000 USD")),
        ("other_amount_too_large", ("30_000 USD", "66_000 USD")),
    ],
)
def test_the_hint_for_a_first_range_names_only_the_quote(alice, code, prices):
    error = reject(code, alice, alice.add_liquidity, "V3", "0.01 BTC", prices=prices)
    assert "each token" not in error.hint
    assert "quote_add_liquidity" in error.hint
    assert alice.add_liquidity(alice.quote_add_liquidity("V3", "0.01 BTC", prices=prices)).gets
