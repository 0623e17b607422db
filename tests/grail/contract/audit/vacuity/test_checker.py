"""Neither the audit nor `verify` is silent about an invariant that cannot fail."""

import warnings

import pytest
from sample_apps.proved_apps import induction, proved, written

import grail
from grail.apps.pool.rules import Pool
from grail.auditing import report, search

GO = "self.a = n\ntx.emit('Set', n=n)"
RARE = "n * 7919 % 1_000_003 == 4242"
LOAN = "class Debt(Guarded):\n    n: U64\n"
SMALL = "    @invariant\n    def is_small(self, step):\n        return self.n < 5\n"


@pytest.fixture(autouse=True)
def short_search(monkeypatch):
    monkeypatch.setattr(report, "SEEDS", 1)
    monkeypatch.setattr(report, "find_rules", lambda _: [])
    monkeypatch.setattr(search, "GAMES", 3)
    monkeypatch.setattr(search, "DEPLOYMENT_SAMPLES", 3)


def audit(app):
    return app.audit(progress=False)


def verify(app):
    return grail.verify(app, depth=0, progress=False)


@pytest.fixture(params=[audit, verify])
def check(request):
    return request.param


def catch_warning(check, app):
    """Return the only warning, which the report must have too."""
    with pytest.warns(UserWarning) as caught:  # noqa: PT030 -- callers check the facts
        result = check(app)
    [warning] = caught
    message = str(warning.message)
    assert warning.filename == app.go.__code__.co_filename
    assert result.as_dict()["warnings"] == [message]
    assert message in str(result)
    return message


@pytest.mark.parametrize(
    ("condition", "members"),
    [
        ("step.action == 'og'", ""),
        ("not 'og' != step.action", ""),
        ("step.action in ('go', 'og')", ""),
        ("step.action in {'go', 'og'}", ""),
        ("{'og': 1}.get(step.action)", ""),
        ("step.action.startswith('og')", ""),
        ("'og' in step.action", ""),
        ("self._is(step.action)", "NAMES = {'og'}\ndef _is(self, x):\n    return x in self.NAMES"),
        ("self._is(step.action)", "def _is(self, x):\n  match x:\n    case 'og':\n      return 1"),
        ("step.events(self.NAME)", "NAME = 'og'"),
    ],
)
def test_an_unknown_name_gets_a_warning(check, condition, members):
    app = written(GO, f"not ({condition}) or self.b == 0", members)
    assert "'og'" in catch_warning(check, app)


@pytest.mark.parametrize("name", ["'start'", "'deploy'", "self.go"])
def test_an_action_that_no_step_has_gets_a_warning(check, name):
    assert "promise" in catch_warning(check, written(GO, f"step.action != {name}"))


@pytest.mark.parametrize("use", ["step.action in {'og'}", "step.events('og')"])
def test_a_proof_sees_names_that_no_sample_reaches(use):
    app = written(GO, f"self.a * 7919 % 1_000_003 != 4242 or not {use}")
    assert "'og'" in catch_warning(verify, app)


@pytest.mark.parametrize(
    ("action", "invariant", "members"),
    [
        (GO, "step.action in {'', 'go'} and 'other' != 'string'", ""),
        (GO, "step.action or self.a == step.before.a", ""),
        (GO, "step.action != 'go' or step.events('Set')", ""),
        (GO, "not step.events(step.action)", ""),
        (f"if {RARE}:\n    tx.emit('Rare', n=n)", "len(step.events('Rare')) < 2", ""),
        ("tx.open(self.Debt(n=n))", "not step.action or step.coins(self.Debt)", LOAN),
        (GO, "all(each.is_small(step) for each in step.coins(self.Debt))", LOAN + SMALL),
        (GO, "self.b == step.before.b", "def start(self, tx):\n    self.b = 7"),
        (GO, "self.shares == step.before.shares", "def start(self, tx):\n    tx.mint(7)"),
    ],
)
def test_a_correct_invariant_gets_no_warning(check, action, invariant, members):
    result = check(written(action, invariant, members))
    assert result
    assert not result.warnings


