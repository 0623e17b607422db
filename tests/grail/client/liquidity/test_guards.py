"""What must never happen to a liquidity provider. The market's price is 65,000 USD per BTC."""

from dataclasses import replace

import pytest
import stable_swap
import uniswap_v2
import uniswap_v3
from sample_apps import liquidity_apps as apps
from sample_apps.liquidity_apps import BTC, USD, Shelf, Shop, count_moved

from grail import U64, Call, action
from grail.errors import InvalidInput, LimitMissed, Refused

RANGE = "60_000 USD", "70_000 USD"
HIGH_RANGE = "80_000 USD", "90_000 USD"


def check_rejected(wallet, error, call):
    """Check that a call raises an error and pays nothing, and return the error."""
    before = wallet.balance()
    with pytest.raises(error) as caught:
        call()
    assert wallet.balance() == before
    return caught.value


def check_unfair(wallet, call):
    error = check_rejected(wallet, Refused, call)
    assert error.rule == "PriceUnfair"
    return error


def move_price(sim, price):
    """Trade the v3 pool to a price. That is free where it has no liquidity."""
    pool, root = sim.app("V3"), uniswap_v3.price_to_root(price, (8, 6))
    sold = ("zkBTC", 500 * BTC) if root < pool.state.root else ("USD", 10**14)
    sim.wallet("mallory").use(pool.sell(*sold, root))


def deploy_shop(wallet, trick=apps.HONEST):
    return wallet.deploy(Shop(gold="zkBTC", cash="USD", other="DAI", trick=trick), name="SHOP")


@pytest.mark.parametrize(
    "prices",
    [None, (60_000, 70_000), ("60000", "70000"), (None, None), "60_000 USD", ("1 DAI", "2 DAI")],
)
def test_L30_a_bare_number_is_not_a_price_and_a_range_has_no_default(alice, v3, prices):
    check_rejected(alice, InvalidInput, lambda: alice.add_liquidity(v3, "1 BTC", prices=prices))


def test_L30_one_of_several_positions_is_never_chosen_silently(alice, mallory, v3):
    for _ in range(2):
        alice.add_liquidity(v3, "1 BTC", prices=RANGE)
    mallory.swap(v3, "USD", "1_000 USD")
    check_rejected(alice, InvalidInput, lambda: alice.remove_liquidity(v3, "max"))
    check_rejected(alice, InvalidInput, lambda: alice.collect_fees(v3))
    first, second = alice.liquidity(v3)
    alice.remove_liquidity(v3, "max", position=second.id)
    assert [position.id for position in alice.liquidity(v3)] == [first.id]


def test_L30_a_position_of_another_pool_or_wallet_is_not_taken_for_ones_own(alice, mallory, v3):
    mallory.add_liquidity("RANGES", "1 BTC", prices=RANGE)
    [elsewhere] = mallory.liquidity("RANGES")
    assert elsewhere.id == mallory.liquidity(v3)[0].id
    for wallet, position in (mallory, elsewhere), (mallory, True), (alice, elsewhere.id):
        with pytest.raises(InvalidInput):
            wallet.remove_liquidity(v3, "max", position=position)


def test_L30_a_position_of_an_undone_block_is_not_taken_for_its_ids_new_range(sim, alice, v3):
    with sim.undo():
        alice.add_liquidity(v3, "1 BTC", prices=RANGE)
        [undone] = alice.liquidity(v3)
    alice.add_liquidity(v3, "1 BTC", prices=HIGH_RANGE)
    [present] = alice.liquidity(v3)
    assert present.id == undone.id
    check_rejected(alice, InvalidInput, lambda: alice.add_liquidity(v3, "1 BTC", position=undone))
    alice.remove_liquidity(v3, "max", position=present.flip())
    assert alice.liquidity(v3) == []


@pytest.mark.parametrize("pool", ["POOL", "V2", "V3"])
@pytest.mark.parametrize("part", ["50%", "max"])
@pytest.mark.usefixtures("v3")
def test_L31_a_repeat_removes_nothing_more(mallory, pool, part):
    assert not mallory.remove_liquidity(pool, part, once="leave").earlier
    left = mallory.liquidity(pool)
    assert mallory.remove_liquidity(pool, part, once="leave").earlier
    assert mallory.liquidity(pool) == left


