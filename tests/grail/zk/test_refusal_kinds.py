"""A refusal has a kind, the same on every network, and no code searches a message for it."""

# ruff: noqa: ARG002 -- every action takes `tx`

import ast
import re
from pathlib import Path

import pytest

import grail
from grail import I64, SATS, U64, Map, PooledApp, Token, action
from grail.contract.pipeline.pooled_compiler import describe
from grail.errors import RefusalKind, Unsatisfied
from grail.zk.refusal_kinds import classify_rule_message


class Refusing(PooledApp):
    token: Token
    total: U64 = 5
    marks: Map[U64, U64] = Map(capacity=7)

    @action
    def take(self, tx, n: U64):
        self.total -= n

    @action
    def put(self, tx, n: I64):
        self.total = n

    @action
    def add(self, tx, n: U64):
        self.total += n

    @action
    def share(self, tx, n: U64):
        self.total //= n

    @action
    def constant(self, tx, flag: bool):
        if flag:
            self.total = U64(1) - 2

    @action
    def mark(self, tx, first: U64):
        for at in range(4):
            self.marks[first + at] = 1

    @action
    def give(self, tx, token: Token):
        tx.pay_in(token, 1)

    @action
    def hoard(self, tx, n: U64):
        tx.pay_in(SATS, n)
        tx.pay_in(SATS, n)

    @action
    def own(self, tx, n: U64):
        tx.require(n > 5, "the number does not fit the price, which fell below zero")

    @action
    def own_branch(self, tx, n: U64):
        if n < 5:
            raise AssertionError("the result does not fit us")


@pytest.fixture(scope="module", params=["chain", "simulation"])
def deployed(request):
    is_chain = request.param == "chain"
    with grail.local(1, 1, proofs=False, automine=True) if is_chain else grail.simulate() as net:
        alice = net.wallet("alice")
        alice.issue(5, "OTHER")
        app = alice.deploy(Refusing, token=alice.issue(5, "GOLD").token)
        alice.use(app.mark(1))
        yield alice, app


@pytest.mark.parametrize(
    ("name", "argument", "kind"),
    [
        ("take", 6, "underflow"),
        ("put", -1, "underflow"),
        ("constant", True, "underflow"),
        ("add", 2**64 - 1, "overflow"),
        ("share", 0, "division"),
        ("mark", 10, "map_full"),
        ("give", "OTHER", "unknown_token"),
        ("hoard", 2**63, "amount"),
        ("own", 1, "rule"),
        ("own_branch", 1, "rule"),
    ],
)
def test_a_refusal_has_the_kind_of_its_cause(deployed, name, argument, kind):
    alice, app = deployed
    with pytest.raises(Unsatisfied) as caught:
        alice.use(app.action(name)(argument))
    assert caught.value.kind is RefusalKind(kind)
    assert bool(caught.value.hint) == (kind in ("underflow", "unknown_token"))


RELEASED = {
    "the difference is below zero": "underflow",
    "the number must not be negative here": "underflow",
    "app.py:7: the difference is below zero (left = 1, right = 2)": "underflow",
    "Cell In[3], line 7: the difference is below zero (left = 1, right = 2)": "underflow",
    "the number does not fit 64 bits": "overflow",
    "the number does not fit 128 bits": "overflow",
    "the number does not fit an I64": "overflow",
    "the value does not fit 64 bits": "overflow",
    "the result does not fit 252 bits": "overflow",
    "fixed_pow: the result does not fit 128 bits": "overflow",
    "a division by zero": "division",
    "a division by zero, or by too small a number": "division",
    "votes is full: it has room for 4,095 keys": "map_full",
    "pay is none of the app's tokens": "unknown_token",
}
"""Messages as the descriptions of released versions have them."""


@pytest.mark.parametrize(("message", "kind"), RELEASED.items())
def test_the_rules_of_released_descriptions_have_their_kinds(message, kind):
    assert classify_rule_message(message) == kind


