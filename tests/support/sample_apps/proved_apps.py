"""Small apps whose invariants `grail.verify` proves, and a way to write more of them as texts."""

import linecache
import sys
import textwrap
from dataclasses import dataclass
from enum import Enum
from itertools import count
from types import ModuleType

from grail import SATS, U64, Guarded, Map, Owner, PooledApp, Token, action, invariant
from grail.contract.audit.simulation import AuditChain
from grail.verification.induction import Induction
from grail.verification.model import Model
from grail.verification.verify import list_invariant_names

NUMBERS = count()


def module_of(text):
    module = ModuleType(f"proved_{next(NUMBERS)}")
    file, sys.modules[module.__name__] = f"{module.__name__}.py", module
    linecache.cache[file] = len(text), None, text.splitlines(keepends=True), file
    exec(compile(text, file, "exec", dont_inherit=True), vars(module))
    return module


def written(go, promise, more="", parameters="n: U64"):
    """An app with one action and one invariant."""
    members = f"""a: U64 = 0
b: U64 = 0
{more}
@action
def go(self, tx, {parameters}):
{textwrap.indent(go, "    ")}
@invariant
def promise(self, step):
    return {promise}
"""
    head = "import dataclasses, decimal, enum, fractions, functools, grail, hashlib, math, operator, signal, typing\nfrom grail import *\nfrom sample_apps.proved_apps import Boxes, Loan, Stage\n"
    return module_of(f"{head}class App(PooledApp):\n{textwrap.indent(members, '    ')}").App


def induction(app, names=None):
    """The proof alone. In `verify`, a sample call could hide that it is false."""
    return Induction(Model(AuditChain(app)), list_invariant_names(app) if names is None else names)


def proved(proof):
    return {name for name, outcome in proof.prove().items() if not any(outcome.values())}


class Exchange(PooledApp):
    btc: Token
    usd: Token

    def start(self, tx, stock: U64):
        tx.pay_in(self.btc, stock)
        tx.pay_in(self.usd, stock)

    @action
    def sell(self, tx, token: Token, amount: U64):
        other = self.usd if token == self.btc else self.btc
        tx.pay_out(other, self.holds(other) * amount // (self.holds(token) + amount))
        tx.pay_in(token, amount)

    @invariant
    def the_product_never_falls(self, step):
        was, now = (each.holds(self.btc) * each.holds(self.usd) for each in (step.before, self))
        return now >= was


class Stage(Enum):
    OPEN = 1
    CLOSED = 2


@dataclass
class Loan:
    debt: U64 = 0
    pledge: U64 = 0

    @property
    def is_safe(self):
        return 2 * self.debt <= self.pledge


class Lender(PooledApp):
    """Records, an enum, a nested map and an `X | None`."""

    gold: Token
    stage: Stage = Stage.OPEN
    closer: Owner | None = None
    loans: Map[Owner, Loan] = Map()
    tips: Map[Owner, Map[Owner, U64]] = Map()
    tipped: Map[Owner, U64] = Map()

    @action
    def borrow(self, tx, pledge: U64, debt: U64):
        loan = self.loans[tx.sender]
        loan.pledge += pledge
        loan.debt += debt
        if self.stage is Stage.CLOSED or not loan.is_safe:
            raise ValueError("no loan")
        tx.pay_in(self.gold, pledge)

    @action
    def move(self, tx, to: Owner, units: U64):
        mine, theirs = self.loans[tx.sender], self.loans[to]
        mine.pledge -= units
        theirs.pledge += units
        assert mine.is_safe

    @action
    def tip(self, tx, to: Owner, sats: U64):
        tx.pay_in(SATS, sats)
        self.tips[to][tx.sender] += sats
        self.tipped[to] += sats

    @action
    def close(self, tx):
        self.stage, self.closer = Stage.CLOSED, tx.sender

    @invariant
    def loans_are_safe(self, _):
        return all(each.is_safe for each in self.loans.values())

    @invariant
    def pledges_are_there(self, _):
        return sum(each.pledge for each in self.loans.values()) == self.holds(self.gold)

    @invariant
    def tips_are_there(self, _):
        return sum(n for inner in self.tips.values() for n in inner.values()) == self.holds(SATS)

    @invariant
    def tips_are_counted(self, _):
        are_known = all(who in self.tips for who in self.tipped)
        return are_known and all(sum(v.values()) == self.tipped[k] for k, v in self.tips.items())

    @invariant
    def the_closer_is_known(self, _):
        return (self.closer is None) == (self.stage is Stage.OPEN)


class Boxes(PooledApp):
    total: U64 = 0

    class Box(Guarded):
        owner: Owner

    @action
    def fill(self, tx, sats: U64):
        tx.open(self.Box(owner=tx.sender), {SATS: sats})
        self.total += sats

    @action
    def merge(self, tx, one: Box, other: Box):
        tx.require(one.owner == tx.sender and other.owner == tx.sender, "not yours")
        tx.pay_out(SATS, other.holds(SATS), to=one, out_of=other)
        tx.close(other)

    @invariant
    def boxes_add_up(self, step):
        return sum(each.holds(SATS) for each in step.coins(self.Box)) == self.total

    @invariant
    def only_owners_close(self, step):
        return all(now or was.owner == step.sender for was, now in step.changes(self.Box))
