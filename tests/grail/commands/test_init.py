"""`grail init`: the project that it writes works as it is, and a bad name ends before any file."""

from __future__ import annotations

import json
import os
import re
import subprocess
import sys
import tomllib
from contextlib import nullcontext
from pathlib import Path

import pytest
import yaml
from command_line import all_verbs
from drivers import shell

import grail
from grail.commands.init import write_project
from grail.errors import InvalidInput

FILES = [
    ".github/workflows/test.yml",
    ".gitignore",
    "AGENTS.md",
    "README.md",
    "costs.json",
    "pytest.ini",
    "requirements.txt",
    "tip_jar.ipynb",
    "tip_jar.py",
    "test_tip_jar.py",
]


@pytest.fixture(autouse=True)
def here(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.chdir(tmp_path)
    return tmp_path


def written(folder: Path) -> list[str]:
    return sorted(str(p.relative_to(folder)) for p in folder.rglob("*") if p.is_file())


def test_a_project_has_its_own_name_throughout(here: Path) -> None:
    told = shell.told("init", "tip_jar")
    assert sorted(told["files"]) == written(here / "tip_jar") == sorted(FILES)
    text = "".join((here / "tip_jar" / name).read_text("utf-8") for name in FILES)
    assert "class TipJar(grail.PooledApp)" in text
    assert "fund" not in text.lower().replace("crowdfund", "").replace("refund", "")


def ci_steps(project: Path, job: str) -> dict[str, str]:
    """The commands of a job in the project's CI file by their names, without set-up and logs."""
    jobs = yaml.safe_load((project / ".github/workflows/test.yml").read_text())["jobs"]
    steps = [step for step in jobs[job]["steps"] if "run" in step and step["name"] != "install"]
    return {step["name"]: step["run"] for step in steps if "if" not in step}


def run_step(project: Path, command: str) -> subprocess.CompletedProcess[str]:
    path = f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}"
    # mypy does not follow the import hook of an editable install
    root = Path(grail.__file__).parents[2]
    packages = os.pathsep.join(str(root / each) for each in ("sdk", "devnet", "enclave"))
    return subprocess.run(
        ["bash", "-ec", command],
        cwd=project,
        env={**os.environ, "PATH": path, "PYTHONPATH": packages},
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        check=False,
    )


@pytest.fixture
def project(here: Path) -> Path:
    shell.told("init", "tip_jar")
    return here / "tip_jar"


def plant(project: Path, old: str, new: str) -> None:
    text = (project / "tip_jar.py").read_text()
    assert text.count(old) == 1
    (project / "tip_jar.py").write_text(text.replace(old, new))


@pytest.mark.devnet
@pytest.mark.parametrize(
    ("job", "names"),
    [
        ("test", {"tests and coverage", "costs", "audit", "proofs"}),
        pytest.param("test", {"types", "notebook"}, marks=pytest.mark.nightly),
        pytest.param("devnet", None, marks=pytest.mark.nightly),
    ],
)
def test_the_steps_of_its_ci_file_pass(project: Path, job: str, names: set[str] | None) -> None:
    steps = ci_steps(project, job)
    for name in sorted(names or steps):
        done = run_step(project, steps[name])
        assert done.returncode == 0, done.stdout
        assert "had no effect" not in done.stdout
        assert "skipped" not in done.stdout


@pytest.mark.devnet
def test_an_untested_rule_fails_its_ci(project: Path) -> None:
    pays = "        tx.pay_in(SATS, sats)\n"
    plant(project, pays, f'        tx.require(sats != 777, "unlucky")\n{pays}')
    done = run_step(project, ci_steps(project, "test")["tests and coverage"])
    assert done.returncode == 1
    assert re.findall(r"NEVER .*", done.stdout) == ["NEVER FAILED: unlucky"]
    assert re.search(r"=== \d+ passed in", done.stdout)
    assert re.search(r"^BRDA:50,\d+,1,0$", (project / "lcov.info").read_text(), re.MULTILINE)


