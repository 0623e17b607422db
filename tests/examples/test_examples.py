"""The examples run as a reader would run them, and the refusals in them are refused."""

from __future__ import annotations

import re
import subprocess
import sys
from pathlib import Path

import httpx
import pytest

EXAMPLES = Path(__file__).resolve().parents[2] / "examples"

pytestmark = pytest.mark.docs


def run(name: str, folder: Path, *arguments: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        [sys.executable, str(EXAMPLES / name), *arguments],
        capture_output=True,
        text=True,
        check=False,
        cwd=folder,
        timeout=600,
    )


@pytest.mark.parametrize(
    "options",
    [[], *(pytest.param([option], marks=pytest.mark.nightly) for option in ("--v3", "--market"))],
    ids=["v2", "v3", "market"],
)
def test_public_web_ui(tmp_path: Path, options: list[str]) -> None:
    command = [sys.executable, "-u", str(EXAMPLES / "public_web_ui.py"), *options]
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with subprocess.Popen(command, text=True, cwd=tmp_path, **pipes) as script:
        url = next(line.split()[-1] for line in script.stdout if line.startswith("address"))
        view = httpx.get(f"{url}apps/POOL", timeout=120).text
        assert "Use a play wallet" in view
        assert ("Full range" in view) == bool(options)
        script.communicate("\n", timeout=120)
    assert script.returncode == 0


def test_peg(tmp_path: Path) -> None:
    done = run("peg.py", tmp_path)
    assert done.returncode == 0, done.stderr
    assert "refused: the address shown is not yours" in done.stdout
    assert "too early: the deposit has 0 confirmations, expected 6" in done.stdout
    assert "peg-out" in done.stdout
    assert "recovery" in done.stdout


@pytest.mark.parametrize(
    "on_devnet", [False, pytest.param(True, marks=pytest.mark.nightly)], ids=["here", "devnet"]
)
def test_swap(on_devnet: bool, tmp_path: Path, request: pytest.FixtureRequest) -> None:
    network = [request.getfixturevalue("devnet").name] if on_devnet else []
    done = run("swap.py", tmp_path, *network)
    assert done.returncode == 0, done.stderr
    assert "refused: LimitMissed" in done.stdout
    assert re.search(r"Alice got \d+ and Bob \d+", done.stdout)


@pytest.mark.parametrize(
    "size", [("4", "3"), pytest.param((), marks=pytest.mark.nightly)], ids=["small", "whole"]
)
def test_demo(tmp_path: Path, size: tuple[str, ...]) -> None:
    done = run("demo.py", tmp_path, *size)
    assert done.returncode == 0, done.stdout + done.stderr
    assert done.stdout.count("refused by") == 2
    assert "difference 0 sat" in done.stdout


@pytest.mark.nightly  # the second notebook tells the same story in each run
def test_operators(tmp_path: Path) -> None:
    done = run("operators.py", tmp_path)
    assert done.returncode == 0, done.stdout + done.stderr
    assert "expelled: signed two conflicting rosters" in done.stdout
    assert (
        "operator-08 joined, operator-06 left; the group key and all addresses are unchanged"
        in done.stdout
    )
    assert "difference 0 sat" in done.stdout


def test_example_without_its_network_says_what_to_do(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    done = run("swap.py", tmp_path, "default")
    assert done.returncode == 4
    assert "hint: start it: grail devnet up --name default" in done.stderr
