"""The simulation, the audit and `verify` give the same verdicts and the same warnings."""

import linecache
import textwrap
import warnings
from contextlib import suppress

import pytest
from sample_apps.proved_apps import written

import grail
from grail.auditing import search
from grail.contract.audit.evaluation.asserts import has_only_asserts

MEMBERS = """owner: Owner = NOBODY
stage: Stage = Stage.OPEN
credit: Map[Owner, U64] = Map()
class Ticket(Guarded):
    uses: U64
@action
def use(self, tx, ticket: Ticket):
    ticket.uses += 1
def is_empty(self):
    return self.a == 0
"""
GO = "self.a = self.credit[tx.sender] = n\nself.owner = tx.sender\ntx.open(self.Ticket(uses=0))"
MISTAKES = [
    "self.owner is not NOBODY",
    "self.b is not False",
    "self.owner != 'alice'",
    "step.sender not in (self.owner, WALLET)",
    "self.credit[WALLET] <= 10",
    "self.credit.get('alice', 0) <= 10",
    "step.gets(WALLET, SATS) == 0",
    "step.has_got(who='alice')",
    "self.stage != 'OPEN'",
    "self.is_empty or self.a",
    "bool(self.is_empty)",
    "operator.not_(self.is_empty)",
    "bool(n > 5 for n in self.credit.values())",
    "not step.action and not step.blocks and self.stage != 'OPEN'",
    "self.token >= 5",
    "all(each.is_empty for each in (self, step.before))",
    "all([each.a < 0] for each in (self, step.before))",
    "not (n > 5 for n in self.credit.values())",
    "step.action == 'use' and step.args.ticket not in step.coins(self.Ticket)",
    "step.action in {'og'}",
    "step.action in ('og')",
    "{step.action} & {'og'}",
    "step.events('Snet')",
    "step.action == None",
    "1 if self.owner is None else 2",
    "self.credit[step.sender] is not None",
    "step.allows(step.sender, 'go', n=1, height=5)",
    "sum(self.credit)",
    "self.credit.values() != step.before.credit.values()",
]
CORRECT = [
    "bool(self.is_empty()), bool(self.credit), bool([self.a < 0]), isinstance(self.a, bool)",
    "self.credit.get(step.sender) is None",
    "{self.owner: 1, 'total': 1}[self.owner]",
    "self.owner != NOBODY and self.owner != 0 and step.sender is not None",
    "self.stage is Stage.OPEN and self.is_empty() is True",
    "[a is not b for coins in [step.coins(self.Ticket)] for a in coins for b in coins]",
    "[a < b for a in self.credit for b in self.credit]",
    "self.credit[step.sender] + self.credit[self] + step.gets(NOBODY, SATS)",
    "step.sender in (self.a, self.owner)",
    "step.action == 'go' and step.allows(step.sender, step.action, n=1)",
]


@pytest.fixture(autouse=True)
def short_search(monkeypatch):
    monkeypatch.setattr("grail.auditing.report.SEEDS", 1)
    monkeypatch.setattr("grail.auditing.report.find_rules", lambda _: [])
    monkeypatch.setattr(search, "GAMES", 3)
    monkeypatch.setattr(search, "DEPLOYMENT_SAMPLES", 3)


def build_app(*bodies):
    invariants = "".join(
        f"@invariant\ndef check_{index}(self, step):\n{textwrap.indent(body, '    ')}\n"
        for index, body in enumerate(bodies)
    )
    app = written(GO, "True", MEMBERS + invariants)
    app.go.__globals__["WALLET"] = grail.simulate().wallet("alice")
    return app


def simulate(app):
    alice = grail.simulate(invariants=True).wallet("alice")
    deployed = alice.deploy(app)
    alice.use(deployed.go(500))
    alice.use(deployed.use(1))


def audit(app):
    return app.audit(progress=False)


def verify(app):
    return grail.verify(app, depth=0, progress=False)


def test_each_mistake_gets_the_same_warning_everywhere():
    app = build_app(*(f"_ = {each}\nreturn True" for each in MISTAKES + CORRECT))
    messages = []
    for check in simulate, audit, verify:
        with warnings.catch_warnings(record=True, action="always") as caught:
            check(app)
        messages.append(sorted(str(each.message) for each in caught))
    assert messages[0] == messages[1] == messages[2]
    text = "".join(messages[0])
    assert [e for at, e in enumerate(MISTAKES + CORRECT) if f"check_{at}:" in text] == MISTAKES
    assert MISTAKES[0] in linecache.getline(caught[0].filename, caught[0].lineno)


@pytest.mark.parametrize(
    "body",
    [
        "assert self.is_empty",
        "assert [n < 5 for n in (self.a, self.b)]",
        "assert self.b == 0\nself.a < 5",
        "return self.b == 0, 'text'",
    ],
)
def test_a_condition_that_is_never_tested_gets_a_warning(body):
    with pytest.warns(grail.InvariantWarning, match="check_0"):
        simulate(build_app(body))


@pytest.mark.parametrize(
    "result", ["self.stage != 'OPEN'", "self.owner is not NOBODY", "bool(self.is_empty)", "None"]
)
def test_verify_warns_of_a_mistake_that_random_calls_do_not_reach(result):
    app = build_app(f"if self.a * 3 == 370_371:\n    return {result}\nreturn True")
    alice = grail.simulate(invariants=True).wallet("alice")
    with pytest.warns(grail.InvariantWarning) as caught, suppress(grail.InvariantBroken):
        alice.use(alice.deploy(app).go(123_457))
    with pytest.warns(UserWarning, match="check_0"):
        report = grail.verify(app, depth=1, progress=False)
    assert list(report.warnings) == [str(each.message) for each in caught]


def test_an_invariant_with_asserts_holds_unless_one_fails():
    true = build_app("if not step.action:\n    return\nassert self.b == step.before.b")
    simulate(true)
    assert verify(true).proved
    false = build_app("assert self.b == 0\nassert self.a < 5, 'too high'")
    with pytest.raises(grail.InvariantBroken) as caught:
        simulate(false)
    assert "too high" in linecache.getline(caught.value.file, caught.value.line)
    assert "too high" in verify(false).invariants["check_0"].note


def test_any_other_none_is_broken_and_says_why():
    app = build_app("assert self.b == 0\nif self.a < 5:\n    return True")
    with warnings.catch_warnings(action="error"), pytest.raises(grail.InvariantBroken) as caught:
        simulate(app)
    assert "None" in "".join(caught.value.__notes__)
    with pytest.warns(UserWarning, match="None"):
        assert verify(app).invariants["check_0"].verdict == "broken"


@pytest.mark.parametrize(
    ("body", "expected"),
    [
        ("assert all(n for n in x)", True),
        ("if x: return\nassert x", True),
        ("x == 1", False),
        ("assert x\nreturn x and None", False),
        ("assert x\nif x: return False", False),
        ("def inner(): return x\nassert x\ninner()", False),
    ],
)
def test_asserts_are_recognized_without_source(body, expected):
    namespace = {}
    exec(f"def check(x):\n{textwrap.indent(body, ' ')}", namespace)
    assert has_only_asserts(namespace["check"]) is expected


def test_two_views_of_an_unchanged_coin_are_equal():
    simulate(build_app("return set(step.opened(self.Ticket)) <= set(step.coins(self.Ticket))"))


def test_an_invariant_cannot_change_a_field():
    with pytest.raises(grail.InvariantBroken) as caught:
        simulate(build_app("self.b += 1\nreturn self.b == 0"))
    assert isinstance(caught.value.__cause__, AttributeError)
