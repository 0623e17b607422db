"""The audit always ends with a report, which begins with its verdict and names each cure."""

import copy
import json
import pickle

import pytest
from sample_apps.proved_apps import written

import grail
from grail.auditing import mutants, report, search
from grail.auditing.intent_hints import list_intent_hints
from grail.contract.audit.invariant import BUILT_IN_INVARIANTS
from grail.contract.datatypes.declarations.invariants import skip_if_overridden
from grail.errors import InvalidInput

FEES = """usd: Token
@action
def collect(self, tx):
    tx.pay_out(self.usd, self.a)
    self.a = 0
"""
WRAP = "self.a += 5\ntx.pay_in(self.usd, n + 5)\ntx.mint(n)"


@pytest.fixture(autouse=True)
def short_search(monkeypatch):
    monkeypatch.setattr(report, "SEEDS", 1)
    monkeypatch.setattr(search, "GAMES", 3)
    monkeypatch.setattr(search, "DEPLOYMENT_SAMPLES", 3)
    monkeypatch.setattr(mutants, "REPLAYED", 10)
    monkeypatch.setattr(mutants, "FOLLOW_UP_GAMES", 1)


@pytest.mark.parametrize("effort", [0.2, 0, "high"])
def test_an_invalid_effort_is_named(effort):
    with pytest.raises(InvalidInput, match="effort"):
        written("pass", "True").audit(effort=effort)


def test_unneeded_rules_stand_below_the_verdict():
    audit = written("assert n > 5\nself.a = n", "self.b == 0").audit(progress=False)
    verdict, below, *_ = str(audit).splitlines()
    assert verdict.startswith("FAIL (incomplete, no bug found)")
    assert audit.verdict == "FAIL"
    assert verdict.endswith("no invariant is broken")
    assert f"line {audit.unnoticed[0].rule.line}" in below


@pytest.mark.parametrize(
    ("check", "action", "invariant", "phrase"),
    [
        (report.audit, "pass", "self.a == 1", "before any call"),
        (report.audit, "self.a = 1\nself.a -= 1", "True", "rejects valid calls"),
        (report.audit, "assert self.a", "True", "was rejected"),
        (report.audit, "pass", "1 // self.a", "promise raises"),
        (report.audit, "tx.pay_in(SATS, 1)", "not step.action", "1 sat"),
        (grail.verify, "self.a += 2", "self.a != 501", "with the values below"),
        (grail.verify, "self.a = n", "self.a > -0.5", "does not support"),
    ],
)
def test_json_and_the_displays_have_one_wording(check, action, invariant, phrase):
    result = check(written(action, invariant), progress=False)
    assert phrase in json.dumps(result.as_dict())
    assert phrase in " ".join(str(result).split())
    assert phrase in result._repr_html_()


def test_a_pickled_report_is_displayed_alike():
    audit = written("pass", "self.a == 1").audit(progress=False)
    assert str(pickle.loads(pickle.dumps(audit))) == str(audit)


def pickle_with_old_names(result, **old_names):
    """Return a copy of a result whose pickle has these names for its fields."""
    old = copy.copy(result)
    for name, old_name in old_names.items():
        vars(old)[old_name] = vars(old).pop(name)
    return pickle.loads(pickle.dumps(old))


def test_an_audit_that_was_pickled_with_a_story_has_a_counterexample():
    audit = written("assert n < 9\nself.a = n", "self.a < 9").audit(progress=False)
    broken = written("self.a = n", "self.a < 9").audit(progress=False)
    for result in (broken, broken.all_broken[0], audit.findings[0]):
        assert result.counterexample
        loaded = pickle_with_old_names(result, counterexample="story")
        assert loaded.counterexample == result.counterexample
        assert vars(loaded).keys() == vars(result).keys()


def test_verdicts_that_were_pickled_with_promises_and_stories_load():
    verdicts = grail.verify(written("self.a = n", "self.a < 9"), progress=False)
    verdict = verdicts.invariants["promise"]
    assert verdict.counterexample
    assert pickle_with_old_names(verdicts, invariants="promises") == verdicts
    assert pickle_with_old_names(verdict, counterexample="story") == verdict


def test_json_calls_each_counterexample_story():
    loss = make_alarm("strangers_gain_nothing")
    audit = report.Audit("App", 1, "broken", ("a call",), (), (), losses=(loss,)).as_dict()
    assert audit["story"] == ["a call"]
    assert audit["losses"][0]["story"] == list(loss.counterexample)
    assert "counterexample" not in json.dumps(audit)


def test_an_action_that_was_never_reached_has_a_remedy():
    audit = written("assert self.a", "True").audit(progress=False, quick=True)
    assert str(audit).startswith("FAIL (incomplete, no bug found)")
    assert "deploy=" in str(audit)


def make_alarm(name, **fields):
    steps = f"calls of {name}", f"gain of {name}"
    return report.Alarm(name, name, steps, hints=("hint",), actions=("sell",), **fields)


