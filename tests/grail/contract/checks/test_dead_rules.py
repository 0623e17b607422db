"""A rule or a test without effect stops a deploy, unless its author means it to have none."""

import linecache
import warnings
from itertools import count
from textwrap import indent

import pytest

import grail
from grail.contract.pipeline import pooled_compiler
from grail.errors import InvalidInput

FILES = count()

SOURCE = """
from dataclasses import dataclass
from enum import Enum, IntEnum
from functools import wraps
from typing import Annotated, NamedTuple
import numpy
from grail import *

ON, OFF, CAP, MINIMUM, MODE, BANNED = True, False, None, 0, "open", ()
BUY, SELL = 1, 2
PAIRS = iter(())
CONFIG = dict(on=True, banned=())
HOOK, PAUSED = abs, "paused"
SCALAR = numpy.array(3)

def strict(n):
    assert n < 5

def factorial(k):
    if k < 0:
        raise ValueError
    return k * factorial(k - 1) if k else 1

CHECKS = dict(open=lambda n: None, closed=strict)

class Phase(Enum):
    OPEN = 1
    CLOSED = 2

class Limits(NamedTuple):
    cap: int | None = None
    def check(self, n):
        if self.cap is not None:
            assert n <= self.cap

LIMITS = Limits()

@dataclass
class Bid:
    sats: U64 = 0
    backup: U64 | None = None
    def is_high(self):
        return self.sats > 9

class Pausable:
    def before(self, tx):
        tx.require(self.debt != 77, "paused") {hook}
    def _only_small(self, tx):
        tx.require(self.debt < 9)

class App(Pausable, PooledApp):
    debt: U64 = 0
    members: Map[Owner, U64] = Map()
    STRICT = False

    def is_healthy(self):
        return self.debt <= 100

    @action
    def go(self, tx, n: U64):
        self.debt += n
{body}
{members}
"""

