"""One run reports all mistakes in declarations and syntax, and the first of each method."""

import pickle
import re
import runpy

import pytest

import grail
from grail.contract.pipeline.pooled_compiler import describe
from grail.errors import InvalidInput

HEAD = """
from grail import U64, Guarded, Map, Owner, PooledApp, action
class App(PooledApp):
    n: U64 = 0
    votes: list[U64] = [0] * 3
    @action
    def right(self, tx, n: U64):
        self.n = n
"""
DECLARATIONS = """
    rate: float = 0.5  # wrong
    keeper: Owner | U64  # wrong
    prices: Map[U64, float] = {}  # wrong
    low: U64 = -1  # wrong
    class Box(Guarded):
        label: bytes  # wrong
    def cost(self, a: float, b):  # wrong wrong
        return a + b
    def name(self):  # wrong
        return 1
    @action
    def only_uses_a_mistake(self, tx):
        self.keeper = tx.sender
    @action
    def only_takes_a_mistake(self, tx, box: Box):
        tx.close(box)
"""
SYNTAX = """
    def _check(self, n):
        n > 3  # wrong
        try:  # wrong
            input()  # wrong
        except OSError:
            pass
    @action
    def must_not_run(self, tx, n: U64):
        self._check(n)
"""
METHODS = """
    def start(self, tx):
        self.n = tx.timestamp  # wrong
    @action
    def halve(self, tx):
        self.n = self.n / 2  # wrong
        self.m = 1
    @action  # wrong
    def unused(self, tx, n: U64):
        self.n = 1
    def total(self):
        return self.vote  # wrong
"""


def written(folder, body):
    (path := folder / "app.py").write_text(text := HEAD + body)
    lines = enumerate(text.splitlines(), 1)
    wrong = [at for at, line in lines for _ in range(line.count("wrong"))]
    return runpy.run_path(str(path))["App"], wrong


def lines_in(error):
    return sorted(map(int, re.findall(r"app\.py:(\d+):", str(error))))


@pytest.mark.parametrize(
    "body", [METHODS, SYNTAX + METHODS, DECLARATIONS + SYNTAX + METHODS], ids=range(3)
)
def test_one_error_names_each_mistake_once(body, tmp_path):
    app, wrong = written(tmp_path, body)
    with pytest.raises(InvalidInput) as raised:
        describe(app)
    assert lines_in(pickle.loads(pickle.dumps(raised.value))) == wrong
    assert str(raised.value).splitlines()[1].endswith(raised.value.hint)
    with pytest.raises(InvalidInput) as raised:
        grail.simulate().wallet("alice").deploy(app)
    assert lines_in(raised.value) == wrong


def test_a_single_mistake_takes_one_line(tmp_path):
    app, wrong = written(tmp_path, "    rate: float = 0.5  # wrong")
    with pytest.raises(InvalidInput) as raised:
        describe(app)
    assert (lines_in(raised.value), str(raised.value).count("\n")) == (wrong, 0)
