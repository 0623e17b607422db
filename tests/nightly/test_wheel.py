"""The packages in an empty environment, and the notebooks that they bring run there."""

from __future__ import annotations

import os
import subprocess
import sys
import tempfile
import venv
from collections.abc import Iterator
from pathlib import Path

import pytest

pytestmark = [pytest.mark.nightly, pytest.mark.long]

ROOT = Path(__file__).resolve().parents[2]
NOTEBOOKS = """
import sys
from pathlib import Path

import jupytext
from nbclient import NotebookClient

pages = sorted(path for path in Path(sys.argv[1]).iterdir() if path.suffix in {".py", ".ipynb"})
assert pages
for page in pages:
    NotebookClient(jupytext.read(page), timeout=900, kernel_name="python3").execute()
"""


@pytest.fixture
def state() -> Iterator[Path]:
    """A state folder whose path is short enough for a devnet's sockets, unlike `tmp_path`."""
    with tempfile.TemporaryDirectory() as folder:
        yield Path(folder)


def test_the_notebooks_run_where_the_wheel_alone_is_installed(tmp_path: Path, state: Path) -> None:
    """One that was built from the source distribution, not from the checkout."""
    build = [ROOT / ".tools/bin/uv", "build", "--quiet", "--no-build-isolation"]
    subprocess.run([*build, "--python", sys.executable, "--out-dir", tmp_path, ROOT], check=True)
    (wheel,) = tmp_path.glob("*.whl")
    assert "-cp313-abi3-" in wheel.name, "one wheel for Python 3.13 and all later ones"
    home = tmp_path / "empty"
    venv.create(home, with_pip=True)
    python = home / "bin" / "python"
    environment = {
        **os.environ,
        "PYTHONPATH": "",
        "PATH": f"{home / 'bin'}:{os.environ['PATH']}",
        "XDG_STATE_HOME": str(state),
    }

    def run(*arguments: str) -> str:
        command = [str(python), *arguments]
        return subprocess.run(
            command, cwd=tmp_path, env=environment, check=True, stdout=subprocess.PIPE, text=True
        ).stdout

    run("-m", "pip", "install", "--quiet", f"{wheel}[notebook]", "nbclient")
    assert str(home) in run("-c", "import grail; print(grail.__file__)")
    run("-c", "from grail.cli import main; main()", "notebooks", "lessons")
    run("-c", NOTEBOOKS, "lessons")


def test_another_interpreter_path_does_not_compile_the_crate_again(tmp_path: Path) -> None:
    """uv runs `python` for `make demo`, and the README's pip runs `python3`."""
    for name in ("python", "python3"):
        build = [Path(sys.executable).with_name(name), "setup.py", "build_ext", "-b", tmp_path]
        result = subprocess.run(build, cwd=ROOT, check=True, capture_output=True, text=True)
    assert "Finished" in result.stderr
    assert "Compiling" not in result.stderr