DEAD = [
    "assert n < 100, self.debt < 100 #!",
    "pass---def _only_members(self, tx):\n assert tx.sender in self.members #!",
    "pass---def _only_members(self, tx):\n if self.debt:\n  raise ValueError #!",
    "assert self.is_healthy, 'too much debt' #!",
    "assert self.is_healthy #!\nassert n > 1",
    "assert n * n * self.debt is not None #!",
    "if not self.is_healthy: #!\n raise ValueError('too much debt')",
    "if self.is_healthy: return #!\nraise ValueError",
    "tx.require(self.members[tx.sender] is not None, f'members only, {n}') #!",
    "entry = self.members[tx.sender]\nif entry is None: #!\n raise ValueError",
    "assert n == 1 or 2 #!",
    "assert n == BUY or SELL #!",
    "assert Phase.OPEN #!",
    "assert 'too small', n > 1 #!",
    "if ON:\n assert self.is_healthy #!",
    "assert OFF or self.is_healthy #!",
    "is_fine = self.is_healthy\nassert is_fine #!",
    "for low, high in PAIRS:\n assert low <= n <= high #!",
    "return\ntx.require(n > 1) #!",
    "pass---def _check(self, tx):\n tx.require(self.debt < 5) #!",
    "self._check(self.is_healthy)---def _check(self, is_fine):\n assert is_fine #!",
    "pass---def left(self):\n assert self.is_healthy #!\n return self.debt",
    "if n > SELL:\n assert n is not None #!",
    "if n < 10**6: return\nassert n is not None #!",
    "for step in range(3):\n assert n is not None #!",
    "if CONFIG['on']:\n assert n is not None #!",
    "if MODE == 'open':\n assert self.is_healthy #!",
    "if n == 1: return\nif self.is_healthy: return #!\nraise ValueError",
    "if not self.is_healthy: #!\n assert n < SELL",
    "pass---def _check(self, tx):\n tx.require(self.debt < SELL) #!",
]
PHASE = "---stage: Phase = Phase.OPEN"
BEST = "---best: U64 | None = None"
BID = "---bid: Bid = Bid()"
CONSTANT_TESTS = [
    "assert map(strict, [n]) #!",
    "assert Bid(n) != 5 #!",
    "assert 1 < n or 5 #!",
    "assert n != BUY and SELL #!",
    "assert lambda: n < 5 #!",
    "checks = (tx.require(n > k) for k in (1, 2)) #!",
    "check = lambda: tx.require(n < 5) #!",
    "assert self._name(n) #!---def _name(self, n):\n return 'loan %s' % n",
    "items = [n, 1]\nold = items\nitems[0] = 5\nassert items[0] == old[0] #!",
    "seen = []\nfor k in (n, self.debt):\n assert k not in seen #!",
    "assert self.is_healthy and n > 0 #!",
    "tx.require(self.is_healthy and n > 0) #!",
    "assert (n > 0 and\n self.is_healthy) #!",
    "self.debt += 0 if self.is_healthy else 5 #!",
    "if n > 3 and not self.is_healthy: #!\n self.debt = 0",
    "assert n > 0 and self.members[tx.sender] is not None #!",
    "assert n > 0 and self.debt == self.debt #!",
    "assert n > 0 and (n > k for k in (1, 2)) #!",
    "assert n > 0 and [n > k for k in (1, 2)] #!",
    "assert all(self.is_healthy for _ in range(2)) #!",
    "if n == BUY or SELL: #!\n self.debt = 0",
    "def check():\n assert n > 1 #!",
    "assert n > 0 and not self._is_bad(n) #!---def _is_bad(self, n):\n self.debt += n",
    "assert n > 0 and self.stage != 'paused' #!" + PHASE,
    "assert n > 0 and self.stage != PAUSED #!" + PHASE,
    "assert n > 0 and self.stage not in (1, 2) #!" + PHASE,
    "assert n > 0 and self.stage #!" + PHASE,
    "assert (self.stage, n) != ('paused', 1) #!" + PHASE,
    "match self.stage:\n case 'paused': #!\n  assert n > 1" + PHASE,
    "assert self._is_open()" + PHASE + "\ndef _is_open(self):\n return self.stage != 'paused' #!",
    "assert n > 0 and self.bid.is_high #!" + BID,
    "assert n > 0 and self.bid.sats is not None #!" + BID,
]
ALWAYS_TRUE_ON_PURPOSE = [
    "if n != 0 and SELL:\n self.debt = 0",
    "if n != BUY and SELL:\n self.debt = 0",
    "if self.debt == 0 and SELL:\n assert n >= SELL",
    "if n == BUY or MINIMUM:\n self.debt = 0",
    "if n > 5 and 0:\n self.debt = 0",
    "if self._veto(n):\n raise ValueError---def _veto(self, n):\n return None",
    "if self._cap() is not None:\n assert n < 9---def _cap(self) -> int | None:\n return self.debt",
    "self._check(n)---def _check(self, cap):\n limit = cap\n if limit is not None:\n  assert cap",
    "items = [n, 1]\nold = list(items)\nitems[1] = 5\nassert items[0] == old[0]",
    "seen = []\nfor k in (n,):\n assert k not in seen\n seen.append(k)",
    "assert MODE",
    "tx.require(self.best is not None)\nassert self.best is not None\nself.debt = self.best" + BEST,
    "self.best = n\nassert self.best is not None" + BEST,
    "if self.best is None: return\nbest = self.best\nassert best is not None and best > n" + BEST,
    "tx.require(self.bid.backup is not None)\nassert self.bid.backup is not None" + BID,
    (
        "tx.require(self.bids[tx.sender] is not None)\nassert self.bids[tx.sender] is not None"
        "---bids: Map[Owner, U64 | None] = Map()"
    ),
    (
        "bid = self.bids.get(tx.sender)\ntx.require(bid is not None)\nassert bid\n"
        "self.debt = bid.sats---bids: Map[Owner, Bid] = Map()"
    ),
    "best = None\nfor k in (1, 2):\n best = n + k\nassert best is not None",
    "best: int | None = n + 1\nassert best is not None",
    "assert self._find(n) is not None---def _find(self, n):\n for k in (1, 2):\n  return n + k",
    "self._check(n)---def _check(self, cap):\n if cap is not None:\n  assert self.debt <= cap",
    "before = self.debt\nself.debt += n\nassert self.debt == before + n",
    "self.debt = 0\ntx.require(self.debt == 0, 'cleared')",
    "self.stage = Phase.CLOSED\nassert self.stage == Phase.CLOSED" + PHASE,
    "parts = [n, n]\nassert parts and len(parts) == 2",
    "if HOOK and n > 1:\n self.debt = 0",
    "self.debt += n or SELL",
    "pass---def facts(self, n: U64):\n return n > 1, n is None",
    "if n == BUY or ON:\n self.debt = 0",
]
SWITCHED_OFF = [
    "banned = CONFIG['banned']\nassert n not in banned",
    "[tx.require(n != banned) for banned in BANNED]",
    "for step in range(MINIMUM):\n assert n > step",
    "fee = n * MINIMUM\nif fee > 0:\n assert n > 1",
    "if OFF:\n assert n < SCALAR",
    "CHECKS[MODE](n)",
    "pass---def start(self, tx):\n if not (self.debt < SELL and BUY > 0):\n  raise ValueError",
    "(strict if OFF else lambda n: None)(n)",
    "self.debt += factorial(3)",
    "pass---def start(self, tx):\n self.debt = SELL\n assert self.debt > 0",
    "if OFF:\n tx.require(n > 1)",
    "if self.STRICT and n > 1:\n raise ValueError",
    "if not self.STRICT: return\ntx.require(n > 1)",
    "tx.require(not OFF or n > 1)",
    "assert n > 1 or ON",
    "assert CAP is None or n <= CAP",
    "cap = LIMITS.cap\nif cap is not None:\n assert n <= cap",
    "LIMITS.check(n)",
    "size, is_strict = n, False\nif is_strict:\n assert size > 1",
    "tx.require(n >= MINIMUM)",
    "assert n not in BANNED",
    "assert all(n != banned for banned in BANNED)",
    "for banned in BANNED:\n assert n != banned",
    "for step in range(SELL):\n if step > 5:\n  assert n > step",
    "match MODE:\n case 'closed':\n  assert n > 1",
    "assert BUY < SELL",
    "if MODE == 'closed':\n self._only_small(tx)",
    "self._check(n)---def _check(self, n, cap=None):\n if cap:\n  assert n <= cap",
    "self._check(n, False)---def _check(self, n, strict):\n if strict:\n  assert n > 1",
    "assert self._is_allowed(n)---def _is_allowed(self, n):\n return True",
    (
        "pass---@action\ndef add(self, tx, ns: Annotated[list[U64], Length(1, 2)]):\n"
        " assert len(ns) > 0\n self.debt = sum(ns)"
    ),
]
LIVE = [
    "assert n < 100, 'too many' if self.debt > 1 else 'too much'",
    "pass---def _check_books(self):\n assert self.debt < 9",
    "assert self.is_healthy()",
    "assert n",
    "is_big = n > 5\nassert not is_big\ntx.require(not is_big)\nif is_big:\n raise ValueError",
    "tx.require(n > 1 and n < 9)",
    "tx.require(\n message='too small',\n condition=n > 1,\n)",
    "assert (\n n > 1\n), f'got {n}'",
    "assert n > 1, ''",
    "if n > 1:\n raise ValueError(\n  'too large'\n )",
    "if n > 1:\n assert False",
    "pass---def before(self, tx):\n super().before(tx)",
    "pass---@invariant\ndef is_small(self, step):\n assert self.debt < 9",
]


