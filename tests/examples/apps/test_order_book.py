"""The order book, with thieves and griefers. The amounts follow from price-time priority."""

import pytest
from drivers.app_drivers import REFUSED
from order_book import FILLS, TOP, Book

from grail import U64, Map

BID, ASK = SELL, BUY = True, False


class Small(Book):
    open_lots: Map[U64, U64] = Map(capacity=15)


@pytest.fixture
def book(deploy):
    """Orders 1 to 3 ask 12, 11 and 11 for a lot. Orders 4 and 5 bid 8 and 9. Each has 10 lots."""
    book = deploy(Small, lot=100)
    for who, price in (("alice", 12), ("alice", 11), ("bob", 11)):
        book.use(who, "place", ASK, price, 10)
    for who, price in (("alice", 8), ("bob", 9)):
        book.use(who, "place", BID, price, 10)
    return book


def test_the_best_price_fills_first_and_then_the_oldest_order(book):
    assert book.ask("spread") == (9, 11)
    assert book.use("carol", "take", BUY, 12, 13) == {"base": 1_300, "money": -143}
    assert book.use("carol", "take", SELL, 9, 13) == {"base": -1_000, "money": 90}
    assert book.ask("spread") == (8, 11)
    assert book.use("alice", "close", 2) == {"money": 110}
    assert book.use("bob", "close", 3) == {"base": 700, "money": 33}
    assert book.use("bob", "close", 5) == {"base": 1_000}
    assert book.use("alice", "close", 4) == {"money": 80}
    assert book.ask("spread") == (0, 12)


def test_a_buyer_never_reaches_the_bids(book):
    assert book.use("carol", "take", BUY, 2**64 - 1, 99) == {"base": 3_000, "money": -340}
    with pytest.raises(REFUSED):
        book.use("carol", "take", BUY, 2**64 - 1, 99)


def test_only_its_maker_closes_an_order(book):
    with pytest.raises(REFUSED, match="somebody else's"):
        book.use("carol", "close", 1)


@pytest.mark.parametrize(
    ("side", "price", "lots"),
    [(ASK, TOP + 1, 1), (BID, 0, 1), (ASK, 10, 0), (ASK, 9, 1), (BID, 11, 1)],
)
def test_no_order_changes_sides_clogs_the_book_for_free_or_crosses_it(book, side, price, lots):
    with pytest.raises(REFUSED):
        book.use("carol", "place", side, price, lots)


def test_filled_orders_leave_the_book_although_nobody_closes_them(book):
    for _ in range(FILLS + 1):
        book.use("bob", "place", ASK, 10, 1)
    assert book.use("carol", "take", BUY, 11, 9)["base"] == FILLS * 100
    assert book.use("carol", "take", BUY, 11, 5) == {"base": 500, "money": -54}
    assert len(book.state.open_lots) == 5
