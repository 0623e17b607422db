"""Where `compare` could give a wrong figure, it reads the file right or warns."""

import pytest

import grail
from grail import U64, Call, Token, action
from grail.comparison import cells


def played(prices, app=None):
    alice = grail.simulate().wallet("alice")
    a, b = (alice.issue(10**13, name).token for name in "AB")
    if app is None:
        exchange = alice.deploy(grail.Pool(asset_a=a, asset_b=b, fee=30), a=10**9, b=10**9)
    else:
        exchange = alice.deploy(app(a=a, b=b))
    return grail.compare([exchange], prices)


def test_a_subscript_counts_zeros():
    assert cells.parse_number("$0.0₅5000", ".") == 0.000005


def test_a_download_that_is_cut_in_a_price_gets_a_warning(tmp_path):
    (file := tmp_path / "p.csv").write_text("date,close\n2025-01-01,3300\n2025-01-02,33")
    with pytest.warns(UserWarning, match="fivefold"):
        played(file)


def test_rows_that_are_sorted_by_bare_numbers_get_a_warning(tmp_path):
    (file := tmp_path / "p.csv").write_text("day,close\n30,100\n31,101\n1,102\n2,103\n")
    with pytest.warns(UserWarning, match="order="):
        played(file)


class Amplified(grail.PooledApp):
    """A product of virtual reserves, whose fee depends on the direction."""

    a: Token
    b: Token
    trades = grail.Trades("a", "b", "sell")

    def start(self, tx: Call) -> None:
        tx.pay_in(self.a, 10**11)
        tx.pay_in(self.b, 2 * 10**11)

    @action
    def sell(self, tx: Call, token: Token, amount: U64) -> None:
        other, kept = (self.b, 991) if token == self.a else (self.a, 999)
        x, y, net = self.holds(token) + 10**12, self.holds(other) + 10**12, amount * kept // 1_000
        tx.pay_in(token, amount)
        tx.pay_out(other, y * net // (x + net))


def test_a_fee_that_may_depend_on_the_direction_gets_a_warning():
    with pytest.warns(UserWarning, match="both directions"):
        played(grail.random_walk(5, volatility=0.005), Amplified)
