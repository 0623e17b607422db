"""Reads the integers of a command line."""

from __future__ import annotations

from typing import Any, get_type_hints

import typer
from typer.core import TyperCommand


def parse_integer(text: str, context: Any = None, parameter: Any = None) -> int:
    """Raise `typer.BadParameter` unless `text` is an integer. `grail.cli` adds the hint."""
    try:
        return int(text)
    except ValueError:
        raise typer.BadParameter(f"{text[:80]!r} is not a valid int.", context, parameter) from None


class StrictIntegerCommand(TyperCommand):
    """A subcommand that rejects a decimal point in an integer.

    Typer reads `1.0` and `1.000` as 1. But `--fee 1.0` means 1 %, and not one basis point.
    """

    def parse_args(self, ctx: Any, args: list[str]) -> list[str]:
        """Check the integers as they were typed, and then let typer convert all arguments."""
        if not ctx.resilient_parsing:  # the shell completes unfinished command lines
            texts, _, _ = self.make_parser(ctx).parse_args(args=list(args))
            annotations = get_type_hints(self.callback)
            for parameter in self.params:
                text = texts.get(parameter.name or "")
                is_integer = annotations.get(parameter.name or "") in (int, int | None)
                if is_integer and isinstance(text, str):
                    parse_integer(text, ctx, parameter)
        return super().parse_args(ctx, args)


def require_strict_integers(app: typer.Typer) -> None:
    """Make each subcommand a `StrictIntegerCommand`, unless it has a class of its own."""
    for command in app.registered_commands:
        if command.cls in (None, TyperCommand):
            command.cls = StrictIntegerCommand
    for group in app.registered_groups:
        assert group.typer_instance is not None
        require_strict_integers(group.typer_instance)
