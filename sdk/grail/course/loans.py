"""Exercises of lesson 11: a bank lends against bitcoin, and liquidates when the price falls."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator

import grail
from grail.apps.lending.bank import Bank
from grail.connection.blocking_wallet import Wallet
from grail.course.exercise import (
    Exercise,
    Tried,
    describe_return_value,
    is_finite_number,
    normalize_answer,
)
from grail.errors import GrailError
from grail_devnet.local.connection import LocalConnection

PRICE = 10_000_000
"""Price of one bitcoin in dollars, on the day when Bob borrows."""


def open_bank(net: LocalConnection, alice: Wallet, bob: Wallet) -> tuple[Bank, grail.OracleGroup]:
    """Open a bank in which Alice lends dollars. Bob gets zkBTC that he can pledge."""
    deposit = bob.deposit(3_000_000)
    net.mine(6)
    bob.peg_in(deposit)
    usd = alice.issue(1_000_000_000, "USD").token
    net.mine()
    oracles = grail.OracleGroup()
    bank = alice.deploy(
        Bank,
        asset=usd,
        collateral=net.zkbtc,
        oracle=oracles,
        price=PRICE,
        least=100_000,
        name="BANK",
    )
    net.mine()
    alice.use(bank.supply, 100_000_000, price=oracles.sign(bank, PRICE))
    net.mine()
    return bank, oracles


def _falls(falls_at: Callable[[int, int], float]) -> Iterator[Tried]:
    for debt, collateral in ((70_000, 1_000_000), (20_000, 400_000), (1_500_000, 20_000_000)):
        answer = normalize_answer(falls_at(debt, collateral))
        expected = debt * 100_000_000 * 100 // (collateral * 80)
        is_close = is_finite_number(answer) and abs(answer - expected) <= expected / 1_000
        problem = (
            "" if is_close else f"{describe_return_value(answer)}; the right answer is {expected:,}"
        )
        yield Tried(f"{debt:,} dollars owed, {collateral:,} sats of collateral", problem)


falls_at = Exercise(
    "11a falls_at",
    "At which price is the loan liquidated?",
    _falls,
    (
        "What is the collateral worth at a price? price * pledged / 100_000_000 dollars.",
        "The loan is liquidated when 80 % of that value equals the debt. Solve for the price.",
    ),
    """
    def falls_at(owed, pledged):
        return owed * 100_000_000 / (pledged * 0.8)
    """,
)


def _safe(safe: Callable[[int, int], float]) -> Iterator[Tried]:
    with grail.local(proofs=False) as net:
        bob = net.wallet("bob")
        bank, oracles = open_bank(net, net.wallet("alice"), bob)
        price = oracles.sign(bank, PRICE)
        for collateral, fall in ((1_000_000, 20), (500_000, 40), (1_000_000, 2)):
            worth = collateral * PRICE // 100_000_000
            label = f"collateral worth {worth:,} dollars, and the price falls by {fall} %"
            answer = normalize_answer(safe(worth, fall))
            if not is_finite_number(answer):
                yield Tried(label, f"{describe_return_value(answer)}, expected a number of dollars")
                continue
            dollars = int(answer)
            problem = ""
            price_after_fall = PRICE * (100 - fall) // 100
            try:
                with net.undo():
                    bob.use(bank.borrow, dollars, collateral=collateral, price=price)
                    [loan] = bank.positions
            except GrailError as rejection:
                problem = re.sub(r"^\S+\.py:\d+: ", "", str(rejection))
            else:
                liquidation_price = loan.fields["liquidated_at"]
                if liquidation_price >= price_after_fall:
                    problem = (
                        f"with interest, the loan is liquidated at a price of "
                        f"{liquidation_price:,}, and the price falls to {price_after_fall:,}"
                    )
                elif dollars * 1.02 < min(worth * 0.75, worth * (100 - fall) / 100 * 0.8):
                    problem = "more would be safe too"
            yield Tried(label, f"you borrow {dollars:,}: {problem}" if problem else "")


safe = Exercise(
    "11b safe",
    "How much can Bob borrow and sleep well?",
    _safe,
    (
        "What is the collateral worth after the fall? 80 % of that is the limit.",
        "The bank also lends at most 75 % of the collateral's value now. Take the smaller limit.",
        "Interest makes the debt grow. Compute with 79 % instead of 80 %.",
    ),
    """
    def safe(worth, fall):
        return min(worth * 0.75, worth * (100 - fall) / 100 * 0.79)
    """,
)
