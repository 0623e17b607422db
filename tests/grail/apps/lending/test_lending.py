"""The lending app as its users meet it: they supply, borrow, repay and liquidate."""

from __future__ import annotations

import re
import sys
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from types import SimpleNamespace

import pytest

import grail
from grail.apps.lending.bank import Bank
from grail.errors import InvalidInput, Unsatisfied

pytestmark = pytest.mark.devnet

PRICE = 10_000_000
"""Units of USD for a bitcoin."""


@pytest.fixture(scope="module")
def world() -> Iterator[SimpleNamespace]:
    """A market with a loan of bob's and one of carol's, on a network without real proofs."""
    with grail.local(1, 1, proofs=False) as net:
        alice, bob, carol = (net.wallet(name) for name in ("alice", "bob", "carol"))
        deposits = [(wallet, wallet.deposit(2_000_000)) for wallet in (bob, carol)]
        net.mine(6)
        for wallet, deposit in deposits:
            wallet.peg_in(deposit)
        usd = alice.issue(1_000_000_000, "USD").token
        net.mine()
        alice.transfer(usd, 1_000, bob)
        oracle = grail.OracleGroup()
        given = {"asset": usd, "collateral": net.zkbtc, "oracle": oracle}
        market = alice.deploy(Bank, **given, least=1_000, price=PRICE, name="LEND")
        net.mine()
        price = oracle.sign(market, PRICE)
        alice.use(market.supply, 100_000_000, price=price)
        for wallet in (bob, carol):
            wallet.use(market.borrow, 70_000, collateral=1_000_000, price=price)
        net.mine()
        yield SimpleNamespace(
            net=net, alice=alice, bob=bob, carol=carol, usd=usd, oracle=oracle, market=market
        )


@pytest.fixture
def w(world: SimpleNamespace) -> Iterator[SimpleNamespace]:
    with world.net.undo():
        yield world


def loan(w: SimpleNamespace, owner: str) -> object:
    [found] = [each for each in w.market.positions if each.owner == owner]
    return found


def test_the_market_shows_who_owes_what(w: SimpleNamespace) -> None:
    state = w.market.state
    assert (state.debt, state.shares, state.opened) == (140_000, 100_000_000, 2)
    assert state.holds["USD"] == 100_000_000 - 140_000
    assert [(each.owner, each.debt, each.holds) for each in w.market.positions] == [
        ("bob", 70_000, {"zkBTC": 1_000_000}),
        ("carol", 70_000, {"zkBTC": 1_000_000}),
    ]


def test_a_loan_reads_as_one_and_its_money_is_there_to_use(w: SimpleNamespace) -> None:
    price = w.oracle.sign(w.market, PRICE)
    taken = w.bob.use(w.market.borrow, 7_000, collateral=100_000, price=price)
    assert "bob locked 100,000 sats of zkBTC" in str(taken)
    assert "got 7,000 USD" in str(taken)
    assert "LEND (locked): 1,000 sats, 100,000 sats of zkBTC" in str(taken)
    assert taken._repr_html_().count("LEND (locked)") == 1
    assert "spendable now by bob" in " ".join(str(taken).split())
    assert "unconfirmed part of USD (spendable)" in str(w.bob.balance())
    # others wait for a block, and so does he after a payment that no operator signed
    w.bob.transfer(w.usd, 7_000, w.carol)
    assert "spendable" not in str(w.carol.balance())
    [usable] = [row for row in str(w.bob.balance()).splitlines() if "spendable" in row]
    assert "zkBTC" in usable  # the loan's change, which the transfer has not touched
    w.net.mine()
    assert "spendable" not in str(taken)
    given = w.bob.use(w.market.repay, w.market.positions[0])
    assert "bob paid 70,0" in str(given)
    assert "got 1,000,000 sats of zkBTC" in str(given)


def test_interest_runs_by_the_block_and_goes_to_the_suppliers(w: SimpleNamespace) -> None:
    w.net.mine(100)
    owed = w.market.owed(loan(w, "bob"))
    assert owed == loan(w, "bob").owed == 70_003  # type: ignore[attr-defined]
    receipt = w.bob.use(w.market.repay, loan(w, "bob"))
    assert receipt.gets == {"USD": -owed, "zkBTC": 1_000_000}
    w.net.mine()
    before = w.alice.balance().units(w.usd)
    w.alice.use(w.market.withdraw, 1_000_000)
    assert w.alice.balance().units(w.usd) - before == 1_000_000


def test_a_loan_that_is_too_large_names_the_line_and_both_sides(w: SimpleNamespace) -> None:
    price = w.oracle.sign(w.market, PRICE)
    with pytest.raises(Unsatisfied, match="amount is 80,000 USD, expected at most 75,000 USD"):
        w.bob.use(w.market.borrow, 80_000, collateral=1_000_000, price=price)


def test_a_loan_says_at_which_price_it_is_lost(w: SimpleNamespace) -> None:
    price = loan(w, "carol").liquidated_at  # type: ignore[attr-defined]
    assert price == 8_750_199
    with pytest.raises(Unsatisfied, match="this loan is healthy"):
        w.alice.use(w.market.liquidate, 2, price=w.oracle.sign(w.market, price + 1))
    w.alice.use(w.market.liquidate, 2, price=w.oracle.sign(w.market, price))


def test_a_borrower_is_told_at_which_price_he_loses_his_collateral(w: SimpleNamespace) -> None:
    """Before he borrows, and in the receipt."""
    given = {"collateral": 500_000, "price": w.oracle.sign(w.market, PRICE)}
    shown = w.market.preview(w.bob, w.market.borrow, 35_000, **given)
    taken = w.bob.use(shown)
    [there] = [each for each in w.market.positions if each.serial == 3]
    for coins in (shown.coins, taken.opened):
        assert (coins[0].liquidated_at, coins[0].owed) == (there.liquidated_at, there.owed)
    assert re.search(r"liquidated_at\s+8,750,", str(taken))


