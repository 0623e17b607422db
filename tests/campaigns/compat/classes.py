"""Random classes: their ids, and what their calls do in a simulation."""

# ruff: noqa: SIM905 -- lists of words

import linecache
import re
import sys
from functools import partial
from itertools import count
from textwrap import indent
from types import ModuleType

import grail
from compat.facts import attempt, facts_of
from compat.internals import describe

PRELUDE = """import functools, math, grail
from grail import *
LIMIT = 1_000
def twice(value): return 2 * value
"""

NAMES = (
    "token own_token state owner address name id fee price total supply balance keeper app "
    "children events history value amount paused"
).split()
"""Names that authors use, and that the SDK may come to use too."""

NAMED = (
    ("", "", "a + (1 if hasattr(self, 'NAME') else 2)"),
    ("", "", "a + (self.NAME if hasattr(self, 'NAME') else 2)"),
    ("", "", "a + getattr(self, 'NAME', 3)"),
    ("", "NAME: U64 = 4", "a + self.NAME"),
    ("", "NAME = 5", "a + self.NAME"),
    ("", "def NAME(self, n: U64): return n + 6", "self.NAME(a)"),
    ("def NAME(n): return n + 7", "", "NAME(a)"),
    ("class Terms: NAME = 8", "", "a + Terms.NAME"),
)
"""The uses of a name: code beside the class, code in it, and the expression of its action."""

HELPERS = (
    ("", "", "BODY"),
    ("def part(self, tx, a): return BODY", "", "part(self, tx, a)"),
    ("def part(a, tx, self): return BODY", "", "part(a, tx, self)"),
    ("PARTS = {'x': lambda self, tx, a: BODY}", "", "PARTS['x'](self, tx, a)"),
    ("class Kit:\n  def part(_, self, tx, a): return BODY", "", "Kit().part(self, tx, a)"),
    ("", "def _part(self, tx, a): return BODY", "self._part(tx, a)"),
    ("", "@staticmethod\ndef _part(tx, self, a): return BODY", "self._part(tx, self, a)"),
    ("def part(tx, self, a): return BODY", "", "functools.partial(part, tx)(self, a)"),
    ("", "", "sum(BODY for _ in range(1))"),
)
BODIES = (
    "a + tx.height",
    "a + tx.blocks_since_last",
    "a + self.holds(SATS) + self.shares",
    "(tx.mint(a), a)[1]",
    "(tx.pay_in(self.coin, a), a)[1]",
    "(tx.emit('Seen', n=a), a)[1]",
    "(tx.require(a > 2, 'small'), a)[1]",
    "(a if a > 5 else a * 2)",
    "(a > 1 and a - 1 or 7)",
    "a + len('abc') + math.isqrt(17)",
)

LOOPS = (
    "at = 0\nwhile at < ROUNDS:\n  at += 1",
    "at = ROUNDS\nwhile at:\n  at -= 1",
    "at = 10**18\nwhile at < 10**36:\n  at += at * 41 // ROUNDS",
    "at = 10**36\nwhile at > 10**18:\n  at -= at * 41 // (ROUNDS + 41)",
    "at = 0\nwhile True:\n  at += 1\n  if at * at > ROUNDS**2: break",
    "at = 0\nfor i in range(ROUNDS):\n  at += i",
)
"""Loops over constants that end after about ROUNDS rounds."""

_MODULES = count()


def small_class(beside, inside, expression):
    action = f"@action\ndef go(self, tx, a: U64):\n  self.x = {expression}\n  return self.x"
    body = indent(f"coin: Token\nx: U64 = 0\n{inside}\n{action}\n", "  ")
    return f"{beside}\nclass App(PooledApp):\n{body}"


def inputs(random):
    import merged_methods
    from generators.method_writer import Writer
    from generators.sharing_forms import FAMILIES
    from reference_models.two_meanings import HEAD

    def number():
        return random.randrange(1 << random.choice((1, 3, 3, 7, 7, 20, 64)))

    sources = [small_class(*form).replace("NAME", name) for form in NAMED for name in NAMES]
    sources += [small_class(*form).replace("BODY", body) for form in HELPERS for body in BODIES]
    for loop in LOOPS:
        for least in (10, 4_000, 400_000):
            body = indent(loop.replace("ROUNDS", str(random.randint(least, least * 5 // 4))), "  ")
            beside = f"def constant():\n{body}\n  return at % 1_000"
            sources.append(small_class(beside, "", "a + constant()"))
    for source in sources:
        calls = [[number()], [9]]
        if not re.search(r"\d{6}", source) or "at += at" in source:  # a long loop takes ten seconds
            yield {"source": source, "action": "go", "token": "coin", "calls": calls}
    writer = Writer(random, FAMILIES)
    for _ in range(90):
        if "p: Box" not in (method := writer.method()):
            calls = [[number(), number(), at % 2 == 0, "gold"[at:] or "x"] for at in range(6)]
            source = f"class App(PooledApp):\n{HEAD}{method}"
            yield {"source": source, "action": "go", "token": "coin", "calls": calls}
    for _ in range(70):
        if "p: Box" not in (source := merged_methods.method(random.randrange(10**9), 1)):
            calls = [[number(), number(), random.randint(-9, 9)] for _ in range(6)]
            yield {"source": source, "action": "run", "token": "t", "calls": calls}


def class_of(source):
    module, text = ModuleType(f"generated{next(_MODULES)}"), PRELUDE + source
    sys.modules[module.__name__], file = module, f"{module.__name__}.py"
    linecache.cache[file] = len(text), None, text.splitlines(keepends=True), file
    exec(compile(text, file, "exec"), vars(module))
    return module.App


def answer(source, action, token, calls):
    app_class, alice = class_of(source), grail.simulate().wallet("alice")
    facts = {"id": attempt(lambda: describe(app_class).compiled.vk.hex()[:16])}
    app = alice.deploy(app_class, name="APP", **{token: alice.issue(10**15, "GOLD").token})

    def call(arguments):
        receipt = alice.use(getattr(app, action)(*arguments))
        effects = {"returned": receipt.returned, "gets": dict(receipt.gets)}
        return facts_of(effects | {"state": app.state.as_dict()}, 0)

    return facts | {f"call[{at}]": attempt(partial(call, each)) for at, each in enumerate(calls)}
