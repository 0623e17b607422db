"""How users of such banks lost money elsewhere, tried here: nobody may gain by it."""

from __future__ import annotations

import random
import sys
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import replace
from types import SimpleNamespace

import pytest
from sample_apps import first_lending

import grail
from grail import U64, Call, MedianPrice
from grail.apps.lending.bank import DAY, Bank
from grail.apps.lending.rules import Lending
from grail.contract.audit.named_values import OWNERS
from grail.contract.audit.simulation import AuditChain
from grail.contract.audit.steps import CoinRef, PriceArgument, StepInput, StepRejected, StepResult
from grail.contract.pipeline.pooled_compiler import describe
from grail.errors import InvalidInput, Unsatisfied
from grail_enclave.rules.final_rules import HEIGHT_WINDOW

PRICE = 10_000_000_000
"""Units of USD for a bitcoin."""


@pytest.fixture(scope="module")
def world() -> Iterator[SimpleNamespace]:
    """A bank with 300,000 million USD of alice's and carol's, and a loan of 74 % of bob's."""
    with grail.local(proofs=False) as net:
        alice, bob, carol = (net.wallet(name) for name in ("alice", "bob", "carol"))
        deposit = bob.deposit(50_000_000)
        usd = alice.issue(10**15, "USD").token
        net.mine(6)
        bob.peg_in(deposit)
        for wallet in (bob, carol):
            alice.transfer(usd, 10**13, wallet)
            net.mine()
        oracle = grail.OracleGroup()
        given = {"asset": usd, "collateral": net.zkbtc, "oracle": oracle, "least": 50_000}
        bank = alice.deploy(Bank, **given, price=PRICE, name="BANK")
        net.mine()
        price = oracle.sign(bank, PRICE)
        for wallet, units in ((alice, 200_000_000_000), (carol, 100_000_000_000)):
            wallet.use(bank.supply, units, price=price)
        bob.use(bank.borrow, 2_960_000_000, collateral=40_000_000, price=price)
        net.mine()
        yield SimpleNamespace(
            net=net, alice=alice, bob=bob, carol=carol, usd=usd, oracle=oracle, bank=bank
        )


@pytest.fixture
def w(world: SimpleNamespace) -> Iterator[SimpleNamespace]:
    with world.net.undo():
        yield world


