"""`grail init` in a folder or a repository that has files of its own."""

from pathlib import Path

import pytest
import yaml
from drivers import shell


@pytest.fixture(autouse=True)
def repository(tmp_path, monkeypatch):
    (tmp_path / "Tip-Jar/.git").mkdir(parents=True)
    monkeypatch.chdir(tmp_path / "Tip-Jar")


def create_files(files):
    for path, text in files.items():
        Path(path).parent.mkdir(parents=True, exist_ok=True)
        Path(path).write_text(text)


def read_tree(folder=Path()):
    return {
        path.relative_to(folder).as_posix(): path.read_text("utf-8") if path.is_file() else None
        for path in folder.rglob("*")
    }


def test_an_empty_repository_gets_the_same_project_as_a_new_folder(tmp_path, monkeypatch):
    assert shell.told("init", ".")["notes"] == []
    files = read_tree()
    monkeypatch.chdir(tmp_path)
    shell.told("init", "tip_jar")
    assert files == read_tree(Path("tip_jar")) | {".git": None}


def test_existing_files_stay_and_the_workflow_uses_the_new_ones():
    paths = ["README.md", ".gitignore", "requirements.txt", "pytest.ini", "costs.json"]
    paths += [".github/workflows/test.yml", "AGENTS.md"]
    create_files(dict.fromkeys([*paths, "tools/untyped.py"], "# mine\n"))
    before = read_tree()
    result = shell.told("init", ".", "--app", "jar")
    after = read_tree()
    assert before.items() < after.items()
    assert after.keys() - before.keys() == set(result["files"])
    assert all(path in " ".join(result["notes"]) for path in paths)
    jobs = yaml.safe_load(after[".github/workflows/test-jar.yml"])["jobs"]
    commands = [step.get("run") for job in jobs.values() for step in job["steps"]]
    assert commands.count("pip install -r requirements-grail.txt") == len(jobs)
    assert "mypy --strict jar.py test_jar.py" in commands
    assert "pytest . --grail-network=devnet --grail-keep-failed" in commands
    assert "-r requirements.txt" in after["requirements-grail.txt"].splitlines()


@pytest.mark.parametrize(
    ("path", "text", "new_file", "is_written"),
    [
        ("pyproject.toml", "[tool.pytest.ini_options]", "pytest.ini", False),
        ("pyproject.toml", "[project]\ndependencies = ['pytest']", "pytest.ini", True),
        ("setup.cfg", "[tool:pytest]", "pytest.ini", False),
        ("tox.ini", "[tox]\n[pytest]", "pytest.ini", False),
        ("readme.rst", "", "README.md", False),
        ("src/tip_jar/__init__.py", "", "tip_jar.py", False),
        ("tip_jar/__init__.py", "", "tip_jar_app.py", True),
    ],
)
def test_no_new_file_hides_an_existing_one(path, text, new_file, is_written):
    create_files({path: text})
    shell.told("init", ".")
    assert Path(new_file).exists() == is_written


def test_a_second_run_changes_nothing_and_its_hint_adds_another_app():
    shell.told("init", ".")
    before = read_tree()
    result = shell.grail("init", ".")
    assert (result.returncode, read_tree()) == (2, before)
    shell.told(*result.stderr.rpartition("grail ")[2].split())
    assert before.items() < read_tree().items()


def test_a_failed_write_leaves_nothing_behind():
    create_files({".github": "not a folder"})
    before = read_tree()
    assert shell.grail("init", ".").returncode == 2
    assert read_tree() == before


def test_a_project_below_the_root_is_told_how_to_make_its_workflow_run():
    [note] = shell.told("init", "jar")["notes"]
    workflow = Path("jar/.github/workflows/test.yml").read_text() + note.splitlines()[-1]
    assert yaml.safe_load(workflow)["defaults"] == {"run": {"working-directory": "jar"}}
