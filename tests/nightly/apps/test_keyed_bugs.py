"""Repeats the figure for apps with maps in docs/internals/audit.md."""

import inspect

import pytest
from planted import keyed_apps
from planted.keyed_bugs import BUGS
from sample_apps.proved_apps import module_of

pytestmark = pytest.mark.nightly


@pytest.mark.parametrize("name", sorted({bug.app for bug in BUGS.values()}))
def test_a_correct_app_raises_no_alarm(name):
    audit = getattr(keyed_apps, name).audit(quick=True, strict=True, progress=False)
    assert audit.passed, audit
    assert (audit.locks, audit.warnings) == ((), ())


@pytest.mark.parametrize("bug", BUGS.values(), ids=list(BUGS))
def test_a_planted_bug_breaks_an_invariant_of_its_app(bug):
    source = inspect.getsource(keyed_apps)
    assert source.count(bug.correct) == 1
    app = getattr(module_of(source.replace(bug.correct, bug.wrong)), bug.app)
    audit = app.audit(quick=True, progress=False)
    assert any(broken.name in vars(app) for broken in audit.all_broken), audit
    assert not audit.doubt