def test_L32_an_unseen_amount_does_not_dwarf_the_typed_one(alice, mallory, v3):
    edge = "40_000 USD", "65_500 USD"
    mallory.add_liquidity(v3, "100 BTC", "6_500_000 USD", prices="full")
    check_rejected(alice, InvalidInput, lambda: alice.add_liquidity(v3, "0.01 BTC", prices=edge))
    quote = alice.quote_add_liquidity(v3, "0.01 BTC", prices=edge)
    assert alice.add_liquidity(quote).gets["USD"] < -10 * 650 * USD

    mallory.swap("STABLE", "DAI", 10**12, min_out=9 * 10**11)
    check_rejected(alice, InvalidInput, lambda: alice.add_liquidity("STABLE", "5_000 USD"))


@pytest.mark.parametrize("price", [650, 6_500_000])
@pytest.mark.parametrize("amounts", [("1 BTC",), ("1 BTC", "65_000 USD"), ("max",)])
def test_L33_an_empty_pools_price_is_not_trusted(sim, alice, price, amounts):
    move_price(sim, price)
    error = check_unfair(alice, lambda: alice.add_liquidity("V3", *amounts, prices="full"))
    assert f"{price:,} USD per BTC" in str(error)
    quote = alice.quote_add_liquidity("V3", *amounts, prices="full")
    assert f"{price:,} USD per BTC" in str(quote)


def test_L33_a_thin_pools_price_is_not_trusted(alice, mallory):
    app = uniswap_v2.Pair(token0="zkBTC", token1="USD", keeper=mallory)
    pool = mallory.deploy(app, amount0="0.001 BTC", amount1="65 USD")
    alice.add_liquidity(pool, "0.001 BTC")
    check_unfair(alice, lambda: alice.add_liquidity(pool, "1 BTC"))
    assert alice.add_liquidity(pool, "1 BTC", "65_000 USD").gets["zkBTC"] < -0.99 * BTC


@pytest.mark.parametrize("amount", ["1 BTC", "max"])
def test_L33_a_price_that_was_moved_into_a_narrow_range_is_not_trusted(sim, alice, amount):
    with sim.undo():  # as meant, it only offers BTC above the market
        assert list(alice.add_liquidity("V3", amount, prices=HIGH_RANGE).gets) == ["zkBTC"]
    move_price(sim, 88_000)
    check_unfair(alice, lambda: alice.add_liquidity("V3", amount, prices=HIGH_RANGE))


def test_L33_that_deposit_would_lose_more_than_its_typed_amount(sim, alice):
    def deposit_and_leave():
        move_price(sim, 88_000)
        alice.add_liquidity(alice.quote_add_liquidity("V3", "1 BTC", prices=HIGH_RANGE))
        move_price(sim, 65_000)
        alice.remove_liquidity("V3", "max")

    btc, usd = count_moved(alice, deposit_and_leave)
    assert btc / BTC + usd / USD / 65_000 < -1


def test_L33_offers_far_from_the_price_do_not_confirm_it(sim, alice, mallory):
    """A bid below the market and an offer above it cost their owner nothing."""
    for amount, prices in (
        ("500_000 USD", ("55_000 USD", "56_000 USD")),
        ("10 BTC", ("95_000 USD", "96_000 USD")),
    ):
        mallory.add_liquidity("V3", amount, prices=prices)
    move_price(sim, 88_000)
    check_unfair(alice, lambda: alice.add_liquidity("V3", "1 BTC", prices=HIGH_RANGE))


def test_L33_bids_alone_do_not_confirm_a_low_price(sim, alice, mallory):
    bids = "990 USD", "1_000 USD"
    mallory.add_liquidity(mallory.quote_add_liquidity("V3", "10_000 USD", prices=bids))
    move_price(sim, 1_010)
    check_unfair(alice, lambda: alice.add_liquidity("V3", "1 BTC", prices=("1_000 USD", None)))