def test_a_failing_test_with_a_cheat_fails_its_ci(project: Path) -> None:
    with (project / "test_tip_jar.py").open("a") as file:
        file.write(
            "def test_set(w):\n    w.net.set(w.app, goal=7)\n    assert not w.app.state.goal\n"
        )
    result = run_step(project, ci_steps(project, "test")["tests in a simulation"])
    assert result.returncode == 1
    assert "assert not 7" in result.stdout
    assert re.search(r"= 1 failed, \d+ passed in", result.stdout)


def test_a_rise_of_constraints_fails_its_ci(project: Path) -> None:
    plant(project, "self.raised += sats", "self.raised += sats * 3 // 3")
    done = run_step(project, ci_steps(project, "test")["costs"])
    assert done.returncode == 1
    assert re.findall(r"(\w+): (\w+) were", done.stdout) == [("contribute", "constraints")]


def test_the_page_about_tests_shows_its_ci_steps_and_its_costs(here: Path) -> None:
    write_project(here / "jar", "jar")
    guides = Path(__file__).resolve().parents[3] / "docs/how-to"
    page = (guides / "testing.md").read_text()
    steps = [*ci_steps(here / "jar", "test").values(), *ci_steps(here / "jar", "devnet").values()]
    section = page.partition("### Start from the generated workflow")[2].partition("\n### ")[0]
    assert re.findall(r"^\| `(.*?)`", section, re.MULTILINE) == steps
    for name, cost in json.loads((here / "jar/costs.json").read_text())["Jar"].items():
        assert re.search(
            rf"\n{name} +1 +{cost['constraints'][1]:,} +\.+ +{cost['vbytes'][1]}\n", page
        )


@pytest.mark.nightly
def test_the_page_about_tests_shows_its_coverage(here: Path) -> None:
    write_project(here / "jar", "jar")
    page = (Path(__file__).resolve().parents[3] / "docs/how-to/testing.md").read_text()
    check_console_block(here / "jar", page.partition("## Coverage")[2])


@pytest.mark.nightly
def test_the_page_about_tests_shows_a_passing_and_a_failing_run(here, monkeypatch):
    monkeypatch.setenv("COLUMNS", "80")
    page = (Path(__file__).resolve().parents[3] / "docs/how-to/testing.md").read_text()
    example = re.findall(r"```python\n(.*?)```", page, re.DOTALL)[0]
    (here / "test_shop.py").write_text(example)
    check_console_block(here, page)
    (here / "test_shop.py").write_text(example.replace("-= count", "-= 1"))
    check_console_block(here, page.partition("## When a test fails")[2])


def check_console_block(project, text):
    """Run the text's first console block. It must print each line shown, with shortened txids."""
    block = text.split("```console\n$ ")[1].split("```")[0]
    command, *shown = re.sub(r"txid \w+…", "txid", block).splitlines()
    printed = re.sub(r"txid \w+", "txid", run_step(project, command).stdout)
    assert {*shown} <= {*printed.splitlines()}, printed


def test_its_ci_installs_an_extra_that_has_the_tools_of_its_steps(project: Path) -> None:
    root = Path(__file__).resolve().parents[3]
    extras = tomllib.loads((root / "pyproject.toml").read_text())["project"][
        "optional-dependencies"
    ]
    names = re.findall(r"grail-pro\[([\w,]+)\]", (project / "requirements.txt").read_text())[
        0
    ].split(",")
    packages = {re.split(r"[<>=]", each)[0] for name in names for each in extras[name]}
    assert packages >= {"pytest", "mypy", "nbclient", "ipykernel", "z3-solver", "hypothesis"}


def test_each_ci_job_installs_the_requirements_without_settings(project: Path) -> None:
    workflow = (project / FILES[0]).read_text()
    assert not re.search(r"\b(vars|secrets)\.", workflow)  # a fork's pull request has neither
    for job in yaml.safe_load(workflow)["jobs"].values():
        assert {"name": "install", "run": "pip install -r requirements.txt"} in job["steps"]


