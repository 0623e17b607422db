"""Builds a small app from pieces of source text."""

import linecache
from itertools import count
from textwrap import indent

_FILES = count()

_SOURCE = """
import bisect, contextlib, enum, functools, logging, math
from collections import Counter, defaultdict
from dataclasses import dataclass
from decimal import Decimal
from typing import ClassVar, NamedTuple
from grail import I64, SATS, U64, Map, Owner, PooledApp, action, mul_div

{above}

class App(PooledApp):
    total: U64 = 0
{members}

    @action
    def put(self, tx, n: U64):
{body}
"""


def write_app(body, above="", members=""):
    """Return a class whose action `put(n)` has this body, and the places that `#!` marks."""
    text = _SOURCE.format(above=above, members=indent(members, " " * 4), body=indent(body, " " * 8))
    file = f"written{next(_FILES)}.py"
    lines = text.splitlines(keepends=True)
    linecache.cache[file] = len(text), None, lines, file
    names = {"__name__": "__main__"}
    exec(compile(text, file, "exec", dont_inherit=True), names)
    return names["App"], [f"{file}:{at}" for at, line in enumerate(lines, 1) if "#!" in line]