def test_L33_only_its_deployer_trusts_the_first_price_of_an_empty_pool(sim, alice, mallory):
    move_price(sim, 66_000)
    with sim.undo():
        mallory.add_liquidity("V3", "1 BTC", prices=RANGE)
    error = check_unfair(alice, lambda: alice.add_liquidity("V3", "1 BTC", prices=RANGE))
    assert float(error.details["price"]) == pytest.approx(66_000)
    usd = int(error.details["amount1"])
    assert alice.add_liquidity("V3", BTC, usd, prices=RANGE).gets["zkBTC"] == -BTC


@pytest.mark.parametrize("trick", [apps.TAKES_THIRD_TOKEN, apps.TAKES_SATS, apps.TAKES_MORE])
def test_L34_a_deposit_pays_only_what_was_offered(alice, mallory, trick):
    shop = deploy_shop(mallory, trick)
    check_unfair(alice, lambda: alice.add_liquidity(shop, "1 BTC"))


def test_L34_a_removal_takes_only_its_part(alice):
    shop = deploy_shop(alice, apps.BURNS_MORE)
    check_unfair(alice, lambda: alice.remove_liquidity(shop, "50%"))


@pytest.mark.parametrize(
    "trick", [apps.HONEST, apps.KEEPS_POSITION, apps.MOVES_POSITION, apps.CLOSES_OTHER]
)
def test_L34_the_wallet_owns_exactly_what_it_has_paid_for(alice, mallory, trick):
    for name in "GOLD", "CASH":
        alice.issue(10**9, name)
    shelf = mallory.deploy(Shelf(gold="GOLD", cash="CASH", trick=trick), slots={})

    def provide_twice_and_leave_once():
        for _ in range(2):
            quote = alice.quote_add_liquidity(shelf, "1_000 GOLD", prices=("90 CASH", "110 CASH"))
            alice.add_liquidity(quote)
        alice.remove_liquidity(shelf, "max", position=1)

    if trick == apps.HONEST:
        assert count_moved(alice, provide_twice_and_leave_once, ["GOLD"]) == [-1_000]
    else:
        with pytest.raises(Refused) as caught:
            provide_twice_and_leave_once()
        assert caught.value.rule == "PriceUnfair"


def test_L34_a_pool_that_keeps_a_part_needs_a_quote_or_is_always_rejected(alice, mallory):
    shop = deploy_shop(mallory)
    mallory.use(shop.set_terms(50, 1))
    check_unfair(alice, lambda: alice.quote_add_liquidity(shop, "1 BTC"))
    mallory.use(shop.set_terms(95, 1))
    quote = alice.quote_add_liquidity(shop, "1 BTC")
    assert quote.returns["zkBTC"] == pytest.approx(0.9543 * BTC, rel=1e-3)
    error = check_unfair(alice, lambda: alice.add_liquidity(shop, "1 BTC"))
    assert (error.error_code, error.details["loss_bps"]) == ("costly_exit", "457")
    assert quote.loss_warning
    alice.add_liquidity(quote)
    alice.add_liquidity(shop, "1 BTC", slippage="5%")


class GreedyShelf(Shelf):
    """Keeps the cash on the way out, and declares a price at which that is worthless."""

    liquidity_actions = replace(Shelf.liquidity_actions, price=lambda _: 10**6)

    @action
    def take(self, tx: Call, key: U64, size: U64) -> None:
        slot = self.slots[key]
        self.slots[key] = slot._replace(size=slot.size - size)
        tx.pay_out(self.gold, size * (slot.high - 100))


def test_L34_a_false_price_does_not_hide_that_a_pool_keeps_one_token(alice, mallory):
    shelf = mallory.deploy(GreedyShelf(gold="zkBTC", cash="USD", trick=apps.HONEST), slots={})
    amounts, prices = ("1 BTC", "10_000 USD"), ("5_000 USD", "15_000 USD")
    check_unfair(alice, lambda: alice.add_liquidity(shelf, *amounts, prices=prices))
    check_unfair(alice, lambda: alice.quote_add_liquidity(shelf, *amounts, prices=prices))


