"""`grail init`: writes a new project with an app, its tests, a notebook and a CI file."""

from __future__ import annotations

import keyword
import re
from collections.abc import Mapping
from pathlib import Path
from typing import Annotated

import typer

from grail.commands import existing_project
from grail.commands.existing_project import EXTRA_REQUIREMENTS, REQUIREMENTS, WORKFLOW
from grail.commands.install_source import InstallSource, read_install_source
from grail.commands.shared_options import format_epilog
from grail.commands.terminal import LOCAL_EXITS, Json, print_json_or_text
from grail.errors import InvalidInput
from grail.storage.this_system import system

MAX_NAME_LENGTH = 40
"""Maximum number of characters in the name of an app, which is also used in file names."""

TEMPLATE_PATHS = {"test.yml": WORKFLOW, "gitignore": ".gitignore"}
"""Files of the template that get another path in the project."""

Target = Annotated[
    str,
    typer.Argument(
        metavar="NAME",
        help="The name of the app and its new folder: lowercase letters, digits and _. "
        "Pass . to use the current folder.",
    ),
]
AppName = Annotated[
    str | None,
    typer.Option("--app", metavar="NAME", help="The app's name, if it differs from the folder's."),
]


verbs = typer.Typer()


@verbs.command(epilog=format_epilog("init jar", LOCAL_EXITS))
def init(name: Target, *, app: AppName = None, as_json: Json = False) -> None:
    """Create a project: an app, its tests, a notebook, a CI file.

    The project runs as it is. When you change the app, the tests and the audit show what breaks.
    `grail init .` adds it to the current folder, such as a repository, and overwrites nothing.
    """
    folder = Path(name)
    is_in_place = bool(name) and folder == Path()
    if not is_in_place:
        check_project_name(name)
    if app is not None:
        check_project_name(app, f"grail init {name} --app")
    source = read_install_source()
    if is_in_place:
        app = _choose_app_name(folder, app)
        contents, notes = existing_project.adapt_to_folder(folder, app, _build_project(app, source))
        files = existing_project.add_files(folder, contents)
        next_step = f"pytest test_{app}.py"
    else:
        app = app or name
        files = write_project(folder, app, source)
        notes = []
        next_step = f"cd {name}, then pytest"
    if note := existing_project.explain_misplaced_workflow(folder):
        notes.append(note)
    warning = source.warning
    if warning and REQUIREMENTS not in files:
        warning = warning.replace(REQUIREMENTS, EXTRA_REQUIREMENTS)

    lines = [f"{app}: {', '.join(files)}", *notes]
    if source.requirement:
        lines.append(f"CI installs: {source.requirement}")
    if warning:
        lines.append(f"warning: {warning}")
    else:  # pip and uv record a URL without its credentials, so a private one looks public
        lines.append("if that URL needs a login, give CI its own access")
    lines.append(f"next: {next_step}")
    if not _is_importable("pytest"):
        lines.append(
            "pytest is not installed: pip install pytest. Grail Pro's extra `test` includes it"
        )
    result = {
        "folder": name,
        "app": app,
        "files": files,
        "requirement": source.requirement,
        "warning": warning,
        "notes": notes,
    }
    print_json_or_text(result, as_json=as_json, text="\n".join(lines))


def _choose_app_name(folder: Path, name: str | None) -> str:
    """Return `name`, or one from the folder's name. Raises `InvalidInput` if it is in use."""
    if name is None:
        name = _suggest_project_name(folder.resolve().name)
        if existing_project.has_module(folder, name):  # many repositories are named after theirs
            name = _add_app_suffix(name)
    conflicts = existing_project.list_app_conflicts(folder, name)
    if existing_project.has_module(folder, name):
        conflicts.append(f"a module {name}")
    if conflicts:
        raise InvalidInput(
            f"this folder already has {', '.join(conflicts)}; nothing was written",
            hint=f"choose another name for the new app: grail init . --app {_add_app_suffix(name)}",
        )
    return name