@pytest.mark.parametrize("name", ["trades_are_paid_for", "owners_keep_the_pool"])
def test_the_headline_and_each_cause_describe_calls_that_are_shown(name):
    loss = make_alarm("strangers_gain_nothing", cause="cause of the loss")
    broken = make_alarm(name)
    audit = report.Audit(
        "App", 1, name, broken.counterexample, (), (), all_broken=(broken,), losses=(loss,)
    )
    headline, body = str(audit).split("\n", 1)
    assert f"calls of {headline.split()[-1]}" in body
    assert broken.counterexample[0] in body
    assert (loss.cause in body) == (loss.counterexample[0] in body)


def test_theft_has_the_program_of_a_later_invariant(monkeypatch):
    alarms = iter(
        [make_alarm("promise"), make_alarm("no_price_is_manipulated", theft="rob()"), None]
    )
    monkeypatch.setattr(report, "_find_broken_invariant", lambda *_: next(alarms))
    audit = written("pass", "True").audit(progress=False)
    assert audit.theft == audit.as_dict()["also_broken"][0]["theft"] == "rob()"
    assert audit.as_dict()["theft"] is None


@pytest.mark.parametrize("check", [report.audit, grail.verify])
@pytest.mark.parametrize("invariant", ["self.a == 0", "self.a == 1"])
def test_a_typo_leads_the_report(check, invariant):
    result = check(written("self.a = self.typo", invariant), progress=False)
    assert "typo" in str(result).splitlines()[0]
    assert "does not support" not in str(result)


def test_a_lock_is_not_displayed_until_the_class_compiles():
    lock = make_alarm("funds_can_leave")
    audit = report.Audit("App", 1, "", (), ("typo",), (), locks=(lock,), _compile_errors=("typo",))
    assert lock.name not in str(audit)


def interrupt(*_):
    raise KeyboardInterrupt


@pytest.mark.parametrize("progress", [True, False])
def test_a_broken_invariant_is_shown_before_the_search_for_others(monkeypatch, capsys, progress):
    monkeypatch.setattr(report, "is_interactive", lambda: False)
    monkeypatch.setattr(search.Search, "skip_invariant", interrupt)
    with pytest.raises(KeyboardInterrupt):
        written("self.a = n", "self.a == 0").audit(progress=progress)
    assert ("promise is broken" in "".join(capsys.readouterr())) == progress


@pytest.mark.parametrize("progress", [True, False])
def test_the_verdict_is_shown_before_any_rule_is_tested(monkeypatch, capsys, progress):
    monkeypatch.setattr(report, "is_interactive", lambda: False)
    monkeypatch.setattr(mutants.MutantSearch, "search_without_rule", interrupt)
    with pytest.raises(KeyboardInterrupt):
        written("self.a = n", "self.b == 0").audit(progress=progress)
    assert ("no invariant is broken" in "".join(capsys.readouterr())) == progress


@pytest.mark.parametrize("other", ["", "def worth(self, n: U64):\n    return n"])
def test_the_alarm_about_shares_names_worth(other):
    audit = written(WRAP, "True", FEES + other).audit(progress=False)
    assert audit.promise == "shares_keep_their_worth"
    [hint, *_] = json.loads(json.dumps(audit.as_dict()))["hints"]
    assert "worth()" in hint
    assert "worth()" in str(audit)


def test_worth_ends_the_alarm():
    worth = "def worth(self):\n    return self.holds(self.usd) - self.a"
    assert not written(WRAP, "True", FEES + worth).audit(progress=False).broken


def test_an_error_in_worth_is_reported():
    worth = "def worth(self):\n    return self.holds(self.usd) // self.a"
    assert written(WRAP, "True", FEES + worth).audit(progress=False).raised


def test_each_built_in_invariant_says_how_to_replace_it():
    app = written("pass", "True")
    for invariant in BUILT_IN_INVARIANTS:
        assert invariant.__name__ in list_intent_hints(app, invariant.__name__)[-1]
    assert list_intent_hints(app, "promise") == ()


@pytest.mark.parametrize(
    "helper",
    [
        "if n <= 80:\n        return n\n    return self._rate(80) + n",
        "if n <= 80:\n        low = n\n    return low if n <= 80 else 80",
    ],
    ids=["recursion", "an unbound variable"],
)
def test_code_that_raises_without_a_rule_needs_that_rule(helper):
    app = written("self.a = self._rate(n % 100)", "True", f"def _rate(self, n):\n    {helper}")
    finding = app.audit(progress=False).findings[0]
    assert (finding.rule.text, finding.noticed) == ("if n <= 80", True)


class Capped(grail.PooledApp):
    ceiling: grail.U64 = 5

    @grail.action
    def check(self, tx):
        pass

    @grail.invariant
    @skip_if_overridden("ceiling", "start")
    def stays_low(self, _step):
        return self.ceiling <= 5


class Raised(Capped):
    ceiling: grail.U64 = 9


class RaisedWithInvariant(Raised):
    @grail.invariant
    def stays_positive(self, _step):
        return self.ceiling > 0


@pytest.mark.parametrize("check", [report.audit, grail.verify])
@pytest.mark.parametrize("app", [Raised, RaisedWithInvariant])
def test_a_skipped_invariant_is_named_without_a_warning(check, app):
    result = check(app, progress=False)
    [note] = result.as_dict()["skipped"]
    assert {"stays_low", "ceiling", "start"} & set(note.split()) == {"stays_low", "ceiling"}
    assert note in " ".join(str(result).split())
    assert "stays_low" in result._repr_html_()
    assert not result.warnings
