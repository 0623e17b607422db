"""The page of the `grail` command, docs/reference/cli.md: what `--help` prints, verb by verb.

`python tests/scripts/command_line.py` (`make cli-page`) writes it; a test compares it with
what the command prints.
"""

from __future__ import annotations

import io
import os
import re
import sys
from contextlib import redirect_stdout
from functools import cache
from pathlib import Path
from typing import Any
from unittest.mock import patch

import typer

ROOT = Path(__file__).resolve().parents[2]
# Beside a script in this folder, `tests/grail` would stand for `grail`: the package first.
sys.path[:0] = [str(ROOT / folder) for folder in ("sdk", "enclave", "devnet")]

from grail.cli import build, main

PAGE = ROOT / "docs/reference/cli.md"
HEAD = """# Command-line reference

What `--help` prints for every subcommand, with the shared parts stated once; `make cli-page` writes this page.
Each subcommand takes `--json`, which prints JSON for programs. Results go to stdout; an error is one line on stderr,
with what to do on a second one. [The exit codes](exceptions.md#exit-codes) are 0 success, 1 failed, 2 invalid input,
3 refused and 4 unreachable, unless a section lists its own. Ctrl-C gives 130.

Completion for bash, zsh and fish: `grail --install-completion` sets it up for the shell that it runs in. Or write the
script yourself: `_GRAIL_COMPLETE=source_bash grail` (or `source_zsh`, `source_fish`) prints it.

Where a section lists one of these arguments or options without a description, it means:

| name | meaning |
|---|---|
"""
# A text is left out only where it matches exactly, so a command's own wording stays on the page.
SHARED_OPTIONS = {
    "-w, --wallet NAME": "The name of the wallet. [required]",
    "--network NAME": "The network, if there are several.",
    "--name, --network NAME": "Which devnet, if several run.",
    "--fee-rate RATE": "Sats per virtual byte; by default the node's estimate. [x>=1]",
    "--fee-limit SATS": (
        "The highest fee to pay; by default it depends on the amount or the size. [x>=1]"
    ),
    "--once KEY": (
        "An idempotency key (any string), for scripts and cron jobs. "
        "A second command with the same KEY pays nothing, and shows the first receipt."
    ),
    "--home FOLDER": (
        "The operator's folder. By default it is `operator` in the user's state folder. "
        "[env var: GRAIL_OPERATOR_HOME]"
    ),
    "APP": "The app's name on this machine, or identity/vk. [required]",
    "POOL": "The pool's name on this machine, or identity/vk. [required]",
    "TOKEN": "The token's name on this machine, or t/identity/vk. [required]",
    "NODE": "operator-01 to operator-16, bitcoind, or operator-01/enclave. [required]",
    "[VALUE|NAME=VALUE]...": (
        "The app's arguments: numbers, amounts such as '1.5 USD', strings, yes or no, names of "
        "tokens and wallets, serial numbers of coins (1,2), ids of orders (TXID:0,TXID:0), notes "
        "of wallets (alice:0), signed messages, or @FILE: JSON such as a signed price, and JSON or "
        "CSV for a map (@FILE:USD if it counts whole USD). Pass a string that contains an equals "
        "sign by name: note=a=b."
    ),
}
LINES_IN_HEAD = (
    "--json Print JSON for programs.",
    "--help Show this message and exit.",
    "Exit code: 0 success, 1 failed, 2 invalid input.",
    "Exit code: 0 success, 1 failed, 2 invalid input, 4 unreachable.",
    "Exit code: 0 success, 1 failed, 2 invalid input, 3 refused, 4 unreachable.",
)


@cache
def all_commands() -> dict[str, Any]:
    """Every group and verb by its full name, in the order of the help."""
    found: dict[str, Any] = {}

    def add(name: str, command: Any) -> None:
        found[name] = command
        for key in command.list_commands(None) if hasattr(command, "commands") else ():
            add(f"{name} {key}", command.commands[key])

    add("grail", typer.main.get_command(build()))
    return found


def all_verbs() -> dict[str, Any]:
    """Every verb by its full name."""
    return {name: it for name, it in all_commands().items() if not hasattr(it, "commands")}


def help_of(name: str) -> str:
    """What a group's or verb's `--help` prints: the command as it runs, in this process."""
    said, words = io.StringIO(), [*name.split(), "--help"]
    with (
        patch.dict(os.environ, COLUMNS="80"),
        patch.object(sys, "argv", words),
        redirect_stdout(said),
    ):
        main()
    return said.getvalue()


def all_helps() -> dict[str, str]:
    """What `--help` prints, by the full names of groups and verbs."""
    return {name: help_of(name) for name in all_commands()}


def replace_entry(text: str, entry: str, replacement: str) -> str:
    """Replace a whole entry of a help text, however it is aligned and wrapped."""
    words = r"\s+".join(map(re.escape, entry.split()))
    return re.sub(rf"^  {words}\n(?!   )", replacement, text, flags=re.MULTILINE)


def remove_shared_text(text: str) -> str:
    """A help text without the parts that the page's head explains."""
    for option, meaning in SHARED_OPTIONS.items():
        text = replace_entry(text, f"{option} {meaning}", f"  {option}\n")
    for line in LINES_IN_HEAD:
        text = replace_entry(text, line, "")
    return text.replace("Options:\n\n", "").rstrip()


def remove_summaries(group: str, text: str) -> str:
    """A group's help with only the names of its subcommands, whose sections repeat each summary."""
    if group == "grail":  # its list is the page's overview
        return text
    for name in getattr(all_commands()[group], "commands", ()):
        text = re.sub(rf"^  {name}  .*\n(?:   .*\n)*", f"  {name}\n", text, flags=re.MULTILINE)
    return text


def page(helps: dict[str, str]) -> str:
    """The whole page."""
    rows = [
        "| `{}` | {} |\n".format(option.replace("|", r"\|"), meaning)
        for option, meaning in SHARED_OPTIONS.items()
    ]
    sections = [
        f"\n## {name}\n\n```\n{remove_shared_text(remove_summaries(name, text))}\n```\n"
        for name, text in helps.items()
    ]
    return "".join([HEAD, *rows, *sections])


if __name__ == "__main__":
    PAGE.write_text(page(all_helps()))
