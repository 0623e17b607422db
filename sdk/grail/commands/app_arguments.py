"""Reads the arguments of an app's method from the shell, each by its declared type."""

from __future__ import annotations

import re
from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any

from typer.core import TyperCommand

from grail.commands.input_files import named, read_file
from grail.display.user_input import saved_json
from grail.errors import InvalidInput

if TYPE_CHECKING:
    from grail.contract.abi.types import AbiType
    from grail.contract.description import Method

MAX_FILE = 1_000_000
"""Maximum number of bytes in `@FILE`. A signed price has a few hundred."""


class WithNegatives(TyperCommand):
    """A verb whose parameter `given` takes words such as `-60`, which are no options."""

    def parse_args(self, ctx: Any, args: list[str]) -> list[str]:
        """Hide each minus sign from the parser behind a NUL, which no shell can pass."""
        options = (each for each in self.params if not getattr(each, "is_flag", True))
        with_value = {name for each in options for name in each.opts}
        hidden = [
            f"\0{word}" if re.match(r"-\.?\d", word) and before not in with_value else word
            for before, word in zip(["", *args], args, strict=False)
        ]
        rest = super().parse_args(ctx, hidden)
        for name, given in ctx.params.items():
            if isinstance(given, str):
                ctx.params[name] = given.removeprefix("\0")
            elif isinstance(given, tuple | list):
                ctx.params[name] = tuple(word.removeprefix("\0") for word in given)
        return rest


def read(
    method: Method, words: Sequence[str], kept: re.Pattern[str] | None = None
) -> tuple[list[object], dict[str, object]]:
    """Return the positional values, and the named ones (`NAME=VALUE`). Raises `InvalidInput`.

    A number that matches `kept` stays a text, for the caller to replace.
    """
    from grail.contract.abi.types import prefix_errors  # not needed for `--help`

    values: list[object] = []
    keywords: dict[str, object] = {}
    places = iter(method.parameters)
    for word in words:
        name, equals, text = word.partition("=")
        is_named = bool(equals) and name.isidentifier()
        if not is_named:
            name, text = next(places, ""), word
        elif name in keywords:
            raise InvalidInput(f"{method.name}: {name} is given twice", hint="give it once")
        type_ = method.types.get(name)  # the app's own reader reports an unknown parameter
        with prefix_errors(method.name, name):
            is_kept = type_ and type_.kind == "number" and kept and kept.fullmatch(text)
            found = text if type_ is None or is_kept else value(type_, text)
        if is_named:
            keywords[name] = found
        else:
            values.append(found)
    return values, keywords


def value(type_: AbiType, text: str) -> object:
    """Convert a word, or the file that `@FILE` names, to a value. Raises `InvalidInput`."""
    match type_.file if text.startswith("@") else "":
        case "table" if is_file(text):
            return file_of(text)
        case "text":
            return _text(file_of(text))
        case "json":
            return _object(file_of(text))
    return type_.from_text(text)


def file_of(text: str) -> Path:
    """Return the path that `@FILE` names."""
    return Path(text[1:]).expanduser() if text.startswith("@~/") else Path(text[1:])


def is_file(text: str) -> bool:
    """Return whether a list is given as `@FILE`. Texts such as `@ann,@ben` are its items."""
    return text.startswith("@") and ("," not in text or file_of(text).exists())


def _text(path: Path) -> str:
    raw = read_file(path, MAX_FILE, "give the path of a file with a signed message after the @")
    is_wide = raw.startswith((b"\xff\xfe", b"\xfe\xff"))  # as PowerShell's `>` writes
    return raw.decode("utf-16" if is_wide else "utf-8-sig", errors="replace")


def _object(path: Path) -> object:
    raw = read_file(path, MAX_FILE, "give the path of a JSON file after the @")
    with named(path):
        found = saved_json(raw)
        if not isinstance(found, dict):
            raise InvalidInput("expected a JSON object")
    return found