@pytest.mark.docs
@pytest.mark.parametrize(
    "command",
    ["pytest test_example_*.py", pytest.param("mypy --strict .", marks=pytest.mark.nightly)],
)
def test_each_example_of_the_page_about_tests_passes_in_it(project: Path, command: str) -> None:
    page = (Path(__file__).resolve().parents[3] / "docs/how-to/testing.md").read_text()
    for number, example in enumerate(re.findall(r"```python\n(.*?)```", page, re.DOTALL)):
        (project / f"test_example_{number}.py").write_text(example)
    result = run_step(project, command)
    assert result.returncode == 0, result.stdout
    assert "skipped" not in result.stdout


def test_it_says_how_to_get_pytest_where_that_is_missing(monkeypatch: pytest.MonkeyPatch) -> None:
    assert "pip install" not in shell.grail("init", "one").stdout
    monkeypatch.setitem(sys.modules, "pytest", None)
    assert "pip install pytest" in shell.grail("init", "two").stdout


@pytest.mark.parametrize(
    ("name", "write"),
    [
        ("tip jar", "tip_jar"),
        ("TipJar", "tipjar"),
        ("class", "class_app"),
        ("match", "match_app"),
        ("token", "token_app"),  # tokenize would import the app
        ("9lives", "lives"),
        ("Sparschwein für alle", "sparschwein_fur_alle"),
        ("копилка", "my_app"),
        ("../up", "up"),
        ("a" * 41, "a" * 40),
        ("", "my_app"),
    ],
)
def test_a_name_that_is_no_good_hears_a_better_one(name: str, write: str, here: Path) -> None:
    done = shell.grail("init", name)
    assert done.returncode == 2
    assert done.stderr.endswith(f"hint: write: grail init {write}\n")
    assert written(here) == []


def test_nothing_is_overwritten(here: Path) -> None:
    (here / "tip_jar").mkdir()
    (here / "tip_jar" / "mine.txt").write_text("mine")
    done = shell.grail("init", "tip_jar")
    assert (done.returncode, "there is a tip_jar here already" in done.stderr) == (2, True)
    assert written(here) == ["tip_jar/mine.txt"]


def test_nothing_is_half_written(here: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    write = Path.write_text

    def full(path: Path, text: str, *given: str) -> int:
        if path.suffix == ".ipynb":
            raise OSError(28, "No space left on device")
        return write(path, text, *given)

    monkeypatch.setattr(Path, "write_text", full)
    with pytest.raises(InvalidInput, match="cannot write tip_jar: No space left on device"):
        write_project(Path("tip_jar"), "tip_jar")
    assert list(here.iterdir()) == []


def test_the_help_and_the_page_about_audits_show_this_app(here, monkeypatch):
    write_project(here / "jar", "jar")
    monkeypatch.chdir(here / "jar")
    monkeypatch.setattr(sys, "path", [*sys.path])
    monkeypatch.setitem(sys.modules, "jar", sys)  # the app gets another name, and hides nothing
    source = Path("jar.py").read_text().splitlines()
    page = (Path(__file__).resolve().parents[3] / "docs/how-to/audit.md").read_text()
    excerpt = page.partition("## Read the report")[2]
    rules = re.findall(r"^(\d+) +(tx\.\S.*?\))  ", excerpt, re.MULTILINE)
    assert rules
    for line, rule in rules:
        assert source[int(line) - 1].strip() == rule.replace("'", '"')
    with grail.local(1, 1, proofs=False, automine=True) as net:
        monkeypatch.setattr(grail, "connect", lambda _name: nullcontext(net))
        net.wallet("alice"), net.wallet("bob")
        for verb, more in (("deploy", ["--name", "JAR"]), ("use", []), ("show", [])):
            example = all_verbs()[f"grail app {verb}"].epilog.partition("\n")[0]
            shell.told(*example.split()[2:], *more)
