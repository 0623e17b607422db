"""The teaching page's nbgrader commands grade the example assignment. `-s` shows the grades."""

import csv
import os
import re
import shlex
import shutil
import subprocess
import sys
from importlib.util import find_spec
from pathlib import Path

import nbformat
import pytest
from harness.skips import lacks

pytestmark = pytest.mark.nightly

ROOT = Path(__file__).resolve().parents[2]
NOTEBOOK = "piggy_bank/piggy_bank.ipynb"
STUB = "raise NotImplementedError()"
OWNER = "tx.require(self.owner == tx.sender, 'not yours')"
GOAL = "tx.require(self.goal <= self.holds(SATS), 'too early')"
PAY = "tx.pay_out(SATS, sats)"
ANSWERS = {"right": [OWNER, GOAL, PAY], "anybody_withdraws": [GOAL, PAY], "erased_tests": [STUB]}
ANSWERS["undeployable"] = [OWNER, GOAL, "if sats == 0: sats = self.holds(SATS) / 2", PAY]
ANSWERS["left_a_print"] = [OWNER, GOAL, "print(int('no number'))", PAY]


def test_hidden_tests_tell_a_right_answer_from_wrong_ones(tmp_path, monkeypatch):
    if not find_spec("nbgrader"):
        lacks("tools", "nbgrader is missing: `make smoke` installs it")
    monkeypatch.chdir(shutil.copytree(ROOT / "examples/assignment", tmp_path / "course"))
    monkeypatch.setenv("PATH", str(Path(sys.executable).parent), prepend=os.pathsep)
    page = (ROOT / "docs/how-to/teaching.md").read_text()
    lines = re.findall(r"^    (nbgrader .*)", page, re.MULTILINE)
    generate, autograde, export = (shlex.split(line, comments=True) for line in lines)

    subprocess.run(generate, check=True)
    handout = Path("release", NOTEBOOK).read_text()
    assert "mallory" not in handout
    assert "tx.require(" not in handout
    for student, answer in ANSWERS.items():
        notebook = nbformat.reads(handout, as_version=4)
        for cell in notebook.cells:
            cell.source = cell.source.replace(STUB, "\n        ".join(answer))
            if student == "erased_tests" and cell.metadata.nbgrader.grade:
                cell.source = ""
        submission = Path("submitted", student, NOTEBOOK)
        submission.parent.mkdir(parents=True)
        nbformat.write(notebook, submission)
    subprocess.run(autograde, check=True)
    subprocess.run(export, check=True)

    rows = csv.DictReader(Path("grades.csv").read_text().splitlines())
    grades = {row["student_id"]: float(row["score"]) for row in rows}
    print(grades)
    assert grades == {
        "right": 3,
        "left_a_print": 3,
        "anybody_withdraws": 2,
        "erased_tests": 0,
        "undeployable": 0,
    }
