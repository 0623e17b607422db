"""Exercises of lesson 13: apps that a student writes from scratch."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from inspect import signature
from typing import Any

import grail
from grail.connection.blocking_wallet import Wallet
from grail.contract.datatypes.declarations.methods import is_action
from grail.contract.pooled_app import PooledApp
from grail.course.exercise import Exercise, Tried, format_error_with_hint
from grail.errors import GrailError
from grail_devnet.local.connection import LocalConnection

AMOUNT_PARAMETER = ", amount: U64"
"""The end of an action's parameter list, as hints show it, if the action takes an amount."""

TryAction = Callable[..., str]
"""Makes a wallet call an app's action. Returns the refusal's message, or "" on success."""


@contextmanager
def _start_network_with_wallets() -> Iterator[tuple[LocalConnection, Wallet, Wallet, TryAction]]:
    """A network with Alice and Bob, who have 10,000 GOLD each."""
    with grail.local(proofs=False) as net:
        alice, bob = net.wallet("alice"), net.wallet("bob")
        gold = alice.issue(20_000, "GOLD").token
        alice.transfer(gold, 10_000, bob)
        net.mine()

        def try_action(wallet: Wallet, action: Any, *args: int) -> str:
            try:
                wallet.use(action, *args)
            except GrailError as rejection:
                return format_error_with_hint(rejection)
            net.mine()
            return ""

        yield net, alice, bob, try_action


def _expect_rejection(label: str, rejection: str) -> Tried:
    return Tried(label, "" if rejection else "no tx.require refused it, so the operators signed")


def _expect_balance(label: str, wallet: Wallet, token: str, units: int) -> Tried:
    balance = wallet.balance().units(token)
    return Tried(label, "" if balance == units else f"{wallet.name} has {balance:,}")


def _find_missing_actions(app: type[PooledApp], **actions: str) -> Iterator[Tried]:
    """The actions that the student's class lacks, or that have the wrong parameters."""
    for name, parameter in actions.items():
        method = getattr(app, name, None)
        header = f"def {name}(self, tx{parameter}):"
        if method is None or not is_action(method):
            problem = f"begin with @action, and below it {header}"
            yield Tried(f"the class has an action {name}", problem)
        elif len(signature(method).parameters) != 2 + bool(parameter):
            expected_input = "an amount" if parameter else "nothing"
            yield Tried(f"whoever uses {name} gives it {expected_input}", f"write {header}")


def _jars(app: type[PooledApp]) -> Iterator[Tried]:
    if failures := list(_find_missing_actions(app, fill=AMOUNT_PARAMETER, smash="")):
        yield from failures
        return
    with _start_network_with_wallets() as (net, alice, bob, attempt):
        jar = alice.deploy(app, owner=alice, money="GOLD", name="JAR")
        net.mine()
        yield Tried("Bob puts 300 in", attempt(bob, jar.fill, 300))
        yield _expect_balance("now he has 9,700", bob, "GOLD", 9_700)
        yield Tried("Alice puts 699 in", attempt(alice, jar.fill, 699))
        yield _expect_rejection(
            "she cannot smash it: there are 999 in it", attempt(alice, jar.smash)
        )
        yield Tried("she puts one more in", attempt(alice, jar.fill, 1))
        yield _expect_rejection("Bob cannot smash the jar", attempt(bob, jar.smash))
        yield Tried("Alice can", attempt(alice, jar.smash))
        yield _expect_balance("all 1,000 are hers", alice, "GOLD", 10_300)
        yield Tried("Bob puts 1,500 in", attempt(bob, jar.fill, 1_500))
        yield Tried("Alice smashes it again", attempt(alice, jar.smash))
        yield _expect_balance("all 1,500 are hers", alice, "GOLD", 11_800)


jar = Exercise(
    "13a jar",
    "Write a jar for savings.",
    _jars,
    (
        "fill is one line: tx.pay_in(self.money, amount).",
        "smash needs two rules: tx.require(tx.sender == self.owner, 'not yours') is one.",
        "self.holds(self.money) is how much is in the jar.",
    ),
    """
    class Jar(PooledApp):
        owner: Owner
        money: Token

        @action
        def fill(self, tx, amount: U64):
            tx.pay_in(self.money, amount)

        @action
        def smash(self, tx):
            tx.require(tx.sender == self.owner, "this is somebody else's jar")
            tx.require(self.holds(self.money) >= 1_000, "there is too little in it")
            tx.pay_out(self.money, self.holds(self.money))
    """,
)


def _stalls(app: type[PooledApp]) -> Iterator[Tried]:
    if failures := list(
        _find_missing_actions(app, fill=AMOUNT_PARAMETER, buy=AMOUNT_PARAMETER, collect="")
    ):
        yield from failures
        return
    with _start_network_with_wallets() as (net, alice, bob, attempt):
        alice.issue(100, "APPLE")
        net.mine()
        stall = alice.deploy(app, keeper=alice, money="GOLD", goods="APPLE", name="STALL")
        net.mine()
        yield Tried("Alice puts 50 apples on her stall", attempt(alice, stall.fill, 50))
        yield Tried("Bob buys 3", attempt(bob, stall.buy, 3))
        yield _expect_balance("he has them", bob, "APPLE", 3)
        yield _expect_balance("and has paid 15 GOLD", bob, "GOLD", 9_985)
        yield Tried("he buys 4 more", attempt(bob, stall.buy, 4))
        yield _expect_balance("and has paid 35 GOLD for all 7", bob, "GOLD", 9_965)
        yield _expect_rejection("Bob cannot buy 44: there are 43", attempt(bob, stall.buy, 44))
        yield _expect_rejection("Bob cannot collect the money", attempt(bob, stall.collect))
        yield Tried("Alice collects it", attempt(alice, stall.collect))
        yield _expect_balance("35 GOLD are hers", alice, "GOLD", 10_035)
        yield Tried("Bob buys the other 43", attempt(bob, stall.buy, 43))
        yield Tried("Alice collects again", attempt(alice, stall.collect))
        yield _expect_balance("215 more GOLD are hers", alice, "GOLD", 10_250)


stall = Exercise(
    "13b stall",
    "Write a stall that sells apples.",
    _stalls,
    (
        "The keeper pays goods in; a buyer pays money in, and gets goods paid out.",
        "tx.pay_in(self.money, 5 * amount) takes 5 GOLD for each apple.",
        "collect is like smash: one rule, then pay out all the money.",
    ),
    """
    class Stall(PooledApp):
        keeper: Owner
        money: Token
        goods: Token

        @action
        def fill(self, tx, amount: U64):
            tx.pay_in(self.goods, amount)

        @action
        def buy(self, tx, amount: U64):
            tx.pay_in(self.money, 5 * amount)
            tx.pay_out(self.goods, amount)

        @action
        def collect(self, tx):
            tx.require(tx.sender == self.keeper, "only the keeper may")
            tx.pay_out(self.money, self.holds(self.money))
    """,
)
