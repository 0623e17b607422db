"""What the README and the quickstart show runs."""

from __future__ import annotations

import re
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest
import readme_picture
from page_outputs import run_page

import grail
from grail.errors import Unsatisfied

ROOT = Path(__file__).resolve().parents[1]
README = (ROOT / "README.md").read_text()
PYTHON = re.compile(r"```python\n(.*?)```", re.DOTALL)
SHOWN = README + "".join(
    (ROOT / page).read_text()
    for page in ("docs/tutorials/quickstart.md", "docs/how-to/write-an-app.md")
)


def run(page: str) -> dict[str, Any]:
    """What all Python of a page leaves, run from top to bottom."""
    code = "\n".join(PYTHON.findall((ROOT / page).read_text()))
    names: dict[str, Any] = {}
    exec(compile(code, page, "exec", dont_inherit=True), names)
    return names


@pytest.mark.docs
def test_python_of_the_readme_runs(capsys: pytest.CaptureFixture[str]) -> None:
    names = readme_picture.run()
    with names["net"]:
        drawn = readme_picture.description(names["receipt"]._repr_html_())
    assert "signed by     alice and 12 of 16 operators" in capsys.readouterr().out
    assert drawn in readme_picture.PICTURE.read_bytes(), "run tests/scripts/notebook_screenshots.py"


def test_the_first_page_of_the_site_has_the_example_of_the_readme():
    assert PYTHON.findall((ROOT / "docs/index.md").read_text()) == PYTHON.findall(README)[:1]


@pytest.mark.docs
def test_python_of_the_quickstart_runs() -> None:
    with run_page("docs/tutorials/quickstart.md") as page:
        page.check_outputs()


@pytest.mark.docs
def test_python_of_the_page_about_lost_wallets_runs(capsys: pytest.CaptureFixture[str]) -> None:
    run("docs/how-to/passkey-recovery.md")["net"].close()
    shown = capsys.readouterr().out
    assert "wallet alice: stored by 4 operators" in shown
    assert "b'secret'" in shown


@pytest.mark.docs
def test_tests_of_the_readme_pass(tmp_path: Path) -> None:
    """As a reader runs them: in a folder of his own, by pytest as it comes."""
    snippets = PYTHON.findall(README)
    shown = "\n".join(each for each in snippets if "def test_" in each)
    (tmp_path / "test_shown.py").write_text(shown)
    command = [sys.executable, "-m", "pytest", "-q", "test_shown.py"]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr


@pytest.mark.docs
def test_python_of_the_page_about_apps_runs() -> None:
    """It also tries the rules that the page does not call, and replays with real proofs."""
    with run_page("docs/how-to/write-an-app.md") as page:
        page.check_outputs()
        sim, alice, bob, lockers, stall = (
            page.names[name] for name in ("net", "alice", "bob", "lockers", "stall")
        )
        price = stall.state.price
        assert stall.cost(5) == 5 * price + 15 == stall.cost(4) + price + 5
        assert alice.use(stall.collect).gets == {"EUR": 4_905}
        assert alice.use(sim.app("LOCK").lock(100, blocks=5)).gets == {"USD": -100}
        sim.mine(10)
        with pytest.raises(Unsatisfied, match="somebody else's locker"):
            bob.use(lockers.unlock(lockers.positions[0]))
        with grail.local() as net:
            sim.replay(net, first=7)  # without the cheque, whose circuit is slow to build
            assert net.app("TOSS").history()[-1].action == "show"


def test_lines_of_the_page_about_safe_apps_stand_in_the_apps() -> None:
    apps = [
        "sdk/grail/apps/lending/bank.py",
        "sdk/grail/starter/fund.py",
        "docs/how-to/write-an-app.md",
    ]
    apps += ["tests/grail/apps/lending/test_losses.py", "tests/support/sample_apps/priced_apps.py"]
    apps += [
        "examples/apps/average_price_lender.py",
        "examples/apps/council.py",
        "tests/grail/auditing/test_collecting.py",
        "tests/grail/auditing/test_other_apps.py",
    ]
    there = " ".join(" ".join((ROOT / path).read_text() for path in apps).split())
    with (
        pytest.warns(UserWarning, match="this trade is large"),
        run_page("docs/explanation/app-vulnerabilities.md") as attack,
    ):
        attack.check_outputs()
    page = attack.text
    for snippet in (each for each in PYTHON.findall(page) if each.startswith(" ")):
        for line in snippet.splitlines():
            known = " ".join(line.split())
            assert known in there, line
    for name in re.findall(r"Invariant: `(\w+)`", page):
        assert f"def {name}(" in there


@pytest.mark.docs
@pytest.mark.parametrize("target", list(re.findall(r"^    make (\S+)", SHOWN, re.MULTILINE)))
def test_targets_of_the_readme_exist(target: str) -> None:
    subprocess.run(["make", "-n", target], cwd=ROOT, check=True, capture_output=True)


@pytest.mark.docs
@pytest.mark.parametrize(
    "page", sorted(p.relative_to(ROOT) for p in [ROOT / "README.md", *ROOT.glob("docs/**/*.md")])
)
def test_links_lead_somewhere(page: Path) -> None:
    text = (ROOT / page).read_text()
    for link in re.findall(r"\]\(([^)#\s]+)(?:#[^)]*)?\)", text):
        if "://" not in link:
            assert ((ROOT / page).parent / link).exists(), f"{page}: {link}"
