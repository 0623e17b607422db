"""Exercises of lesson 7: how a pool (an automated market maker) sets its prices."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager

import grail
from grail.connection.blocking_wallet import Wallet
from grail.course.exercise import (
    Exercise,
    Tried,
    compare_answer,
    describe_return_value,
    is_finite_number,
    normalize_answer,
)
from grail.protocol.charms.app import App, Contract
from grail_devnet.local.connection import LocalConnection

PoolSetup = tuple[LocalConnection, Wallet, Contract, App]
"""A network, a trader's wallet, a pool, and the token that the pool trades for zkBTC."""


@contextmanager
def _start_network_with_pool(sats: int, units: int) -> Iterator[PoolSetup]:
    """A network whose pool holds these amounts of zkBTC and of the token TOK."""
    with grail.local(proofs=False) as net:
        alice = net.wallet("alice")
        deposit = alice.deposit(10_000_000)
        net.mine(6)
        alice.peg_in(deposit)
        token = alice.issue(100_000_000, "TOK").token
        net.mine()
        pool = alice.create_pool(net.zkbtc, sats, token, units, name="POOL").pool
        net.mine()
        yield net, alice, pool, token


def _quotes(quote: Callable[[int, int, int], object]) -> Iterator[Tried]:
    for sats, units, amount_in in ((100_000, 400_000, 1_000), (500_000, 50_000, 20_000)):
        with _start_network_with_pool(sats, units) as (net, _, pool, token):
            for token_in, x, y in ((net.zkbtc, sats, units), (token, units, sats)):
                expected = net.pool(pool).quote(token_in, amount_in).amount_out
                answer = quote(x, y, amount_in)
                label = f"{x:,} and {y:,} are in the pool, {amount_in:,} are paid in"
                yield compare_answer(label, answer, expected)


quote = Exercise(
    "7a quote",
    "What does the pool give?",
    _quotes,
    (
        "The pool keeps a fee. The part of the payment that counts is paid * 997 / 1000.",
        "x * y stays the same: (x + counts) * (y - given) == x * y. Solve it for given.",
        "The pool gives whole units, and rounds down: use // for the last division.",
    ),
    """
    def quote(x, y, paid):
        counts = paid * 997
        return y * counts // (x * 1000 + counts)
    """,
)


def _doublings(double: Callable[[int], int]) -> Iterator[Tried]:
    for sats in (100_000, 1_000_000):
        answer = normalize_answer(double(sats))
        if not is_finite_number(answer) or not 1 <= answer <= 5 * sats:
            problem = (
                f"{describe_return_value(answer)}, expected the sats to pay, from 1 to {5 * sats:,}"
            )
            yield Tried(f"{sats:,} sats in the pool", problem)
            continue
        amount_in = round(answer)
        with _start_network_with_pool(sats, 1_000_000) as (net, alice, pool, _):
            before = net.pool(pool).reserves
            alice.swap(
                pool,
                net.zkbtc,
                amount_in,
                min_out=net.pool(pool).quote(net.zkbtc, amount_in).amount_out,
            )
            after = net.pool(pool).reserves
        x, y = before.values()
        x2, y2 = after.values()
        ratio = (x2 / y2) / (x / y)
        label = f"{sats:,} sats in the pool, you pay {amount_in:,}: the price doubles"
        is_doubled = 1.97 < ratio < 2.03
        yield Tried(label, "" if is_doubled else f"it is {ratio:.2f} times as high")


double = Exercise(
    "7b double",
    "How much does it take to double the price?",
    _doublings,
    (
        "The price of TOK is x / y: how many sats one unit costs.",
        "When x grows by a factor, y shrinks by that factor, so the price grows by its square.",
        "The factor is the square root of 2, about 1.414.",
    ),
    """
    def double(sats):
        return round(sats * (2**0.5 - 1))
    """,
)
