"""The audit and `verify` end with a report for every app. `SEED=7 make nightly` repeats a run."""

import json
from pathlib import Path

import false_proofs
import pytest
from harness.scale import scale_count
from harness.seeds import read_seed
from released_ids import classes_at

import grail
from grail.apps.lending.bank import Bank
from grail.apps.lending.rules import Lending
from grail.auditing import extreme_samples, mutants, report, search
from grail.contract.pipeline.pooled_compiler import describe
from grail.errors import InvalidInput

pytestmark = pytest.mark.nightly

ROOT = Path(__file__).parents[3]
FOLDERS = ("examples/apps", "tests/examples/ports", "tests/support/first_drafts")
FILES = [
    path.relative_to(ROOT).as_posix()
    for folder in FOLDERS
    for path in sorted((ROOT / folder).glob("*.py"))
    if "PooledApp" in path.read_text()
]
SEED = read_seed()


@pytest.fixture
def short_search(monkeypatch):
    """Run every stage of an audit, with few calls in each."""
    monkeypatch.setattr(report, "SEEDS", 1)
    monkeypatch.setattr(extreme_samples, "EXTREME_SAMPLES", 100)
    for budget in ("GAMES", "CLIMBS", "REPEATS", "ROUND_TRIPS", "DEPLOYMENT_SAMPLES"):
        monkeypatch.setattr(search, budget, 8)
    for budget in ("REPLAYED", "FOLLOW_UP_GAMES", "VARIATIONS"):
        monkeypatch.setattr(mutants, budget, 3)


class Probe:
    """Makes `verify` read the actions of a class that has no invariant of its own."""

    @grail.invariant
    def serials_never_fall(self, step):
        return self.opened >= step.before.opened


def check_reports(app):
    """Return whether the app compiles. If so, both tools must report on it."""
    try:
        describe(app)
    except InvalidInput:
        return False
    audit = app.audit(seed=SEED, progress=False)
    verdicts = grail.verify(app, depth=1, progress=False)
    if not verdicts.invariants:
        verdicts = grail.verify(type(app.__name__, (Probe, app), {}), depth=1, progress=False)
    for result in (audit, verdicts):
        assert app.__name__ in str(result).splitlines()[0]
        assert app.__name__ in result._repr_html_()
        assert json.loads(json.dumps(result.as_dict()))["app"] == app.__name__
    return True


@pytest.mark.usefixtures("short_search")
@pytest.mark.filterwarnings("ignore::UserWarning")
@pytest.mark.parametrize("file", FILES)
def test_each_port_and_each_app_of_the_gallery_gets_reports(file):
    assert sum(map(check_reports, classes_at(ROOT, file, None).values()))


@pytest.mark.usefixtures("short_search")
@pytest.mark.filterwarnings("ignore::UserWarning")
def test_generated_classes_get_reports():
    count = scale_count(64, minimum=16)
    apps = (false_proofs.random_app(seed)[0] for seed in range(SEED, SEED + count))
    assert sum(map(check_reports, apps)) > count // 16  # the compiler rejects many random methods


@pytest.mark.parametrize("app", [Bank, Lending])
def test_the_shipped_banks_pass_the_default_audit(app):
    audit = app.audit(progress=False)
    assert audit.passed, audit