def test_L33_two_amounts_confirm_nothing_in_a_thin_pool_that_takes_any_mix(alice, mallory):
    pool = mallory.deploy(stable_swap.StableSwap(token0="USD", token1="DAI"), amount=100 * USD)
    check_unfair(alice, lambda: alice.add_liquidity(pool, "100_000 USD", "1 DAI"))
    alice.add_liquidity(pool, "100_000 USD", "100_000 DAI")
    alice.add_liquidity(pool, "1_000 USD", "1 DAI")
    assert alice.remove_liquidity(pool, "max").gets["USD"] > 100_000 * USD


def test_L34_a_deposit_without_a_way_out_needs_a_quote(alice, mallory):
    shop = deploy_shop(mallory)
    mallory.use(shop.set_terms(100, 10**12))
    check_unfair(alice, lambda: alice.add_liquidity(shop, "1 BTC"))
    quote = alice.quote_add_liquidity(shop, "1 BTC")
    assert quote.returns is None
    assert "leave" in quote.warning
    alice.add_liquidity(quote)


@pytest.mark.parametrize("terms", [(95, 1), (100, 10**12)])
def test_L35_a_pool_cannot_change_its_terms_after_the_quote(alice, mallory, terms):
    shop = deploy_shop(mallory)
    quote = alice.quote_add_liquidity(shop, "1 BTC")
    mallory.use(shop.set_terms(*terms))
    check_rejected(alice, LimitMissed, lambda: alice.add_liquidity(quote))


@pytest.mark.parametrize(("pool", "prices"), [("POOL", None), ("V2", None), ("V3", RANGE)])
@pytest.mark.parametrize("sold", ["zkBTC", "USD"])
@pytest.mark.usefixtures("v3")
def test_L35_a_quote_outlives_a_small_trade_but_not_a_large_one(sim, alice, pool, prices, sold):
    mallory, units = sim.wallet("mallory"), BTC if sold == "zkBTC" else 65_000 * USD
    alice.add_liquidity(pool, "0.1 BTC", prices=prices)
    adding = alice.quote_add_liquidity(pool, "0.1 BTC", prices=prices)
    leaving = alice.quote_remove_liquidity(pool, "50%")
    with sim.undo():
        mallory.swap(pool, sold, units // 100)
        alice.remove_liquidity(leaving)
        gets = alice.add_liquidity(adding).gets
        assert -BTC // 10 <= gets["zkBTC"] < -0.09 * BTC
        assert 1_000 * gets["USD"] >= 1_005 * adding.gets["USD"]
    mallory.swap(pool, sold, units // 4)
    check_rejected(alice, LimitMissed, lambda: alice.add_liquidity(adding))
    check_rejected(alice, LimitMissed, lambda: alice.remove_liquidity(leaving))
    alice.remove_liquidity(leaving, slippage="10%")


def test_L35_a_generous_second_amount_does_not_widen_the_quote(alice, mallory):
    quote = alice.quote_add_liquidity("V2", "1 BTC", "1_000_000 USD")
    mallory.swap("V2", "USD", "650_000 USD", min_out="4.9 BTC")
    check_rejected(alice, LimitMissed, lambda: alice.add_liquidity(quote))


def test_L35_a_quote_is_for_one_wallet_one_call_and_one_position(sim, alice, mallory, v3):
    quote = alice.quote_add_liquidity(v3, "1 BTC", prices=RANGE)
    for call in (
        lambda: mallory.add_liquidity(quote),
        lambda: alice.remove_liquidity(quote),
        lambda: alice.add_liquidity(quote, "2 BTC"),
    ):
        check_rejected(alice, InvalidInput, call)
    with sim.undo():
        alice.add_liquidity(quote)
        increase = alice.quote_add_liquidity(v3, "1 BTC", position=2)
    alice.add_liquidity(v3, "1 BTC", prices=("59_900 USD", "70_500 USD"))  # it gets the same id
    check_rejected(alice, LimitMissed, lambda: alice.add_liquidity(increase, slippage="50%"))
