"""A rule or a write that a `print` reaches stays in the app. The rest of the print does not."""

import ast
import linecache
from contextvars import ContextVar
from copy import deepcopy
from itertools import count
from textwrap import indent

import pytest

import grail
from grail.contract import edition
from grail.contract.app_class.utxo_classes import collect_app_code
from grail.contract.audit.rules import _DebugCallRemover
from grail.contract.edition import Edition
from grail.contract.execution import syntax
from grail.contract.execution.debug import printing
from grail.contract.pipeline import pooled_compiler
from grail.contract.pipeline.pooled_compiler import trace_rules
from grail.contract.reflection import source

FILES = count()

SOURCE = """
import statistics
from dataclasses import dataclass, replace
from grail import *

LOG = []

def capped(n):
    if n > 9:
        raise ValueError("too much")
    return n

CHECKS = dict(cap=capped)

@dataclass
class Small:
    n: U64
    def __post_init__(self):
        assert self.n < 9

@dataclass
class Stock:
    left: U64 = 1
    def count_down(self):
        self.left -= 1
        return self.left
    def twice(self):
        alias = self
        return alias.count_down() + alias.count_down()
    def checked(self, tx):
        tx.require(self.left > 0)
        return self.left
    @property
    def spare(self):
        assert self.left > 1
        return self.left - 1
    def describe(self):
        parts = []
        parts.append(f"{{self.left / 3:.2f}}")
        LOG.append(1)
        return " ".join(parts)
    def preview(self):
        return replace(self).count_down()

class App(PooledApp):
    debt: U64 = 0
    stock: Stock = Stock()
    debts: Map[Owner, U64] = Map(capacity=3)
    {field}

    def _room(self):
        assert self.debt <= 30, "above the limit"
        return 30 - self.debt

    @action
    def take(self, tx, n: U64):
        self.debt += n
{body}
"""


def define_app(body, *, is_merged=False):
    field = "side: Side = Side.A" if is_merged else ""
    text = "import enum\nSide = enum.Enum('Side', 'A B')"
    text += SOURCE.format(body=indent(body, " " * 8), field=field)
    file = f"printed{next(FILES)}.py"
    linecache.cache[file] = len(text), None, text.splitlines(keepends=True), file
    names = {"__name__": "__main__"}
    exec(compile(text, file, "exec", dont_inherit=True), names)
    return names["App"]


KEPT = [
    ("print(self._room())", "self._room()"),
    ("print(n - self.debt, f'{self._room() / 7:.2f}', n / 3, sep=str(n))", "self._room()"),
    ("print(capped(n))", "capped(n)"),
    ("print(Small(n))", "Small(n)"),
    ("print(self.stock.count_down())", "self.stock.count_down()"),
    ("stock = self.stock\nprint(stock.twice())", "stock = self.stock\nstock.twice()"),
    ("print(self.stock.checked(tx))", "self.stock.checked(tx)"),
    ("print(self.stock.spare)", "_ = self.stock.spare"),
    ("print(sum(capped(n + k) for k in (1, 2)))", "_ = sum(capped(n + k) for k in (1, 2))"),
    ("print(*(capped(n + k) for k in (1, 2)))", "[capped(n + k) for k in (1, 2)]"),
    ("if n > 3:\n print(self._room())", "if n > 3:\n self._room()"),
    ("print(self._room() if n > 3 else 0)", "if n > 3:\n self._room()"),
    ("if self.stock.count_down():\n print('more')", "if self.stock.count_down():\n pass"),
    ("def check():\n assert n < 5\nprint(check())", "assert n < 5"),
]


@pytest.mark.parametrize("is_merged", [False, True])
@pytest.mark.parametrize(("printed", "plain"), KEPT)
def test_a_print_keeps_the_rules_and_writes_that_it_reaches(printed, plain, is_merged):
    app = define_app(printed, is_merged=is_merged)
    assert trace_rules(app) == trace_rules(define_app(plain, is_merged=is_merged))
    assert syntax.check_app(app) == []


@pytest.mark.parametrize(
    "printed",
    [
        "print(n - 50, 7 // n, n / 3, self.debts[tx.sender])",
        "print(self.stock.describe())",
        "print(self.stock.preview())",
        "print(statistics.mean([n, 2]))",
        "print('{:,}'.format(n), sorted([n, 3], key=lambda k: -k))",
    ],
)
def test_other_debug_code_changes_no_id(printed):
    app = define_app(printed)
    assert trace_rules(app) == trace_rules(define_app("pass"))
    assert syntax.check_app(app) == []


@pytest.mark.parametrize(
    "printed",
    [
        "print(*map(capped, [n]))",
        "print(CHECKS['cap'](n))",
        "check = capped; print(check(n))",
        "print(getattr(self, '_room')())",
        "print(max([n], key=lambda k: capped(k)))",
    ],
)
def test_an_unclear_print_gets_one_warning_at_its_line(printed):
    app = define_app(printed)
    [doubt] = syntax.check_app(app)
    assert printed in linecache.getline(*doubt.line)


def test_a_simulation_prints_and_rejects_as_python_does(capsys):
    body = "print(f'{self.stock.left} to {self.stock.count_down()}', n / 4)"
    alice = grail.simulate().wallet("alice")
    app = alice.deploy(define_app(body))
    alice.use(app.take(2))
    assert "1 to 0 0.5" in capsys.readouterr().out
    with pytest.raises(grail.Unsatisfied):
        alice.use(app.take(2))


def test_the_audit_mutates_a_method_without_the_debug_part_of_its_print():
    app = define_app("print(f'room: {self._room() / 7:.2f}', n - 50)")
    tree = source.parse_function(app.take)
    printing.install_print_guards(collect_app_code(app))
    tree, skipped = deepcopy((tree, printing.find_skipped_nodes(app.take, tree)))
    assert ast.unparse(_DebugCallRemover(skipped).visit(tree).body[-1]) == "(self._room(),)"


def test_an_app_that_lost_a_printed_rule_in_its_release_still_opens(monkeypatch):
    app = define_app("print(self._room())")
    with grail.local(1, 1, proofs=False, automine=True) as net:
        alice = net.wallet("alice")
        with monkeypatch.context() as release:
            release.setattr(edition, "_edition", ContextVar("edition", default=Edition.NINTH))
            release.setattr(pooled_compiler, "_compiled_apps", {})
            alice.deploy(app, name="OLD")
        with pytest.warns(UserWarning, match="take"):
            old = net.app("OLD", app)
        alice.use(old.take(99))  # by the rules that were deployed
        with pytest.raises(grail.Unsatisfied):
            alice.use(alice.deploy(app).take(99))
