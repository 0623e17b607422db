"""Exercises of lesson 1: coins, change and the fee."""

from __future__ import annotations

import random
from collections.abc import Callable, Iterator, Sequence

import grail
from grail.course.exercise import (
    Exercise,
    Tried,
    compare_answer,
    describe_return_value,
    normalize_answer,
)
from grail.payments.receipt import Receipt


def _make_sample_transactions() -> Iterator[tuple[str, Receipt]]:
    """Five transactions of different types, each with its description."""
    with grail.local(proofs=False) as net:
        alice, bob = net.wallet("alice"), net.wallet("bob")
        yield "a payment", alice.pay(123_456, bob)
        deposit = alice.deposit(1_000_000)
        yield "a deposit", net.receipts[-1]
        net.mine(6)
        yield "bitcoin that becomes a token", alice.peg_in(deposit)
        net.mine()
        yield "a token that Bob gets", alice.transfer(net.zkbtc, 200_000, bob)
        net.mine()
        yield "a token that becomes bitcoin again", bob.peg_out(100_000)


def _fees(fee: Callable[[list[int], list[int]], object]) -> Iterator[Tried]:
    for label, receipt in _make_sample_transactions():
        assert receipt.flow is not None  # this machine knows all these coins
        input_sats = [coin.sats for coin in receipt.flow.spent]
        output_sats = [coin.sats for coin in receipt.flow.made]
        answer = fee(list(input_sats), list(output_sats))
        yield compare_answer(
            f"{label}: spent {input_sats}, made {output_sats}", answer, receipt.fee
        )


fee = Exercise(
    "1a fee",
    "Where did my sats go?",
    _fees,
    (
        "Compare what goes in with what comes out. Is it the same?",
        "A transaction does not state its fee. The fee is what goes in and does not come out.",
        "sum(spent) is all that goes in.",
    ),
    """
    def fee(spent, made):
        return sum(spent) - sum(made)
    """,
)

WALLET_CASES = (
    ([5, 3, 9], 8),
    ([10], 10),
    ([1, 1, 1, 1], 3),
    ([50, 20, 30], 100),
    ([7, 2, 40, 1], 41),
)
"""The coins of a wallet, and the amount to pay."""


def _choices(choose: Callable[[list[int], int], Sequence[int]]) -> Iterator[Tried]:
    rng = random.Random(1)  # noqa: S311 -- the same wallets each time
    random_wallets = [[rng.randint(1, 1_000) for _ in range(rng.randint(2, 9))] for _ in range(100)]
    random_cases = [(coins, rng.randint(1, sum(coins))) for coins in random_wallets]
    for coins, amount in WALLET_CASES:
        yield _check_coin_selection(choose, coins, amount)
    failures = [
        outcome for case in random_cases if (outcome := _check_coin_selection(choose, *case)).wrong
    ]
    yield failures[0] if failures else Tried("a hundred other wallets")


def _check_coin_selection(
    choose: Callable[[list[int], int], Sequence[int]], coins: list[int], amount: int
) -> Tried:
    """Check that the chosen coins are in the wallet, are enough, and are all needed."""
    label = f"coins of {', '.join(map(str, coins))}: pay {amount}"
    selection = normalize_answer(choose(list(coins), amount))
    if not isinstance(selection, list):
        return Tried(label, f"{describe_return_value(selection)}, expected a list of coins")
    unused_coins = list(coins)
    for coin in selection:
        if coin not in unused_coins:
            return Tried(label, f"you spend a coin of {coin!r}, which is not in the wallet")
        unused_coins.remove(coin)
    if sum(selection) < amount:
        return Tried(label, f"you chose {selection}, which is {sum(selection)}: not enough")
    needless = [coin for coin in selection if sum(selection) - coin >= amount]
    if needless:
        return Tried(label, f"you chose {selection}: the coin of {needless[0]} is not needed")
    return Tried(label)


choose = Exercise(
    "1b choose",
    "Which coins does a wallet spend?",
    _choices,
    (
        "Is there a coin in your list that you could take out again?",
        "If you take the largest coins first, you never take a coin that is not needed.",
        "sorted(coins, reverse=True) puts the largest coin first.",
    ),
    """
    def choose(coins, amount):
        chosen = []
        for coin in sorted(coins, reverse=True):
            if sum(chosen) < amount:
                chosen.append(coin)
        return chosen
    """,
)
