"""Lists the subcommands in `--help` by task, each with its whole summary."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from typer.core import TyperGroup

DEFAULT_HEADING = "Commands"
"""The heading of verbs that have no task. Only short lists of verbs may use it."""


def make_help_group_class(tasks: Mapping[str, str]) -> type[TyperGroup]:
    """Return a group class for typer. `tasks` maps headings to space-separated subcommands."""
    headings = {
        command: heading for heading, commands in tasks.items() for command in commands.split()
    }

    class SectionedGroup(TyperGroup):
        def list_commands(self, ctx: Any) -> list[str]:
            names = super().list_commands(ctx)
            ordered_names = [name for name in headings if name in names]
            return ordered_names + [name for name in names if name not in headings]

        def format_commands(self, ctx: Any, formatter: Any) -> None:
            commands = {name: self.commands[name] for name in self.list_commands(ctx)}
            width = max(map(len, commands), default=0)  # all sections have the same columns
            sections: dict[str, list[tuple[str, str]]] = {}
            for name, command in commands.items():
                if not command.hidden:
                    summary = " ".join((command.help or "").partition("\n\n")[0].split())
                    rows = sections.setdefault(headings.get(name, DEFAULT_HEADING), [])
                    rows.append((name.ljust(width), summary))
            for heading, rows in sections.items():
                with formatter.section(heading):
                    formatter.write_dl(rows)

    return SectionedGroup
