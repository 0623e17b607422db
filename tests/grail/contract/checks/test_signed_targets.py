"""The warning for an unsigned difference whose result is declared as an `I64`."""

import textwrap
import warnings

import pytest
from merged_methods import class_of

import grail
from grail.contract.app_class.utxo_classes import collect_app_code
from grail.contract.checks.signed_targets import find_unsigned_differences
from grail.contract.pipeline.pooled_compiler import describe
from grail.errors import Unsatisfied

HEAD = """
import dataclasses, grail
from grail import I64, U64, Map

@dataclasses.dataclass
class Position:
    gain: I64 = 0

class App(grail.PooledApp):
    profit: I64 = 0
    total: U64 = 0
    {fields}

    @grail.action
    def close(self, tx, a: U64, b: U64) -> I64:
"""


def define_app(body):
    fields = "gains: Map[U64, I64] = Map(capacity=3)" if "gains" in body else ""
    text = HEAD.format(fields=fields) + textwrap.indent(body, " " * 8) + "\n"
    marked = [number for number, line in enumerate(text.split("\n"), 1) if "# warns" in line]
    return class_of(text), marked


@pytest.mark.parametrize(
    "body",
    [
        "gain: I64 = a - b  # warns\nself.total = abs(I64(1) * gain)",
        "self.profit += a - b  # warns",
        "self.profit -= 3 * (a - b) // 2  # warns",
        "self.gains[a] = a - b  # warns",
        "return a - b  # warns",
        "self.total = abs(I64(a - b))  # warns",
        "self.total = Position(a - b).gain  # warns",
        "change = a - b  # warns\nself.profit += change",
        "new = Position()\nnew.gain += a\nnew.gain -= b  # warns\nself.total = new.gain",
        "self.profit += I64(a) - b",
        "self.profit -= U64(a - b)",
        "self.profit += a\nself.profit -= b",
        "self.total = a - b",
        "return U64(a) - b",
        "self.profit = a - b\nassert self.profit >= 0",
        "tx.require(a >= b)\nself.profit += a - b",
        "return a - b if a > b else -(b - a)",
        "return a - min(a, b)",
        "fee = a * b // 10_000\nself.profit += a - fee",
        "self.profit += a * (tx.height - b)",
    ],
)
def test_a_simulated_deploy_warns_only_of_unguarded_differences(body):
    app, marked_lines = define_app(body)
    with warnings.catch_warnings(record=True, action="always") as caught:
        grail.simulate().wallet("alice").deploy(app())
    assert [warning.lineno for warning in caught] == marked_lines


def test_the_compiler_suggests_a_signed_operand_and_keeps_the_rule():
    app, _ = define_app("return a - b")
    with pytest.warns(UserWarning, match=r"I64\(a\) - b"):
        method = describe(app).get_method("close")
    with pytest.raises(Unsatisfied):
        method.follow({}, {"a": 40, "b": 100})


def test_declared_types_decide_for_a_class_that_was_not_traced():
    app, marked_lines = define_app("self.profit -= a\nreturn self.total - b  # warns")
    doubts = find_unsigned_differences(collect_app_code(app))
    assert [doubt.line[1] for doubt in doubts] == marked_lines
