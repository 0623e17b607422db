"""Type checkers report a user's mistakes with an app, and nothing else."""

from __future__ import annotations

import json
import re
import subprocess
import sys
from importlib.util import find_spec
from pathlib import Path

import pytest
from harness.skips import lacks

import grail
from grail.errors import InvalidInput

ROOT = Path(__file__).parents[3]
PROGRAM = ROOT / "tests/support/sample_apps/typed_program.py"
WRONG = {at for at, line in enumerate(PROGRAM.read_text().split("\n"), 1) if "type: ignore" in line}


def python(*arguments) -> str:
    command = [sys.executable, *map(str, arguments)]
    return subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False).stdout


@pytest.mark.nightly
def test_pyright_reports_each_mistake_and_nothing_else(tmp_path) -> None:
    if not find_spec("pyright"):
        lacks("tools", "pyright is missing: `make smoke` installs it")
    (tmp_path / "program.py").write_text(PROGRAM.read_text().replace("type: ignore", ""))
    paths = [str(ROOT / folder) for folder in ("sdk", "devnet", "enclave")]
    (tmp_path / "pyrightconfig.json").write_text(json.dumps({"extraPaths": paths}))
    said = python("-m", "pyright", "--outputjson", "--pythonpath", sys.executable, "-p", tmp_path)
    found = json.loads(said)["generalDiagnostics"]
    assert {each["range"]["start"]["line"] + 1 for each in found} == WRONG, said


@pytest.mark.docs
def test_the_manuals_typed_examples_pass_mypy(tmp_path) -> None:
    pages = ["README", "docs/tutorials/first-app", "docs/tutorials/quickstart"]
    pages += [f"docs/how-to/{name}" for name in ("call-an-app", "token-decimals", "write-an-app")]
    files = []
    for page in pages:
        blocks = re.findall(r"```python\n(.*?)```", (ROOT / f"{page}.md").read_text(), re.DOTALL)
        file = tmp_path / f"{Path(page).name.replace('-', '_')}.py"
        # The options are in the file, so that the cache of `make check` serves the SDK.
        file.write_text(
            "\n".join(
                [
                    "# mypy: allow-untyped-defs, allow-incomplete-defs, allow-untyped-calls",
                    "# mypy: allow-untyped-decorators",
                    *blocks,
                ]
            )
        )
        files.append(file)
    report = python("-m", "mypy", *files)
    assert report.startswith("Success"), report


def test_errors_are_there_after_importing_grail_alone() -> None:
    assert python("-c", "import grail; print(grail.errors.Unsatisfied.__name__)") == "Unsatisfied\n"


def test_compile_app_reports_the_circuits_of_a_class() -> None:
    class Counter(grail.PooledApp):
        count: grail.U64 = 0

        @grail.action
        def add(self, _tx, amount: grail.U64):
            self.count += amount

    assert re.search(r"^add: \d+ constraints", grail.compile_app(Counter).report(), re.MULTILINE)
    for wrong in (int, Counter()):
        with pytest.raises(InvalidInput, match="expected a class"):
            grail.compile_app(wrong)
    with pytest.raises(InvalidInput, match="setup_seed"):
        grail.compile_app(Counter, setup_seed=b"mine")