def define_app(case, hook=""):
    """Return a class, and the lines that `#!` marks."""
    body, _, members = case.partition("---")
    text = SOURCE.format(body=indent(body, " " * 8), members=indent(members, " " * 4), hook=hook)
    file = f"rules{next(FILES)}.py"
    lines = text.splitlines(keepends=True)
    linecache.cache[file] = len(text), None, lines, file
    names = {"__name__": "rules"}
    exec(compile(text, file, "exec", dont_inherit=True), names)
    return names["App"], [number for number, line in enumerate(lines, 1) if "#!" in line]


def list_dead_lines(app):
    findings = pooled_compiler._trace_unwatched(app).find_dead_rules()
    return [line for (_, line), _ in findings]


@pytest.mark.parametrize("is_merged", [False, True])
@pytest.mark.parametrize(
    "case", DEAD + CONSTANT_TESTS + ALWAYS_TRUE_ON_PURPOSE + SWITCHED_OFF + LIVE
)
def test_only_a_rule_that_a_mistake_has_disabled_is_reported(case, is_merged):
    if is_merged:  # all methods of an app with an enum field merge
        case += ("\n" if "---" in case else "---") + "phase: Phase = Phase.OPEN"
    app, marked = define_app(case)
    assert list_dead_lines(app) == marked


def test_a_rule_in_a_hidden_hook_is_reported():
    app, marked = define_app("pass---def before(self, tx):\n self.debt += 1", hook="#!")
    assert list_dead_lines(app) == marked


def test_a_hook_that_a_subclass_replaces_with_its_own_rule_is_not_reported():
    app, _ = define_app("pass---def before(self, tx):\n tx.require(self.debt != 99)")
    assert list_dead_lines(app) == []


def test_a_hook_that_an_unrelated_rule_hides_is_reported():
    app, marked = define_app("pass---def before(self, tx):\n assert tx.height < 999", hook="#!")
    assert list_dead_lines(app) == marked


def deploy_in_simulation(app):
    grail.simulate().wallet("alice").deploy(app)


@pytest.mark.parametrize(
    "run", [deploy_in_simulation, pooled_compiler.check_class, pooled_compiler.describe_for_deploy]
)
def test_deploys_and_checks_reject_at_the_line(run):
    app, marked = define_app(f"assert self.is_healthy, '{run.__name__}' #!")
    with pytest.raises(InvalidInput, match=rf"^rules\d+\.py:{marked[0]}: "):
        run(app)


def test_a_compilation_without_a_deploy_warns_once_at_the_line():
    app, marked = define_app("assert self.is_healthy, 'describe' #!")
    with warnings.catch_warnings(record=True, action="always") as caught:
        pooled_compiler.describe(app)
        pooled_compiler.describe(app)
    assert [(each.category, each.lineno) for each in caught] == [(UserWarning, marked[0])]
