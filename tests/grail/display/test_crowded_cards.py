"""Cards keep the important facts in sight when an app has many columns, coins or long values."""

import pytest
from scenarios.card_apps import read_card

import grail
from grail import U64, Call, Hash, PooledApp, Private, Token, action


class Pawnshop(PooledApp):
    digest: Hash
    gold: Token
    total: U64 = 0

    class Ticket(grail.Guarded):
        size: U64

    @action
    def pawn(self, tx: Call, size: U64):
        tx.pay_in(self.gold, size)
        tx.open(self.Ticket(size=size))
        self.total += size

    @action
    def take(self, tx: Call, password: Private[U64]):
        tx.require(password == 7, "wrong password")
        tx.pay_out(self.gold, 1)

    @grail.metric(minimum=11)
    def cover(self, ticket: Ticket) -> int:
        return ticket.size


@pytest.fixture
def alice():
    return grail.simulate().wallet("alice")


@pytest.fixture
def shop(alice):
    return alice.deploy(Pawnshop(digest=grail.hash(1), gold=alice.issue(1_000, "GOLD").token))


def test_a_wide_history_has_its_changes_below_the_payments(alice, shop):
    alice.use(shop.pawn(5))
    assert "GOLD held Changes" in read_card(shop.history())
    alice.use(shop.take(7))
    payments, changes = read_card(shop.history()).split("Changes", 1)
    assert "take" in payments
    assert "pawn total=5" in changes


def test_omitted_positions_below_a_minimum_are_counted(alice, shop):
    for size in range(1, 31):
        alice.use(shop.pawn(size))
    assert "22 more rows, 2 of them below a minimum" in read_card(shop)


def test_a_hash_does_not_fill_a_preview(shop):
    digest = repr(shop.state.digest)
    for result in shop, shop.history():
        assert f"digest={digest[:8]}…, gold=GOLD" in read_card(result)
        assert digest in read_card(result)


def test_disclosures_come_before_their_limits():
    text = read_card(grail.disclosures(Pawnshop))
    assert text.index("take password hides") < text.index("timing")
