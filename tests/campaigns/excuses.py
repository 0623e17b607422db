"""Compares the failures of a release's tests with those that tests/released/differences.toml expects."""

import json
import tomllib
from dataclasses import dataclass
from pathlib import Path

DIFFERENCES = Path(__file__).resolve().parents[1] / "released/differences.toml"


@dataclass(frozen=True)
class Outcome:
    """How a test's set-up, call or teardown has ended: `passed`, `skipped` or `failed`."""

    test: str
    status: str
    error_type: str = ""
    statement: str = ""
    """The statement of the test's file that has failed."""
    message: str = ""


@dataclass(frozen=True)
class Excuse:
    """An expected failure. Each of its texts must occur in the statement or in the message."""

    test: str
    error_type: str
    texts: tuple[str, ...]

    def names_test_of(self, outcome):
        return self.test in {outcome.test, outcome.test.partition("[")[0]}

    def explains(self, outcome):
        failure = collapse_spaces(f"{outcome.statement} {outcome.message}")
        return (
            self.names_test_of(outcome)
            and self.error_type == outcome.error_type
            and all(collapse_spaces(text) in failure for text in self.texts)
        )


def collapse_spaces(text):
    return " ".join(text.split())


def read_excuses(release, file=DIFFERENCES):
    """Return a release's excuses. Raises `ValueError` if one does not name its failure."""
    excuses = []
    for difference in tomllib.loads(file.read_text(encoding="utf-8"))["difference"]:
        failures = difference.get(release, {})
        for test in failures:
            failure = failures[test] if isinstance(failures, dict) else None
            if not isinstance(failure, list) or len(failure) < 2 or not all(failure):
                raise ValueError(
                    f"{file.name}: got {failure!r} as the failure of {test}, "
                    'expected "TEST" = ["ERROR TYPE", "TEXT", ...]'
                )
            excuses.append(Excuse(test, failure[0], tuple(failure[1:])))
    return excuses


def format_excuse(outcome):
    """Return a line for differences.toml. Its author cuts out what varies between runs."""
    texts = [outcome.error_type, outcome.statement, outcome.message]
    failure = [collapse_spaces(text)[:200] for text in texts if text]
    return " = ".join(json.dumps(part, ensure_ascii=False) for part in (outcome.test, failure))


def find_surprises(excuses, outcomes):
    """Return the failures that no excuse explains, and the excuses that explain no failure."""
    surprises = []
    for outcome in outcomes:
        if outcome.status == "failed" and not any(each.explains(outcome) for each in excuses):
            is_listed = any(each.names_test_of(outcome) for each in excuses)
            verdict = "fails in another way than listed" if is_listed else "fails"
            surprises.append(f"{verdict}: {format_excuse(outcome)}")
    for excuse in excuses:
        statuses = {each.status for each in outcomes if excuse.names_test_of(each)}
        if statuses - {"skipped"} == {"passed"}:
            surprises.append(f"is listed, and does not fail: {excuse.test}")
    return sorted(surprises)