def test_nobody_borrows_at_one_price_and_liquidates_at_an_older_one(w: SimpleNamespace) -> None:
    low = w.oracle.sign(w.bank, PRICE * 7 // 10)
    w.net.mine()
    high = w.oracle.sign(w.bank, PRICE)
    w.bob.use(w.bank.borrow, 700_000_000, collateral=9_500_000, price=high)
    for loan in w.bank.positions:
        with pytest.raises(Unsatisfied, match="a newer price was used"):
            w.carol.use(w.bank.liquidate, loan, price=low)


def test_a_price_that_fell_for_a_moment_is_gone_with_its_block(w: SimpleNamespace) -> None:
    dip = w.oracle.sign(w.bank, PRICE * 7 // 10)
    w.net.mine(2)
    with pytest.raises(Unsatisfied, match="an old price"):
        w.carol.use(w.bank.liquidate, 1, price=dip)


def test_oracles_that_differ_by_a_unit_serve_a_bank(w: SimpleNamespace) -> None:
    one, other, _ = w.oracle.oracles
    price = w.oracle.agreed(one.sign(w.bank, PRICE), other.sign(w.bank, PRICE + 1))
    taken = w.bob.use(w.bank.borrow, 1_000, collateral=100_000, price=price)
    assert taken.gets == {"USD": 1_000, "zkBTC": -100_000}


def test_a_loan_is_repaid_in_parts_and_gets_more_collateral(w: SimpleNamespace) -> None:
    owed = w.bank.owed(1)
    assert w.bob.use(w.bank.repay_part, 1, 1_000_000_000).gets == {"USD": -1_000_000_000}
    w.bob.use(w.bank.add_collateral, 1, 1_000_000)
    [loan] = w.bank.positions
    assert abs(loan.owed - (owed - 1_000_000_000)) <= 1
    assert loan.holds["zkBTC"] == 41_000_000
    for action, amount in ((w.bank.repay_part, 1_000), (w.bank.add_collateral, 1)):
        with pytest.raises(Unsatisfied, match="only the owner changes a loan"):
            w.carol.use(action, loan, amount)
    with pytest.raises(Unsatisfied, match="too small a part to count"):
        w.bob.use(w.bank.repay_part, loan, 0)
    with pytest.raises(Unsatisfied, match="nothing to add"):
        w.bob.use(w.bank.add_collateral, loan, 0)


def test_a_loan_that_nobody_can_pay_alone_is_liquidated_in_parts(w: SimpleNamespace) -> None:
    price, owed = w.oracle.sign(w.bank, PRICE * 9 // 10), w.bank.owed(1)
    worth = w.bank.worth()
    got = w.carol.use(w.bank.liquidate_part, 1, 950_000_000, price=price).gets
    assert got == {"USD": -950_000_000, "zkBTC": 11_111_111}
    [loan] = w.bank.positions
    assert abs(loan.owed - (owed - 950_000_000)) <= 1
    assert abs(w.bank.worth() - worth) <= 1
    with pytest.raises(Unsatisfied, match="this loan is healthy"):  # 77 % of its collateral
        w.carol.use(w.bank.liquidate_part, 1, 950_000_000, price=price)


def test_a_bad_debt_is_shared_by_all_as_soon_as_anybody_says_so(w: SimpleNamespace) -> None:
    """It takes no money: whoever leaves then leaves with his part of the loss."""
    price, before = w.oracle.sign(w.bank, PRICE * 4 // 10), w.bank.worth()
    assert w.carol.use(w.bank.liquidate_part, 1, 1_000, price=price).gets["USD"] == -1_000
    w.net.mine()
    lost = before - w.bank.worth()
    assert 2_960_000_000 - 1_520_000_000 <= lost <= 2_960_100_000 - 1_520_000_000
    left = w.alice.use(w.bank.withdraw, 200_000_000_000).gets["USD"]
    assert abs(200_000_000_000 - left - lost * 2 // 3) <= 100_000


def test_prices_that_all_oracles_got_wrong_take_nobodys_collateral(w: SimpleNamespace) -> None:
    """They say 1 where it is 2,000, as of one coin in another: a quarter of the last price is the least."""
    wrong = w.oracle.sign(w.bank, PRICE // 2_000)
    for action, given in ((w.bank.liquidate, ()), (w.bank.liquidate_part, (1_000,))):
        with pytest.raises(Unsatisfied, match="far from the last price"):
            w.carol.use(action, 1, *given, price=wrong)
    with pytest.raises(Unsatisfied, match="far from the last price"):
        w.carol.use(
            w.bank.borrow, 10**9, collateral=100_000, price=w.oracle.sign(w.bank, PRICE * 5)
        )


def test_interest_rises_steeply_where_suppliers_could_not_leave(w: SimpleNamespace) -> None:
    def yearly() -> float:
        with w.net.undo():
            before = w.bank.state.index
            w.net.mine(3)
            return (w.bank.state.index / before - 1) * 52_560 / 3

    assert 0.020 < yearly() < 0.022
    w.carol.use(w.bank.withdraw, 99_000_000_000)
    w.net.mine()
    w.alice.use(w.bank.withdraw, 198_000_000_000)
    w.net.mine()
    assert 2.5 < yearly() < 3.1


def test_a_loan_is_judged_by_what_it_will_owe(w: SimpleNamespace) -> None:
    """Of a token of few units, one more is owed at once: 3 for 2, of a collateral worth 3."""
    bar = w.alice.issue(100, "BAR").token
    w.net.mine()
    given = {"asset": bar, "collateral": w.net.zkbtc, "oracle": w.oracle, "least": 10_000}
    bank = w.alice.deploy(Bank, **given, price=10_000, name="FEW")
    w.net.mine()
    price = w.oracle.sign(bank, 10_000)
    w.alice.use(bank.supply, 50, price=price)
    with pytest.raises(Unsatisfied, match="anybody could liquidate it at once"):
        w.bob.use(bank.borrow, 2, collateral=30_000, price=price)
    w.bob.use(bank.borrow, 2, collateral=40_000, price=price)
    w.net.mine()
    with pytest.raises(Unsatisfied, match="this loan is healthy"):
        w.carol.use(bank.liquidate, 1, price=w.oracle.sign(bank, 10_000))


def test_nobody_pays_for_a_debt_that_cannot_be_written_off_yet(w: SimpleNamespace) -> None:
    """The price fell to a fifth: for an hour no rule believes it, and a share costs what it did."""
    with pytest.raises(Unsatisfied, match="far from the last price"):
        w.carol.use(w.bank.supply, 10**9, price=w.oracle.sign(w.bank, PRICE // 5))


def test_nobody_supplies_until_lost_loans_are_sold(w: SimpleNamespace) -> None:
    """Neither before anybody liquidates them, nor while what is left counts by an older price."""
    supply, low = w.bank.supply, w.oracle.sign(w.bank, PRICE // 2)
    with pytest.raises(Unsatisfied, match="the price fell by 15 %: show it, and supply a day"):
        w.carol.use(supply, 10**9, price=low)
    w.alice.use(w.bank.liquidate_part, 1, 1_000, price=low)
    w.net.travel(DAY)
    with pytest.raises(Unsatisfied, match="a lost loan is for sale"):
        w.carol.use(supply, 10**9, price=w.oracle.sign(w.bank, PRICE * 6 // 10))
    w.alice.use(w.bank.liquidate, 1, price=w.oracle.sign(w.bank, PRICE * 6 // 10))
    w.carol.use(supply, 10**9, price=w.oracle.sign(w.bank, PRICE * 6 // 10))


class Capped(Bank):
    """For a collateral with a small market."""

    @grail.action
    def borrow(self, tx: Call, amount: U64, collateral: U64, price: MedianPrice) -> None:
        """Take a loan against collateral."""
        super().borrow(tx, amount, collateral, price)
        tx.require(self.debt <= 500_000_000_000, "more than the collateral's market would bring")


def did(chain: AuditChain, done: StepResult | None, action: str, **given: object) -> StepResult:
    return chain.execute(StepInput(OWNERS[0], action, given), done.state if done else None)


def opened(
    app: type[Bank] = Bank, price: int = PRICE
) -> tuple[AuditChain, StepResult, PriceArgument]:
    """A bank in plain numbers, what its deployment came to, and a price."""
    chain = AuditChain(app)
    (asset, collateral), [key] = chain.tokens, chain.keys
    given = {"asset": asset, "collateral": collateral, "oracle": key, "least": 1_000}
    return chain, did(chain, None, "deploy", **given, price=price), PriceArgument(price, 0, key)


def test_a_loan_that_nobody_would_liquidate_is_refused() -> None:
    chain, bank, price = opened()
    bank = did(chain, bank, "supply", amount=10**9, price=price)
    with pytest.raises(StepRejected, match="nobody would liquidate so small a loan"):
        did(chain, bank, "borrow", amount=1, collateral=999, price=price)
    did(chain, bank, "borrow", amount=1, collateral=1_000, price=price)


def test_a_first_price_in_another_unit_is_refused() -> None:
    chain, bank, price = opened()
    bank = did(chain, bank, "supply", amount=10**10, price=price)
    wrong = replace(price, value=PRICE * 2_000)
    with pytest.raises(StepRejected, match="far from the last price, or the deployer's"):
        did(chain, bank, "borrow", amount=9 * 10**9, collateral=100_000, price=wrong)


def test_a_price_is_two_blocks_old_at_most_and_any_use_in_the_newest_block_rules_it_out() -> None:
    """Prices that halve in four blocks took 36 % of a loan from the suppliers."""
    chain, bank, price = opened()
    bank = did(chain, bank, "supply", amount=10**10, price=price)
    bank = chain.execute(StepInput(None, blocks=10), bank.state)
    given = {"amount": 10**9, "collateral": 10**8, "price": replace(price, age=1)}
    old = StepInput(OWNERS[0], "borrow", given, late=HEIGHT_WINDOW)
    chain.execute(old, bank.state)
    bank = did(chain, bank, "supply", amount=1_000, price=price)
    with pytest.raises(StepRejected, match="below zero"):
        chain.execute(old, bank.state)


def test_after_a_fall_nobody_supplies_for_a_day_however_often_prices_are_shown() -> None:
    chain, bank, price = opened(price=PRICE * 3 // 2)
    price = replace(price, value=PRICE)
    for _ in range(2):  # the deployer's price was far above, but nobody has a loan that it covers
        bank = did(chain, bank, "supply", amount=10**12, price=price)
        bank = did(chain, bank, "borrow", amount=10**9, collateral=10**8, price=price)
    low = replace(price, value=PRICE * 6 // 10)
    for _ in range(DAY // 6):
        bank = did(chain, bank, "show", price=low)
        with pytest.raises(StepRejected, match="supply a day later"):
            did(chain, bank, "supply", amount=1_000, price=low)
        bank = chain.execute(StepInput(None, blocks=6), bank.state)
    did(chain, bank, "supply", amount=1_000, price=low)


def test_nobody_buys_a_loss_unless_nobody_liquidated_for_a_day() -> None:
    """Whatever prices did, and however often they were shown to the bank."""
    r, bought = random.Random(43), 0
    for _ in range(20):
        chain, bank, price = opened()
        bank = did(chain, bank, "supply", amount=10**12, price=price)
        bank = did(chain, bank, "borrow", amount=75 * 10**8, collateral=10**8 + 2, price=price)
        since = None
        for _ in range(r.randrange(1, 60)):
            bank = chain.execute(StepInput(None, blocks=r.choice((0, 1, 5, 30, 200))), bank.state)
            price = replace(price, value=max(price.value * r.randrange(70, 120) // 100, 10**9))
            with suppress(StepRejected):
                did(chain, bank, "supply", amount=1_000, price=price)
                bought += 1
                if price.value * 95 <= PRICE * 75:  # it is lost
                    assert since is not None
                    assert bank.state.height - since >= DAY
            if r.random() < 0.7:
                with suppress(StepRejected):
                    bank = did(chain, bank, "show", price=price)
                    since = (since or bank.state.height) if price.value * 80 < PRICE * 75 else None
    assert bought > 30


def test_a_price_of_few_digits_is_one_on_which_oracles_do_not_agree() -> None:
    with pytest.raises(StepRejected, match="too coarse"):
        opened(price=9_999)
    group = grail.OracleGroup()
    one, other, _ = group.oracles
    with pytest.raises(InvalidInput, match="two oracles differ"):
        group.agreed(one.signed(50, 1, (0, 0, 0)), other.signed(51, 1, (0, 0, 0)))


def test_a_bank_can_lend_no_more_than_its_collateral_would_bring() -> None:
    chain, bank, price = opened(Capped)
    bank = did(chain, bank, "supply", amount=10**12, price=price)
    bank = did(chain, bank, "borrow", amount=4 * 10**11, collateral=10**10, price=price)
    with pytest.raises(StepRejected, match="more than the collateral's market would bring"):
        did(chain, bank, "borrow", amount=2 * 10**11, collateral=10**10, price=price)


def test_who_writes_off_his_own_loan_has_lost_it() -> None:
    """Prices fall by 40 % for one block: he would owe a quarter less from then on."""
    chain, bank, price = opened()
    low, loan = replace(price, value=PRICE * 6 // 10), CoinRef(1, 1)
    bank = did(chain, bank, "supply", amount=10**12, price=price)
    bank = did(chain, bank, "borrow", amount=7_400_000_000, collateral=10**8, price=price)
    lent = bank.state.main_utxo.holds[1]
    bank = did(chain, bank, "liquidate_part", loan=loan, amount=1_000, price=low)
    for action, given in (("repay", {}), ("repay_part", {"amount": 5}), ("add_collateral", {})):
        more = {"amount": 10**8} if action == "add_collateral" else given
        with pytest.raises(StepRejected, match="this loan is lost"):
            did(chain, bank, action, loan=loan, **more)
    # what it brings when prices are back is the suppliers'
    bank = did(chain, bank, "liquidate_part", loan=loan, amount=10**9, price=price)
    bank = did(chain, bank, "liquidate", loan=loan, price=price)
    assert bank.state.main_utxo.holds[1] - lent > 9_490_000_000
    assert not bank.state.coins


def test_L3_nobody_makes_a_share_of_an_empty_bank_expensive() -> None:
    """By supplying and withdrawing in turns its worth once doubled each time: others paid it."""
    chain, bank, price = opened()
    bank = did(chain, bank, "supply", amount=2, price=price)
    bank = did(chain, bank, "borrow", amount=1, collateral=1_000, price=price)
    bank = did(chain, bank, "repay", loan=CoinRef(1, 1))
    bank = did(chain, bank, "withdraw", shares=1)
    for shares in (1, 2, 3, 1) * 15:
        held = bank.state.main_utxo.holds[1]
        bank = did(chain, bank, "supply", amount=shares * (held + 1), price=price)
        bank = did(chain, bank, "withdraw", shares=bank.gets[OWNERS[0]][0])
        assert bank.state.main_utxo.holds[1] < 10


def test_banks_of_released_versions_open_by_the_class_and_go_on(w: SimpleNamespace) -> None:
    first = first_lending.Lending
    released = "6af9a61ec0381b6bab281c8f0e637294491a432eb3df8db89dfe3da4f7c0001c"
    assert describe(first).compiled.vk.hex() == released
    w.alice.deploy(first, asset=w.usd, collateral=w.net.zkbtc, oracle=w.oracle, name="OLD")
    w.net.mine()
    bank = w.net.app("OLD", Lending)
    w.alice.use(bank.supply, 100_000)
    price = w.oracle.sign(bank, PRICE)
    assert w.bob.use(bank.borrow, 1_000, collateral=100_000, price=price).gets["USD"] == 1_000
    with pytest.raises(InvalidInput, match="Bank is not the class that OLD was made of"):
        w.net.app("OLD", Bank)
    w.net.mine()
    [loan] = w.net.loans(bank).loans
    assert (loan.owner, loan.pledged, loan.lost) == ("bob", 100_000, False)
    assert bank.preview(w.alice, bank.liquidate, 1, price=w.oracle.sign(bank, loan.falls_at)).gets
    with pytest.raises(Unsatisfied, match="healthy"):
        bank.preview(w.alice, bank.liquidate, 1, price=w.oracle.sign(bank, loan.falls_at + 1))


def test_programs_of_released_versions_use_the_new_rules_without_a_price(
    w: SimpleNamespace,
) -> None:
    w.alice.deploy(Lending, asset=w.usd, collateral=w.net.zkbtc, oracle=w.oracle, name="PLAIN")
    w.net.mine()
    bank = w.net.app("PLAIN", Lending)
    w.alice.use(bank.supply, 100_000)
    price = w.oracle.sign(bank, PRICE)
    w.bob.use(bank.borrow, 6_000, collateral=80, price=price)
    w.alice.use(bank.supply, 100_000)
    with pytest.raises(Unsatisfied, match="far from the last price"):
        w.alice.use(bank.liquidate, 1, price=w.oracle.sign(bank, PRICE // 5))
    w.alice.use(bank.liquidate, 1, price=w.oracle.sign(bank, PRICE * 9 // 10))


def test_a_mistyped_first_price_is_told_before_it_is_paid(
    w: SimpleNamespace, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    """Nobody can change it later, and the bank would refuse what the oracles sign."""
    given = {"asset": w.usd, "collateral": w.net.zkbtc, "oracle": w.oracle, "least": 50_000}
    monkeypatch.setattr(sys.stderr, "isatty", lambda: True)
    w.alice.deploy(Bank, **given, price=PRICE, name="FIRST")
    said = capsys.readouterr().err
    assert f"the bank begins at {PRICE:,} USD for 100,000,000 sats of zkBTC" in said
    w.net.mine()
    w.bob.create_pool(w.net.zkbtc, 1_000_000, w.usd, PRICE // 100, name="MARKET")
    w.net.mine()
    for few in (PRICE // 100, PRICE * 100):
        before = w.alice.balance().sats
        with pytest.raises(UserWarning, match=f"the pool MARKET gives {PRICE:,}: is the price mis"):
            w.alice.deploy(Bank, **given, price=few, name="SECOND")
        assert w.alice.balance().sats == before
    w.alice.deploy(Bank, **given, price=PRICE * 3 // 2, name="SECOND")
