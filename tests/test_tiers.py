"""CI runs each test once, unless it is marked for the night or for containers."""

import re
import subprocess
from itertools import product
from pathlib import Path
from types import SimpleNamespace

import pytest
import tiers
from _pytest.mark.expression import Expression

ROOT = Path(__file__).resolve().parents[1]


def runs_of_ci():
    """Return the marks and the files that each run of pytest in `.ci/run` selects."""
    targets = re.search(r"exec make (.*)", (ROOT / ".ci" / "run").read_text())[1].split()
    said = subprocess.check_output(["make", "--dry-run", *targets], cwd=ROOT, text=True)
    runs = re.findall(r'pytest .* -m "(.*?)"(.*)', said.replace("\\\n", ""))
    return [(Expression.compile(marks), files.split()) for marks, files in runs]


@pytest.mark.parametrize("has", [*product([False, True], repeat=3)])
def test_each_test_is_in_exactly_one_run(has):
    marks = {name for name, yes in zip(("slow", "docs", "ext"), has, strict=True) if yes}
    item = SimpleNamespace(
        path=Path(__file__).resolve(),
        name="test_new",
        iter_markers=lambda: [SimpleNamespace(name=name) for name in marks],
        add_marker=lambda mark: marks.add(mark.name),
    )
    tiers.pytest_itemcollected(item)
    runs = [files for wanted, files in runs_of_ci() if wanted.evaluate(lambda n, **_: n in marks)]
    [files] = runs
    needed = r"mark\.ext\b" if "ext" in marks else r"mark\.docs\b" if "docs" in marks else ""
    every = (path for path in tiers.TESTS.rglob("test_*.py") if "records" not in path.parts)
    marked = {str(path.relative_to(ROOT)) for path in every if re.search(needed, path.read_text())}
    assert not files or marked <= {*files}


def test_the_workflow_runs_what_ci_runs():
    targets = re.search(r"exec (make .*)", (ROOT / ".ci" / "run").read_text())[1]
    assert f"{targets}\n" in (ROOT / ".github" / "workflows" / "test.yml").read_text()


def test_the_list_of_slow_tests_names_only_what_exists():
    def exists(line):
        path, _, name = line.partition("::")
        found = tiers.TESTS / path
        return found.exists() and (not name or f"def {name}(" in found.read_text())

    assert [line for line in tiers.LISTED if not exists(line)] == []