def test_a_fee_above_what_an_action_moves_is_told(
    w: SimpleNamespace, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr(sys.stderr, "isatty", lambda: True)
    for sats, told in ((1_000, True), (500_000, False)):
        w.bob.use(w.market.add_collateral, loan(w, "bob"), sats)
        assert ("LEND add_collateral moves 1,000 sats" in capsys.readouterr().err) == told


def test_a_lost_loan_is_for_sale_at_any_price(w: SimpleNamespace) -> None:
    w.alice.use(w.market.liquidate_part, 2, 1, price=w.oracle.sign(w.market, PRICE * 6 // 10))
    w.net.mine()
    high = PRICE * 2
    assert loan(w, "carol").liquidated_at > high  # type: ignore[attr-defined]
    shown = w.net.loans(w.market, high)
    assert "1 of 2 loans would be liquidated" in str(shown)
    assert "nothing: it is lost" in str(shown)
    assert "any price" in str(shown)
    assert "Loan 2 (carol)" not in shown._repr_html_(), "it would stand off the picture"
    w.alice.use(w.market.liquidate, 2, price=w.oracle.sign(w.market, high))


def test_only_its_owner_repays_a_loan(w: SimpleNamespace) -> None:
    with pytest.raises(Unsatisfied, match="only the owner"):
        w.carol.use(w.market.repay, loan(w, "bob"))


def test_a_loan_is_liquidated_when_the_price_falls(w: SimpleNamespace) -> None:
    hers = loan(w, "carol")
    with pytest.raises(Unsatisfied, match="this loan is healthy"):
        w.alice.use(w.market.liquidate, hers, price=w.oracle.sign(w.market, PRICE))
    price = w.oracle.sign(w.market, PRICE * 8 // 10)
    before = w.carol.balance().units(w.net.zkbtc)
    receipt = w.alice.use(w.market.liquidate, hers, price=price)
    assert receipt.gets == {"USD": -70_001, "zkBTC": 921_062}, "70,001 at 95 %"
    assert w.carol.balance().units(w.net.zkbtc) - before == 1_000_000 - 921_062
    with pytest.raises(InvalidInput, match="LEND has no Loan 2: it was closed"):
        w.carol.use(w.market.repay, hers)


def test_the_suppliers_bear_a_debt_that_its_collateral_covers_no_more(w: SimpleNamespace) -> None:
    hers = loan(w, "carol")
    before, price = w.market.worth(), w.oracle.sign(w.market, PRICE // 2)
    receipt = w.alice.use(w.market.liquidate, hers, price=price)
    assert receipt.gets == {"USD": -47_500, "zkBTC": 1_000_000}
    w.net.mine()
    assert before - w.market.worth() == 70_000 - 47_500
    assert w.market.state.debt == 70_000


def test_an_old_price_or_one_of_another_oracle_is_refused(w: SimpleNamespace) -> None:
    old = w.oracle.sign(w.market, PRICE)
    w.net.mine(7)
    with pytest.raises(Unsatisfied, match="an old price"):
        w.bob.use(w.market.borrow, 1, collateral=1_000, price=old)
    with pytest.raises(Unsatisfied, match="a price of another oracle"):
        w.bob.use(
            w.market.borrow, 1, collateral=1_000, price=grail.OracleGroup().sign(w.market, PRICE)
        )


def test_nobody_gets_collateral_for_nothing_by_a_price_of_0(w: SimpleNamespace) -> None:
    """An oracle that signs by other means than ours may say so when its source fails."""
    hers, market = loan(w, "carol"), w.market
    none = w.oracle.signed(0, market.height, (0, market.contract.fe, market.network))
    with pytest.raises(Unsatisfied, match="a price of 0"):
        w.alice.use(market.liquidate, hers, price=none)


@pytest.mark.parametrize(
    ("amounts", "said"),
    [
        ((2.5,), "supply: amount: got 2.5 (float), expected a whole number"),
        ((-5,), "supply: amount: got -5 (int), expected 0 to 2^64 - 1"),
        ((1 << 64,), "expected 0 to 2^64 - 1"),
        ((), "supply: amount is missing"),
        ((1, 2), "supply: price is given twice"),
        ((10**15,), "has 899,999,000 USD, but needs 1,000,000,000,000,000"),
    ],
)
def test_bad_amounts_end_before_anything_is_built(
    w: SimpleNamespace, amounts: tuple[object, ...], said: str
) -> None:
    receipts = len(w.net.receipts)
    with pytest.raises(InvalidInput) as refusal:
        w.alice.use(w.market.supply, *amounts, price=w.oracle.sign(w.market, PRICE))
    assert said in str(refusal.value)
    assert len(w.net.receipts) == receipts


def test_two_who_use_it_at_once_are_both_served(w: SimpleNamespace) -> None:
    """The slower transaction is built again on what the faster left."""
    price = w.oracle.sign(w.market, PRICE)

    def borrow(wallet: grail.Wallet) -> dict[str, int]:
        return wallet.use(w.market.borrow, 1_000, collateral=20_000, price=price).gets

    with ThreadPoolExecutor(2) as pair:
        got = list(pair.map(borrow, (w.bob, w.carol)))
    assert got == [{"USD": 1_000, "zkBTC": -20_000}] * 2
    w.net.mine()
    assert [each.serial for each in w.market.positions] == [1, 2, 3, 4]
