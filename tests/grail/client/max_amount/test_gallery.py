"""What "max" means for each integer parameter of some of the gallery's apps."""

import lending_market
import pytest
from concentrated_liquidity import Q96, RangePool
from lmsr_market import Market
from order_book import Book
from uniswap_v2 import Pair

import grail
from grail.errors import InvalidInput

GOLD = 1_234_567


@pytest.fixture(scope="module")
def net():
    net = grail.simulate()
    alice, bob = net.wallet("alice"), net.wallet("bob")
    gold, usd = (alice.issue(10**12, name).token for name in ("GOLD", "USD"))
    alice.transfer(usd, 10**7, bob)
    alice.transfer(gold, GOLD, bob)

    book = alice.deploy(Book(base=gold, money=usd, lot=1_000), name="BOOK")
    for is_bid, price, lots in (False, 1_100, 1), (False, 1_200, 2), (True, 900, 5):
        alice.use(book.place(is_bid, price, lots))
    cheap_book = alice.deploy(Book(base=gold, money=usd, lot=1), name="CHEAP")
    alice.use(cheap_book.place(False, 2, 1))

    alice.deploy(RangePool(token0=gold, token1=usd, root=Q96), name="RANGES")

    pair = Pair(token0=gold, token1=usd, keeper=alice, amount0=10**8, amount1=4 * 10**8)
    alice.deploy(pair, name="PAIR")

    market = alice.deploy(Market(judge=alice, depth=100_000), name="LMSR")
    alice.use(market.buy(False, 600_000))
    bob.pay(bob.balance().sats - 30_000, alice)
    return net


@pytest.mark.parametrize(
    ("name", "action", "arguments", "expected"),
    [
        ("BOOK", "take", (False, 1_100, "max"), 1),
        ("BOOK", "take", (False, 1_200, "max"), 3),
        ("BOOK", "take", (True, 900, "max"), 5),
        ("BOOK", "take", (False, "max", 1), None),
        ("BOOK", "take", (False, "max", 2), None),
        ("BOOK", "take", (True, "max", 2), None),
        ("BOOK", "place", (False, 1_300, "max"), GOLD // 1_000),
        ("BOOK", "place", (False, "max", 1), None),
        ("CHEAP", "take", (False, "max", 1), None),
        ("RANGES", "add", (-60, "max", 10**6), None),
        ("RANGES", "add", (-60, "max", 10**8), None),
        ("RANGES", "add", ("max", 600, 10**6), None),
        ("RANGES", "add", (-60, 60, 10**6, "max"), None),
        ("RANGES", "add", (-60, 60, 10**6, 10**6, "max"), None),
        ("RANGES", "add", (-60, 60, "max"), 412_160_501),
        ("PAIR", "sell", ("GOLD", "max"), GOLD),
        ("PAIR", "buy", ("USD", "max"), 4_863_589),
        ("PAIR", "add", ("max", 400_000), 100_000),
        ("PAIR", "add", (100_000, "max"), 400_000),
        ("PAIR", "add", (100_000, 400_000, "max"), None),
        ("LMSR", "buy", (True, "max"), 492_042),
    ],
)
def test_only_a_quantity_has_a_max_and_it_is_capped(net, name, action, arguments, expected):
    app, bob = net.app(name), net.wallet("bob")
    call = app.action(action)(*arguments)
    if expected is None:
        with pytest.raises(InvalidInput, match='cannot be "max"'):
            app.preview(bob, call)
    else:
        assert app.preview(bob, call).plan.arguments[arguments.index("max")] == expected


def test_the_lending_market_repays_and_withdraws_all():
    net = grail.simulate()
    alice, bob = net.wallet("alice"), net.wallet("bob")
    usd, eth, btc = (bob.issue(10**12, name, decimals=6).token for name in ("USD", "ETH", "WBTC"))
    market = alice.deploy(lending_market.Market(reserves=[usd, eth, btc], oracle=alice))
    alice.set_price(market, "2000 USD per ETH", "60000 USD per WBTC")
    account = bob.use(market.join()).opened[0].serial
    for debt in 2, 1, 5, 123_456_789:
        bob.use(market.supply(account, usd, 10**9))
        bob.use(market.borrow(account, usd, debt))
        for action in market.repay, market.withdraw:
            net.mine(10)
            preview = market.preview(bob, action(account, usd, "max"))
            assert preview.plan.arguments[2] == 2**64 - 1
            bob.use(preview)
