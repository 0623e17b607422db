"""An app in two files, and the edits that an author makes to it."""

import itertools
import os
import time
from collections.abc import Iterable
from pathlib import Path

LIBRARY = """\
import functools
from typing import NamedTuple

import grail

CAP = 900


def add_tip(amount):
    return amount + 1


def at_most(limit):
    def decorate(method):
        @functools.wraps(method)
        def checked(self, tx, amount):
            tx.require(amount <= limit, "above the limit")
            method(self, tx, amount)

        return checked

    return decorate


class Gate(NamedTuple):
    minimum: int = 2

    def is_open(self, stopped):
        return not stopped


class Strict:
    def check(self, tx, amount):
        tx.require(amount != 13, "unlucky")


class Lax:
    def check(self, tx, amount):
        pass
"""

APP = '''\
import grail
from grail import U64, U128, action
from tap_library import CAP, Gate, Lax, Strict, add_tip, at_most

FEE = 30
KEEP = 100 - FEE
STEP = 1
RULES = {"low": lambda n: n > 0, "high": lambda n: n < 800}


class Tap(Strict, grail.PooledApp):
    total: U64 = 0
    paused: bool = False
    BONUS = 5

    @action
    def take(self, tx, amount: U64):
        """Take some.

        Not too much.
        """
        tx.require(not self.paused, "paused")
        tx.require(Gate().is_open(self.paused), "closed")
        tx.require(
            RULES["low"](amount) & RULES["high"](amount),
            "out of range",
        )
        self.check(tx, amount)
        self.total += add_tip(amount) * KEEP + self.BONUS + STEP + self.extra

    # more actions

    @action
    @at_most(500)
    def give(self, tx, amount: U64):
        self.total += amount + CAP + Gate().minimum

    @property
    def extra(self):
        return 7

    @grail.invariant
    def is_small(self, step):
        return self.total < 10**30

    def reset(self, tx):
        self.total = 0

    def start(self, tx): 'Open it.'; self.paused = False

    # more hooks
    # more invariants
'''

NEW_ACTION = "@action\n    def bump(self, tx):\n        self.total += 2 * STEP"
NEW_HOOK = 'def before(self, tx): tx.require(self.total != 77, "stuck")'
NEW_INVARIANT = "@grail.invariant\n    def is_running(self, step): return not self.paused"

EDITS = {
    "lines above": ("tap", "import grail\n", "import grail\n" + "# a comment\n" * 6),
    "identity test": ("tap", "not self.paused,", "self.paused is not True,"),
    "message": ("tap", '"out of range"', '"out  of range"'),
    "print": ("tap", "self.check(", "print(amount - 5)\n        self.check("),
    "constant": ("tap", "STEP = 1", "STEP = 2"),
    "input of a constant": ("tap", "FEE = 30", "FEE = 50"),
    "computed constant": ("tap", "100 - FEE", "200 - FEE"),
    "class constant": ("tap", "BONUS = 5", "BONUS = 6"),
    "field type": ("tap", "total: U64", "total: U128"),
    "lambda": ("tap", "n < 800", "n < 700"),
    "property": ("tap", "return 7", "return 8"),
    "invariant": ("tap", "10**30", "10"),
    "new action": ("tap", "# more actions", NEW_ACTION),
    "new hook": ("tap", "# more hooks", NEW_HOOK),
    "new invariant": ("tap", "# more invariants", NEW_INVARIANT),
    "removed hook": ("tap", "def start(self, tx): 'Open it.'; self.paused = False", ""),
    "added @action": ("tap", "def reset", "@action\n    def reset"),
    "removed @action": ("tap", "@action\n    def take", "def take"),
    "removed @invariant": ("tap", "@grail.invariant\n    def is_small", "def is_small"),
    "wrapped action": ("tap", "def take(", "@at_most(600)\n    def take("),
    "default": ("tap", 'amount: U64):\n        """', 'amount: U64 = 4):\n        """'),
    "base": ("tap", "Tap(Strict,", "Tap(Lax,"),
    "decorator argument": ("tap", "at_most(500)", "at_most(400)"),
    "decorated action": ("tap", "amount + CAP", "3 * amount + CAP"),
    "library lines": ("tap_library", "import grail\n", "import grail\n\n\n"),
    "helper": ("tap_library", "amount + 1", "amount + 2"),
    "imported constant": ("tap_library", "CAP = 900", "CAP = 901"),
    "decorator": ("tap_library", "<= limit", "< limit"),
    "mixin": ("tap_library", "!= 13", "!= 14"),
    "new hook in a mixin": ("tap_library", "class Strict:", f"class Strict:\n    {NEW_HOOK}"),
    "record default": ("tap_library", "int = 2", "int = 3"),
    "identity test in a record": ("tap_library", "not stopped", "stopped is not True"),
}

UNPATCHABLE = "assert grail\n"
"""A footer whose addition or removal makes `%autoreload` run the whole module again."""

# Python's `.pyc` files only notice a time that differs by a second.
_save_times = itertools.count(int(time.time()), 2)


def save(folder: Path, edits: Iterable[str] = (), footer: str = "") -> None:
    """Write the app with these edits, and with a footer in each module."""
    texts = {"tap_library": LIBRARY + footer, "tap": APP + footer}
    for module, old, new in (EDITS[name] for name in edits):
        assert old in texts[module]
        texts[module] = texts[module].replace(old, new)
    save_modules(folder, texts)


def save_modules(folder: Path, texts: dict[str, str]) -> None:
    """Write modules by their names. An unchanged file keeps its time."""
    for module, text in texts.items():
        file = folder / f"{module}.py"
        if not file.exists() or file.read_text("utf-8") != text:
            file.write_text(text, "utf-8")
            os.utime(file, (next(_save_times),) * 2)