@pytest.mark.parametrize(
    "result",
    [
        "self.a < 5, 'too high'",
        "self.a < 5, f'{self.a} is too high'",
        "self.a, 'is zero'",
        "self.a < 5, self.b == 0",
        "self.a < 5 or 'too high'",
        "[each.a < 5 for each in (step.before, self)]",
        "[(self.a < 5, 'too high')]",
        "not self.m or [n < 5 for n in self.m.values()]",
        "{'a': self.a < 5}",
        "{self.a < 5}",
        "(n < 5 for n in self.m.values())",
        "self.go",
    ],
)
def test_a_result_cannot_hide_a_false_condition(result):
    app = written("self.a = self.m[1] = n", result, "m: Map[U64, U64] = Map()")
    assert not proved(induction(app))
    with warnings.catch_warnings(action="ignore"):
        audited = audit(app)
        verdict = verify(app).invariants["promise"]
    assert audited.raised
    assert verdict.verdict == "broken"


@pytest.mark.parametrize("result", ["self.b == 0, 'text'", "step.flows(step.sender)"])
def test_a_tuple_gets_a_warning_while_it_hides_nothing(check, result):
    assert "tuple" in catch_warning(check, written(GO, result))


@pytest.mark.parametrize(
    ("members", "name"),
    [
        (LOAN + SMALL, "Debt.is_small"),
        (f"class Row(typing.NamedTuple):\n    n: U64\n{SMALL}", "Row.is_small"),
        ("@invariant\ndef promise(self, step):\n    return False", "promise"),
        ("@invariant\ndef go(self, step):\n    return False", "go"),
        ("@property\n@invariant\ndef _is_low(self):\n    return False", "_is_low"),
    ],
)
def test_an_invariant_that_never_runs_gets_a_warning(check, members, name):
    assert name in catch_warning(check, written(GO, "True", members))


def test_only_a_subclass_replaces_an_invariant_without_a_warning(check):
    class Mixin:
        @grail.invariant
        def promise(self, _step):
            return True

    base = written(GO, "False")
    assert "Mixin.promise" in catch_warning(check, type("Both", (Mixin, base), {}))
    assert check(type("Child", (base,), {"promise": Mixin.promise}))


@pytest.mark.parametrize(
    ("effect", "invariant"),
    [
        ("tx.open(self.Debt(n={}))", "all(each.n < 5 for each in step.opened(self.Debt))"),
        ("tx.emit('Set', n={})", "all(each.n < 5 for each in step.events('Set'))"),
        ("tx.mint({})", "self.shares - step.before.shares < 5"),
        ("tx.pay_in(SATS, {})", "step.gets(step.sender, SATS) > -5"),
    ],
)
def test_a_start_that_breaks_an_invariant_about_steps_gets_a_warning(check, effect, invariant):
    members = f"{LOAN}def start(self, tx):\n    {effect.format(9)}"
    action = f"self.a = n\n{effect.format(1)}"
    app = written(action, invariant, members)
    message = catch_warning(check, app)
    assert "start" in message
    alice = grail.simulate(invariants=True).wallet("alice")
    with pytest.warns(grail.InvariantWarning) as caught:
        alice.deploy(app)
    assert [str(each.message) for each in caught] == [message]
    intended = written(action, f"not step.action or {invariant}", members)
    assert not check(intended).warnings
    alice.deploy(intended, name="INTENDED")


def test_a_pools_first_deposit_gets_no_warning():
    assert not audit(Pool).warnings


def test_the_solver_finds_a_rare_deploy():
    members = f"{LOAN}def start(self, tx, n: U64):\n    tx.open(self.Debt(n=where({RARE}, 9, 1)))"
    app = written(GO, "all(each.n < 5 for each in step.opened(self.Debt))", members)
    assert "start" in catch_warning(verify, app)


def test_an_audit_is_false_just_if_an_invariant_is_broken():
    broken = written(GO, "self.a < 5")
    broken.promise.__doc__ = "..."
    assert not audit(broken)
    unusable = audit(written("tx.require(self.b == 1)", "True"))
    assert unusable
    assert not unusable.passed


def test_a_verdict_is_true_only_if_it_is_proved():
    apps = [written("self.a += 2", each) for each in ("self.b == 0", "self.a < 2", "self.a != 501")]
    verdicts = [verify(app).invariants["promise"] for app in apps]
    truths = {each.verdict: bool(each) for each in verdicts}
    assert truths == {"proved": True, "broken": False, "not decided": False}
