"""Each benchmark loads as a script, where pytest's import path cannot help it."""

import subprocess
import sys
from pathlib import Path

import pytest

FOLDER = Path(__file__).resolve().parents[2] / "benchmarks"
SCRIPTS = sorted(path.stem for path in FOLDER.glob("*.py") if "__main__" in path.read_text())


@pytest.mark.nightly
@pytest.mark.parametrize("name", SCRIPTS)
def test_a_benchmark_finds_its_imports(name):
    subprocess.run([sys.executable, "-E", "-c", f"import {name}"], cwd=FOLDER, check=True)
