"""Fits the files of `grail init .` into a folder that has its own, and changes none of those."""

from __future__ import annotations

import os
import re
from collections.abc import Mapping
from contextlib import ExitStack, suppress
from pathlib import Path

from grail.errors import InvalidInput

WORKFLOW = ".github/workflows/test.yml"
REQUIREMENTS = "requirements.txt"
EXTRA_REQUIREMENTS = "requirements-grail.txt"

_PYTEST_FILES = ("pytest.toml", ".pytest.toml", "pytest.ini", ".pytest.ini")
_SHARED_CONFIG_FILES = ("pyproject.toml", "tox.ini", "setup.cfg")
_PYTEST_SECTION = re.compile(rb"^\s*\[\s*(tool[.:])?pytest[\s.\]]", re.MULTILINE)


def list_app_conflicts(folder: Path, name: str) -> list[str]:
    """Return the folder's files that an app with this name would replace."""
    paths = (f"{name}.py", f"test_{name}.py", f"{name}.ipynb", _get_second_workflow(name))
    return [path for path in paths if os.path.lexists(folder / path)]


def has_module(folder: Path, name: str) -> bool:
    """Return whether the folder has a package that would clash with a module `name` at its top."""
    paths = (f"{name}/__init__.py", f"src/{name}", f"src/{name}.py")
    return any((folder / path).exists() for path in paths)


def _get_second_workflow(name: str) -> str:
    return f".github/workflows/test-{name}.yml"


def adapt_to_folder(
    folder: Path, name: str, project: Mapping[str, str]
) -> tuple[dict[str, str], list[str]]:
    """Return the files to add to the folder, and a note for each of its own that matters."""
    files = dict(project)
    notes = []

    def replace_in_commands(old: str, new: str) -> None:
        for path in files.keys() & {WORKFLOW, "AGENTS.md", "README.md", REQUIREMENTS}:
            files[path] = files[path].replace(old, new)

    if any(folder.glob("*.py")) or any(folder.glob("[!.]*/**/*.py")):
        # The project's other code may have no types.
        replace_in_commands("mypy --strict .", f"mypy --strict {name}.py test_{name}.py")
    if config := _find_pytest_config(folder):
        del files["pytest.ini"]  # pytest reads one file only, so ours would disable theirs
        replace_in_commands("run: pytest", "run: pytest .")  # `testpaths` lacks the new tests
        notes.append(
            f"kept {config}: for faster tests, add --grail-network=quick to its addopts. "
            f"If it sets testpaths, add test_{name}.py"
        )
    if os.path.lexists(folder / REQUIREMENTS):
        replace_in_commands(REQUIREMENTS, EXTRA_REQUIREMENTS)
        files[EXTRA_REQUIREMENTS] = files.pop(REQUIREMENTS) + f"-r {REQUIREMENTS}\n"
        notes.append(f"kept {REQUIREMENTS}: CI installs {EXTRA_REQUIREMENTS}, which includes it")
    if os.path.lexists(folder / WORKFLOW):
        workflow = _get_second_workflow(name)
        replace_in_commands(WORKFLOW, workflow)
        files[workflow] = files.pop(WORKFLOW)
        notes.append(f"kept {WORKFLOW}: the app's workflow is {workflow}")
    if readmes := sorted(path.name for path in folder.iterdir() if path.stem.lower() == "readme"):
        del files["README.md"]  # GitHub would show it instead of a README.rst
        notes.append(f"kept {readmes[0]}")

    class_name = to_class_name(name)
    advice = {
        ".gitignore": f"it should list {', '.join(project['.gitignore'].split())}",
        "AGENTS.md": "add a note that `grail docs` prints Grail Pro's manual",
        "costs.json": f"to add the app, run: grail app costs {name}.py:{class_name} --save",
        EXTRA_REQUIREMENTS: "it must list Grail Pro",
    }
    for path, text in advice.items():
        if path in files and os.path.lexists(folder / path):
            del files[path]
            notes.append(f"kept {path}: {text}")
    return files, notes


def to_class_name(name: str) -> str:
    """Return the name of an app's class, such as `TipJar` for `tip_jar`."""
    return "".join(word.capitalize() for word in name.split("_"))


def _find_pytest_config(folder: Path) -> str | None:
    for name in _PYTEST_FILES:
        if os.path.lexists(folder / name):
            return name
    for name in _SHARED_CONFIG_FILES:
        with suppress(OSError):
            if _PYTEST_SECTION.search((folder / name).read_bytes()):
                return name
    return None


def add_files(folder: Path, files: Mapping[str, str]) -> list[str]:
    """Create all of these files, or none. Raises `InvalidInput`, also if one exists."""
    with ExitStack() as undo:
        for path, text in files.items():
            target = folder / path
            try:
                for parent in reversed(target.parents):
                    if not parent.exists():
                        parent.mkdir()
                        undo.callback(parent.rmdir)
                with target.open("x", encoding="utf-8") as file:
                    undo.callback(target.unlink)
                    file.write(text)
            except OSError as exc:
                raise InvalidInput(
                    f"cannot write {target}: {exc.strerror}",
                    hint="nothing was written; for a new folder, write: grail init NAME",
                ) from exc
        undo.pop_all()
    return list(files)


def explain_misplaced_workflow(folder: Path) -> str | None:
    """Return what to do if the folder is inside a git repository, but is not its root."""
    folder = folder.resolve()
    root = next((path for path in (folder, *folder.parents) if (path / ".git").exists()), folder)
    if root == folder:
        return None
    subfolder = folder.relative_to(root).as_posix()
    return (
        f"warning: GitHub runs only the workflows at the root of a repository, here {root}. "
        f"Move the new workflow from {subfolder}/.github/workflows to the root's "
        ".github/workflows, and append this line to it:\n"
        f'defaults: {{run: {{working-directory: "{subfolder}"}}}}'
    )
