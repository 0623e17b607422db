"""Forms of Python that would lose their meaning in an app are refused, with their line."""

from __future__ import annotations

import linecache
import random
import re
import warnings
from itertools import count
from pathlib import Path
from typing import Any

import pytest

import grail
from grail import PooledApp
from grail.contract.execution import syntax
from grail.contract.execution.function_syntax import SUPPORTED_SYNTAX
from grail.errors import InvalidInput

DOCS = Path(__file__).parents[4] / "docs/how-to/write-an-app.md"
FILES = count()
ELSEWHERE: list[int] = []
EXPORTED = {name: getattr(grail, name) for name in grail.__all__} | {"grail": grail}


def helper(amount: Any) -> bool:
    return amount > 5


def app(body: str, *, name: str = "f", inside: str = "") -> type[PooledApp]:
    """An app whose action begins in line 10 with these lines."""
    head = (
        "class A(PooledApp):",
        "    keeper: Owner",
        "    money: Token",
        "    on: bool = True",
        "    n: U64 = 0",
        "    class Box(Guarded):",
        "        owner: Owner",
        "    @action" if name == "f" else "    # no action",
        f"    def {name}(self, tx, a: U64 = 0, b: U64 = 0, *boxes):",
    )
    lines = [*head, *(f"        {line}" for line in body.splitlines())]
    lines += [f"    {line}" for line in inside.splitlines()]
    file = f"app{next(FILES)}.py"
    text = "\n".join(lines) + "\n"
    linecache.cache[file] = (len(text), None, text.splitlines(keepends=True), file)
    beside = {**EXPORTED, "ELSEWHERE": ELSEWHERE, "helper": helper, "random": random}
    with warnings.catch_warnings():
        warnings.simplefilter("ignore")  # Python warns of some of them
        exec(compile(text, file, "exec"), beside)
    return beside["A"]


REFUSED = [
    ("match self.on:\n    case True: tx.require(a < 5)", 11, "`case True`"),
    ("match (self.on, a):\n    case (True, 0): tx.require(a < 5)", 11, "`case True`"),
    ("match a:\n    case int(): tx.require(a < 5)", 11, "`case` with a class"),
    ("if self.on is True: tx.require(tx.sender == self.keeper)", 10, "write `self.on`"),
    ("if self.on is not True: tx.require(a < 5)", 10, "write `not self.on`"),
    ("tx.require(self.on is not False, 'off')", 10, "write `self.on`"),
    ("if a is b: tx.require(a < 5)", 10, "write `a == b`"),
    ("if isinstance(a, int): tx.require(a < 5)", 10, r"isinstance\(\)"),
    ("tx.require(len(str(a)) == 4, 'four digits')", 10, "not their digits"),
    ("tx.require(f'{a}' == '5', 'five')", 10, "f-string"),
    ("tx.sender == self.keeper", 10, "nobody reads"),
    ("all(x < 5 for x in (a, b))", 10, "nobody reads"),
    ("self.allowed(tx.sender)", 10, "nobody reads"),
    ("helper(a)", 10, "nobody reads"),
    ("self.on", 10, "nobody reads"),
    ("self.n = a\nok = (a <= b) & (tx.sender == self.keeper)", 11, "nobody reads `ok`"),
    ("assert (a <= b, 'no')", 10, "always true"),
    ("try:\n    tx.require(a < 5)\nexcept Exception: pass", 10, "swallow"),
    ("if a > 5: raise 'too much'", 10, "ValueError"),
    ("yield a", 10, "nobody would run"),
    ("(tx.require(x < 5) for x in (a, b))", 10, "nobody reads"),
    ("self.n = random.randrange(6)", 10, "the same for ever"),
    ("ELSEWHERE.append(1)", 10, "a change to it is not stored on chain"),
    ("ELSEWHERE[0] = 1", 10, "a change to it is not stored on chain"),
    ("def g():\n    global a2\n    a2 = 5\ng()", 11, "not on chain"),
    ("with tx: pass", 10, "`with`"),
]


@pytest.mark.parametrize(("body", "line", "said"), REFUSED, ids=[each[0][:40] for each in REFUSED])
def test_a_form_that_would_lose_its_meaning_is_refused(body: str, line: int, said: str) -> None:
    inside = "def allowed(self, who):\n    return who == self.keeper"
    with pytest.raises(InvalidInput) as refusal:
        syntax.check_app(app(body, inside=inside))
    assert re.search(said, f"{refusal.value} {refusal.value.hint}"), refusal.value
    assert re.match(rf"app\d+\.py:{line}: ", str(refusal.value))


def test_what_start_returns_nobody_reads() -> None:
    with pytest.raises(InvalidInput, match="nobody reads what `start` returns"):
        syntax.check_app(app("return a", name="start"))


def test_every_other_form_of_the_list_is_taken() -> None:
    syntax.check_app(
        app(
            """import math
def larger(x, y=3): return x if x > y else y
least: int = math.isqrt(16)
best, *others = (larger(a), b)
for i, x in enumerate([a, b]):
    if x is None or x == i: continue
    self.n += x * i
while least > 2: least -= 1
match (a, b):
    case (0, _) | (_, 0): return
    case (x, y) if x < y: pass
table = {self.money: a, "b": (n := b)}
tx.require(a not in (3, 4) and not (a > b) or n != 0, f"not {a}, " + str(least))
tx.require(1 <= best <= max(x for x in others), "not best")
assert (a == 1) | ~(b > 3) & (a != 2), "neither"
[tx.pay_in(grail.SATS, x) for x in table.values() if x is not None]
return sum([a, b][0:1])"""
        )
    )


def test_without_a_source_the_code_itself_is_looked_at() -> None:
    source = (
        "class A(PooledApp):\n  on: bool = True\n  @action\n  def f(self, tx, a: U64):\n"
        "    if self.on is True: tx.require(a < 5)\n"
    )
    beside = dict(EXPORTED)
    source = compile(source, "<stdin>", "exec")
    exec(source, beside)
    with pytest.raises(InvalidInput, match="f uses `is`"):
        syntax.check_app(beside["A"])


def test_the_docs_print_the_list() -> None:
    text = DOCS.read_text()
    assert [form for form in SUPPORTED_SYNTAX if f"- {form}\n" not in text] == []
