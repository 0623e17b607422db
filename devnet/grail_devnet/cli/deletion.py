"""Chooses the devnet that `grail devnet down` deletes if it gets no name."""

from __future__ import annotations

import sys

import typer

from grail.commands.terminal import print_note
from grail.errors import InvalidInput
from grail.storage.network_file import get_network_folder, list_devnet_files
from grail_devnet.network.state import StateFolder

DEFAULT = "default"


def is_at_terminal() -> bool:
    """Whether a person can see a question, and answer it."""
    return sys.stdin is not None and sys.stdin.isatty() and sys.stderr.isatty()


def choose_devnet_to_delete(*, can_ask: bool) -> str:
    """Return the only devnet in use, or else `default`. Raises `InvalidInput` if a name is needed.

    To `up` and `start`, a missing name means `default`. So if that devnet is stopped and another
    one runs, the user may mean either.
    """
    # A program that has just stopped its devnet means that one, and not another.
    in_use = [file.folder.name for file in list_devnet_files() if file.is_manager_alive]
    has_stopped_default = get_network_folder(DEFAULT).exists() and not _is_running(DEFAULT)
    others = [name for name in in_use if name != DEFAULT]
    if has_stopped_default and others and can_ask:
        return _ask_for_name([DEFAULT, *others])
    if DEFAULT in in_use or not others:
        return DEFAULT
    if len(others) > 1:
        raise InvalidInput(
            f"several devnets are running: {', '.join(others)}", hint=_format_naming_hint(others)
        )
    name = others[0]
    manager = StateFolder(get_network_folder(name)).find_manager()
    if has_stopped_default and manager is not None and not manager.daemon:
        raise InvalidInput(
            f"devnet {DEFAULT} is stopped, and a running program (process {manager.pid}) owns "
            f"devnet {name}. Nothing was deleted",
            hint=_format_naming_hint([DEFAULT, name]),
        )
    return name


def _is_running(name: str) -> bool:
    return StateFolder(get_network_folder(name)).find_manager() is not None


def _ask_for_name(names: list[str]) -> str:
    for name in names:
        print_note(f"devnet {name} is {'running' if _is_running(name) else 'stopped'}")
    question = "Which one do you want to delete, with its wallets? Type its name, or Enter for none"
    answer: str = typer.prompt(question, default="", show_default=False, err=True).strip()
    if answer not in names:
        raise InvalidInput(
            f"got {answer[:40]!r}, expected {' or '.join(names)}. Nothing was deleted",
            hint=_format_naming_hint(names),
        )
    return answer


def _format_naming_hint(names: list[str]) -> str:
    commands = " or ".join(f"`grail devnet down --name {name}`" for name in names)
    return f"specify one of them: {commands}"
