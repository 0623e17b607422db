"""Builds an app around the body of one action, for the tests of `Private`."""

import linecache
from textwrap import indent

from generators.written_modules import import_source

TEMPLATE = """
from grail import SATS, U128, Escrow, Hash, Note, Private, Seal, Secret, Set, reveal
class Side(Enum):
    BUY = "buy"
    SELL = "sell"
class Terms(NamedTuple):
    size: U64
    salt: Hash
class Registry(PooledApp):
    apps_may_read = True
    scores: Map[U64, U64] = Map(capacity=1)
    count: U64 = 0
    @action
    def add(self, tx, n: U64):
        self.count += n
    def score(self, key: U64):
        return self.scores[key]
class Child(PooledApp):
    fee: U64
class Hook(grail.Interface):
    @action
    def run(self, tx, n: U64) -> None: ...
class App({bases}):
    boss: Owner
    total: U64 = 0
    kept: Hash = 0
{members}
    @action
    def run(self, tx, {parameters}):
{body}
"""

SET = "seen: Set[Hash] = Set(capacity=3)"
MAP = "scores: Map[U64, U64] = Map(capacity=3)"


def make_app(body, parameters="n: Private[U64]", members="", bases="PooledApp"):
    source = TEMPLATE.format(
        body=indent(body, " " * 8),
        members=indent(members, " " * 4),
        parameters=parameters,
        bases=bases,
    )
    return import_source(source).App


def find_marked_place(app):
    """Return the file and line with the comment `# here`, or else the action's first line."""
    code = app.run.__code__
    lines = enumerate(linecache.getlines(code.co_filename), 1)
    line = next((number for number, text in lines if "# here" in text), code.co_firstlineno)
    return f"{code.co_filename}:{line}"