def check_project_name(name: str, command: str = "grail init") -> None:
    """Raise `InvalidInput` unless a new module can have this name. The hint suggests a name."""
    is_well_formed = re.fullmatch(r"[a-z][a-z0-9_]*", name) and len(name) <= MAX_NAME_LENGTH
    if not is_well_formed:
        message = (
            f"got {name!r:.60}, expected lowercase letters a to z, digits and _, "
            f"at most {MAX_NAME_LENGTH}"
        )
    elif keyword.iskeyword(name) or keyword.issoftkeyword(name):
        message = f"{name!r} is a Python keyword"
    elif _is_importable(name):
        message = f"Python has a module {name!r}, which the app's module would shadow"
    else:
        system.check_name(Path(name))
        return
    raise InvalidInput(message, hint=f"write: {command} {_suggest_project_name(name)}")


def _is_importable(name: str) -> bool:
    import importlib.util
    import sys

    return name in sys.stdlib_module_names or importlib.util.find_spec(name) is not None


def _suggest_project_name(name: str) -> str:
    import unicodedata

    ascii_name = unicodedata.normalize("NFKD", name).encode("ascii", "ignore").decode().lower()
    slug = (
        re.sub(r"[^a-z0-9]+", "_", ascii_name)
        .strip("_")
        .lstrip("0123456789_")[:MAX_NAME_LENGTH]
        .strip("_")
    )
    if not slug:
        return "my_app"
    is_free = not keyword.iskeyword(slug) and not keyword.issoftkeyword(slug)
    return slug if is_free and not _is_importable(slug) else _add_app_suffix(slug)


def _add_app_suffix(name: str) -> str:
    return f"{name[: MAX_NAME_LENGTH - 4]}_app"


def write_project(
    folder: Path, name: str, install_source: InstallSource | None = None
) -> list[str]:
    """Copy the template `grail/starter` to a folder, and rename its app. Returns the paths."""
    return write_files(folder, _build_project(name, install_source or read_install_source()))


def _build_project(name: str, install_source: InstallSource) -> dict[str, str]:
    """Return the contents of a new project's files by path."""
    from importlib.resources import files

    contents = {}
    for source in sorted(files("grail").joinpath("starter").iterdir(), key=lambda file: file.name):
        if source.is_file():
            path = TEMPLATE_PATHS.get(source.name, source.name)
            contents[_substitute_app_name(path, name)] = _substitute_app_name(
                source.read_text("utf-8"), name
            )
    contents[REQUIREMENTS] = install_source.format_requirements()
    return contents


def write_files(folder: Path, files: Mapping[str, str]) -> list[str]:
    """Write files into a new folder. `files` maps paths to contents. Returns the paths.

    The folder is written completely or not at all. Raises `InvalidInput` if it exists or cannot be
    written.
    """
    import shutil

    if folder.exists() or folder.is_symlink():
        message = f"there is a {folder} here already"
        raise InvalidInput(message, hint="choose another name, or move the folder")
    temp_folder = folder.with_name(f".{folder.name}.unfinished")
    try:
        for path, text in files.items():
            (temp_folder / path).parent.mkdir(parents=True, exist_ok=True)
            (temp_folder / path).write_text(text, "utf-8")
        system.retry_while_busy(lambda: temp_folder.rename(folder))
    except OSError as exc:
        shutil.rmtree(temp_folder, ignore_errors=True)
        raise InvalidInput(
            f"cannot write {folder}: {exc.strerror}", hint="change to a writable folder"
        ) from exc
    return list(files)


def _substitute_app_name(text: str, name: str) -> str:
    title = existing_project.to_class_name(name)
    for old, new in (("fund", name), ("Fund", title), ("FUND", name.upper())):
        text = re.sub(rf"(?<![A-Za-z]){old}(?![A-Za-z])", new, text)
    return text