def test_an_overdraft_keeps_its_kind_and_is_explained_in_the_hint():
    class Empty(grail.PooledApp):
        @grail.action
        def withdraw(self, tx: grail.Call, sats: grail.U64) -> None:
            tx.pay_out(grail.SATS, sats)

    alice = grail.simulate().wallet("alice")
    app = alice.deploy(Empty)
    with pytest.raises(grail.Unsatisfied) as caught:
        alice.use(app.withdraw(5_000))
    assert caught.value.kind == "rule"
    assert "insufficient balance" in caught.value.hint


def test_the_shipped_pool_has_no_range_check_without_a_kind():
    ways = (way for method in describe(grail.Pool).methods.values() for way in method.paths)
    claims = [claim for way in ways for claim in getattr(way, "claims", ())]
    checks = [c for c in claims if re.search("does not fit|below zero|division", c.message)]
    assert {c.kind for c in checks} == {"overflow", "underflow", "division"}


ROOT = Path(grail.__file__).parents[2]
TEXT = re.compile(r"str\((exc|error|refusal|cause)\w*\)|.*\.(message|detail|hint|args\[0\])")
SEARCHES = {"startswith", "endswith", "partition", "rpartition", "find", "removeprefix", "replace"}
ALLOWED = {
    "payments/multipart/sending.py": "removes a hint's advice for one transaction, and decides nothing",
    "zk/refusal_kinds.py": "decodes the messages of descriptions",
    "thefts/attempt.py": "Bitcoin Core has one code for all rejections",
    "contract/execution/traced/refusals.py": "Python's own ValueError of list.index",
    "contract/execution/plain/refusal.py": "Python's own ValueError of list.index",
    "contract/audit/simulation.py": "Python's own errors about None",
    "contract/execution/debug/replay.py": "puts the values into a rule's message, for display",
    "contract/measure/costs.py": "a call's claim has the callee's name in place of a message",
    "client/guards/stale_reads.py": "finds the names of values in the claims of 0.5.0",
    "zk/location.py": "removes the place that it has added, for display",
    "calls/open_payments.py": "does not add a sentence to a hint twice",
    "client/guards/build_guards.py": "exchanges one constant hint for another, and decides nothing",
    "simulation/calls/together.py": "does not name an earlier payment twice",
    "web/api.py": "does not add a sentence to a hint twice",
    "calls/missing_arguments.py": "does not add a sentence to a hint twice",
    "contract/execution/debug/printed_errors.py": "does not add a sentence to a hint twice",
    "display/wrong_names.py": "adds no hint to an AttributeError whose text has one",
    "display/notebook.py": "does not show the name of an error's class twice",
    "page/public/routes.py": "rewords a hint for visitors, who cannot mine",
    "contract/execution/tracer_checks/mistakes.py": "Python's own TypeError has only a text",
    "wallet/rejected_amounts.py": "does not repeat the message in its hint",
    "simulation/compiling.py": "does not add a hint to a warning twice",
    "contract/execution/tracer_checks/duck_typing.py": "Python's own TypeError has only a text",
    "contract/execution/tracer_checks/type_errors.py": "Python's own TypeError has only a text",
    "esplora/server.py": "Esplora's clients expect the node's own message, without our prefix",
}


def searches(source):
    """The lines that look for something in the text of an error or a rule."""
    for node in ast.walk(ast.parse(source)):
        searched = []
        if isinstance(node, ast.Compare) and isinstance(node.ops[0], ast.In | ast.NotIn):
            searched = node.comparators
        elif isinstance(node, ast.Call) and isinstance(node.func, ast.Attribute):
            if node.func.attr in SEARCHES:
                searched = [node.func.value]
            elif node.func.attr in {"search", "match", "fullmatch", "findall"}:
                searched = node.args
        if any(TEXT.fullmatch(ast.unparse(each)) for each in searched):
            yield node.lineno


@pytest.mark.parametrize(
    "line",
    ['"zero" in str(refusal)', "P.search(self.message)", 'str(error).startswith("node ")'],
)
def test_the_search_finds_each_form(line):
    assert [*searches(line)] == [1]


def test_no_code_searches_the_text_of_a_message():
    found = [
        f"{path.relative_to(ROOT)}:{line}"
        for package in ("sdk/grail", "enclave", "devnet")
        for path in sorted((ROOT / package).rglob("*.py"))
        if not path.as_posix().endswith(tuple(ALLOWED))
        for line in searches(path.read_text())
    ]
    assert found == []
