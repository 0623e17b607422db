"""The Python and the commands of every page run, and the names that it uses exist.

A new page needs no entry here: its Python runs from top to bottom in an empty folder.
"""

from __future__ import annotations

import inspect
import pkgutil
import re
import shlex
from pathlib import Path

import pytest
import typer
from page_outputs import has_outputs, run_page

import grail
from grail.cli import build

pytestmark = pytest.mark.docs

ROOT = Path(__file__).resolve().parents[1]
PAGES = {
    path.relative_to(ROOT).as_posix(): path.read_text()
    for pattern in ("*.md", "docs/**/*.md", "examples/**/*.md")
    for path in sorted(ROOT.glob(pattern))
    if path.name != "CHANGELOG.md"  # it lists the removed names
}
PYTHON = re.compile(r"```python\n(.*?)```", re.DOTALL)

ELSEWHERE = {
    "README.md": "test_readme.py",
    "docs/index.md": "test_readme.py",
    "docs/reference/json-api.md": "grail/page/test_api.py",
    "docs/how-to/write-an-app.md": "test_readme.py",
    "docs/internals/attestation.md": "e2e/processes/test_measured.py",
    "docs/how-to/call-an-app.md": "grail/client/test_app_calls.py",
    "docs/explanation/from-solidity.md": "examples/apps/test_pages.py",
    "docs/how-to/passkey-recovery.md": "test_readme.py",
    "docs/how-to/maps-and-events.md": "grail/client/maps/test_pages.py",
    "docs/tutorials/quickstart.md": "test_readme.py",
    "docs/explanation/app-vulnerabilities.md": "test_readme.py",
    "docs/how-to/testing.md": "grail/commands/test_init.py",
    "docs/how-to/multi-app-transactions.md": "grail/client/together/test_page.py",
    "docs/how-to/circom-and-snarkjs.md": "grail/commands/test_zk.py",
}
"""The pages whose Python another test file runs, or finds in an app that tests run."""

SLOW = {"docs/how-to/audit.md"}


@pytest.mark.parametrize(
    "page",
    [
        pytest.param(page, marks=[pytest.mark.nightly] if page in SLOW else [])
        for page, text in PAGES.items()
        if PYTHON.search(text) and page not in ELSEWHERE
    ],
)
def test_python_of_a_page_runs(page):
    """Tests that the page defines are called. An indented snippet must be a part of a file."""
    with run_page(page) as run:
        run.check_outputs()
        for part in (each for each in PYTHON.findall(run.text) if each.startswith(" ")):
            assert any(part in path.read_text() for path in Path().rglob("*.py")), part
        for test in [value for name, value in run.names.items() if name.startswith("test_")]:
            takes_net = "net" in inspect.signature(test).parameters
            test(*[grail.simulate()] if takes_net else [])


@pytest.mark.parametrize(("page", "tests"), ELSEWHERE.items())
def test_a_page_that_runs_elsewhere_is_read_there(page, tests):
    assert PYTHON.search(PAGES[page])
    source = (ROOT / "tests" / tests).read_text()
    assert f'{Path(page).name}"' in source
    assert "check_outputs()" in source or not has_outputs(PAGES[page])


def test_no_python_hides_behind_another_label():
    for page, text in PAGES.items():
        labels = set(re.findall(r"^ *```(\S+)", text, re.MULTILINE))
        assert labels <= {"python", "text", "console", "solidity"}, page


def test_commands_of_the_pages_exist_with_their_options():
    lines = {
        (page, line)
        for page, text in PAGES.items()
        if page not in {"docs/reference/cli.md", "docs/internals/threats.md"}  # placeholders
        for pattern in (r"^(?:    |\$ )grail ((?:\S+ )*\S+)", r"`grail ([^`]+)`")
        for line in re.findall(pattern, text, re.MULTILINE)
    }
    assert len(lines) > 100
    root = typer.main.get_command(build())
    for page, line in sorted(lines):
        command, words = root, shlex.split(line, comments=True)
        while hasattr(command, "list_commands") and words and not words[0].startswith("-"):
            command = command.get_command(typer.Context(command), words.pop(0))
            assert command, f"{page}: grail {line}"
        known = {name for each in command.params for name in (*each.opts, *each.secondary_opts)}
        options = {word.partition("=")[0] for word in words if word.startswith("--")}
        assert options <= known | {"--help"}, f"{page}: grail {line}"


def test_modules_and_files_that_pages_name_exist():
    missing = []
    for page, text in PAGES.items():
        for name in set(re.findall(r"`(grail(?:_[a-z]+)?(?:\.\w+)+)[`(]", text)):
            try:
                pkgutil.resolve_name(name)
            except (ImportError, AttributeError):
                missing.append((page, name))
        folders = "sdk|enclave|devnet|tests|benchmarks|examples|docs|notebooks"
        paths = set(re.findall(rf"[` ]((?:{folders})/[\w./-]*\w)", text))
        missing += [(page, path) for path in paths if not (ROOT / path).exists()]
    assert missing == []
