"""Reads the arguments of an app's method from the shell, each by its declared type."""

from __future__ import annotations

import os
import re
from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any

from grail.commands.input_files import prefix_errors_with_path, read_file
from grail.commands.integers import StrictIntegerCommand
from grail.errors import InvalidInput
from grail.user_input.saved_files import decode_json_file
from grail.user_input.text_files import decode_text

if TYPE_CHECKING:
    from grail.contract.compiled.description import Method
    from grail.contract.datatypes.abi.types import AbiType

MAX_FILE = 1_000_000
"""Maximum number of bytes in `@FILE`. A signed price has a few hundred."""


class WithNegatives(StrictIntegerCommand):
    """A subcommand that reads words such as `-60` as arguments, and not as options."""

    def parse_args(self, ctx: Any, args: list[str]) -> list[str]:
        """Hide each minus sign from the parser behind a NUL, which no shell can pass."""
        options = (option for option in self.params if not getattr(option, "is_flag", True))
        value_options = {name for option in options for name in option.opts}
        escaped_args = [
            f"\0{word}" if re.match(r"-\.?\d", word) and previous not in value_options else word
            for previous, word in zip(["", *args], args, strict=False)
        ]
        rest = super().parse_args(ctx, escaped_args)
        for name, argument in ctx.params.items():
            if isinstance(argument, str):
                ctx.params[name] = argument.removeprefix("\0")
            elif isinstance(argument, tuple | list):
                ctx.params[name] = tuple(word.removeprefix("\0") for word in argument)
        return rest


_LIST_OPTIONS = ("columns", "rounding", "decimal_mark", "scale")


def parse_method_arguments(
    method: Method, words: Sequence[str], passthrough: re.Pattern[str] | None = None
) -> tuple[list[object], dict[str, object]]:
    """Return the positional values, and the named ones (`NAME=VALUE`). Raises `InvalidInput`.

    A number that matches `passthrough` stays a text, for the caller to replace.
    """
    from grail.client.arguments.private_arguments import mask_errors
    from grail.client.max_amount.request import is_max
    from grail.contract.datatypes.abi.types import prefix_errors  # not needed for `--help`

    values: list[object] = []
    keywords: dict[str, object] = {}
    positional_names = iter(method.parameters)
    for word in words:
        name, equals, text = word.partition("=")
        is_named = bool(equals) and name.isidentifier()
        if not is_named:
            name = next(positional_names, "")
            text = word
        elif name in keywords:
            raise InvalidInput(f"{method.name}: {name} is given twice", hint="pass it once")
        type_ = method.types.get(name)  # the app's own reader reports an unknown parameter
        with mask_errors(method, name), prefix_errors(method.name, name):
            is_passthrough = is_max(type_, text) or (
                type_ and type_.kind == "number" and passthrough and passthrough.fullmatch(text)
            )
            argument = text if type_ is None or is_passthrough else parse_argument(type_, text)
        if is_named:
            keywords[name] = argument
        else:
            values.append(argument)
    return values, keywords


def parse_argument(type_: AbiType, text: str) -> object:
    """Convert a word, or the file that `@FILE` names, to a value. Raises `InvalidInput`."""
    match type_.file_format if text.startswith("@") else "":
        case "table" if is_file_reference(text):
            return parse_list_reference(text)
        case "text":
            return _read_text_file(parse_file_reference(text))
        case "json":
            return _read_json_object(parse_file_reference(text))
    return type_.from_text(text)


def parse_file_reference(text: str) -> Path:
    """Return the path that `@FILE` names."""
    return Path(text[1:]).expanduser() if text.startswith("@~/") else Path(text[1:])


def parse_list_reference(text: str) -> object:
    """Return the list that `@FILE` or `@FILE:TOKEN[:FIELD][:OPTION=VALUE]..` names."""
    from grail.client.lists.amounts import Amounts

    path, words = _split_list_reference(text) or (parse_file_reference(text), [])
    if not words:
        return path
    names = [word for word in words if "=" not in word]
    options: dict[str, Any] = dict(word.split("=", 1) for word in words if "=" in word)
    if len(names) not in (1, 2) or not options.keys() <= set(_LIST_OPTIONS):
        raise InvalidInput(
            f"got {':'.join(words)!r:.80} after the file, expected a token and options",
            hint=f"write @FILE:TOKEN:OPTION=VALUE, with any of {', '.join(_LIST_OPTIONS)}",
        )
    if "columns" in options:
        options["columns"] = options["columns"].split(",")
    if options.get("scale", "").isdecimal():
        options["scale"] = int(options["scale"])
    return Amounts(path, *names, **options)


def _split_list_reference(text: str) -> tuple[Path, list[str]] | None:
    # A path may have colons of its own, as on Windows, so the longest one that exists wins.
    for count in range(3 + len(_LIST_OPTIONS)):
        reference, *words = text.rsplit(":", count)
        path = parse_file_reference(reference)
        if os.path.exists(path):  # noqa: PTH110 -- `Path.exists` raises for an invalid name
            return path, words
    return None


def is_file_reference(text: str) -> bool:
    """Return whether a list is given as `@FILE`. Strings such as `@ann,@ben` are its items."""
    has_option = any(f":{name}=" in text for name in _LIST_OPTIONS)
    return text.startswith("@") and (
        has_option or "," not in text or parse_file_reference(text).exists()
    )


def _read_text_file(path: Path) -> str:
    raw = read_file(path, MAX_FILE, "pass the path of a file with a signed message after the @")
    return decode_text(raw, str(path))


def _read_json_object(path: Path) -> object:
    raw = read_file(path, MAX_FILE, "pass the path of a JSON file after the @")
    with prefix_errors_with_path(path):
        content = decode_json_file(raw)
        if not isinstance(content, dict):
            raise InvalidInput("expected a JSON object")
    return content
