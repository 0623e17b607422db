"""Reads the arguments of an app's method from the shell, each by its declared type."""

from __future__ import annotations

import re
from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any

from typer.core import TyperCommand

from grail.commands.input_files import named, read_file
from grail.display.user_input import advice, outpoint, saved_json
from grail.errors import InvalidInput

if TYPE_CHECKING:
    from grail.contract.description import Method

MAX_FILE = 1_000_000
"""Maximum number of bytes in `@FILE`. A signed price has a few hundred."""

MAX_DIGITS = 100
"""Maximum number of characters of a number. The largest, a key or a seal, has 77 digits."""

TEXTS = {"str", "Text", "Token", "Owner", "Hash", "PublicKey", "Bytes32", "Map", "Set"}
"""The types whose values are taken as typed, such as texts and the names of tokens and wallets."""

ANSWERS = {"true": True, "yes": True, "false": False, "no": False}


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


def read(method: Method, words: Sequence[str]) -> tuple[list[object], dict[str, object]]:
    """Return the positional values, and the named ones (`NAME=VALUE`). Raises `InvalidInput`."""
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
        try:  # the app's own reader reports a parameter that does not exist
            found = value(method.parameters.get(name, "str"), text)
        except InvalidInput as exc:
            exc.args = (f"{method.name}: {name}: {exc}",)
            raise
        if is_named:
            keywords[name] = found
        else:
            values.append(found)
    return values, keywords


def value(type_: str, text: str) -> object:
    """Convert a word to a value of this type. Raises `InvalidInput`."""
    from grail.contract.language.list_parameters import described_list  # loads the compiler
    from grail.contract.signed.shape import described_message

    if type_ in TEXTS:
        return text
    if listed := described_list(type_):
        return file_of(text) if is_file(text) else listed.split(text)
    if described_message(type_):
        return _text(file_of(text)) if text.startswith("@") else text
    if type_ in {"bool", "Condition"}:
        if text.lower() not in ANSWERS:
            raise InvalidInput(f"got {text[:60]!r}, expected yes or no")
        return ANSWERS[text.lower()]
    if text.startswith("@"):
        return _object(file_of(text))
    if type_ == "Note":  # an error about a number would repeat a secret that was typed here
        return text
    if ":" in text:  # escrows, such as orders, by their outpoints
        found = [outpoint(each) for each in text.split(",")]
        return found if len(found) > 1 else found[0]
    if ", " in type_:  # several coins, by their serial numbers
        return [_number(each.strip()) for each in text.split(",")]
    return _number(text) if re.match(r"[-+.]?\d", text) else text


def file_of(text: str) -> Path:
    """Return the path that `@FILE` names."""
    return Path(text[1:]).expanduser() if text.startswith("@~/") else Path(text[1:])


def is_file(text: str) -> bool:
    """Return whether a list is given as `@FILE`. Texts such as `@ann,@ben` are its items."""
    return text.startswith("@") and ("," not in text or file_of(text).exists())


def _number(text: str) -> int:
    if len(text) > MAX_DIGITS:
        raise InvalidInput(
            f"got {len(text):,} characters, expected a number of at most {MAX_DIGITS}"
        )
    if re.fullmatch(r"0x[0-9a-f]+", text, re.IGNORECASE):
        return int(text, 16)
    if not re.fullmatch(r"[-+]?\d+", text):
        raise InvalidInput(
            f"got {text!r}, expected a whole number, digits only", hint=advice(text, "units")
        )
    return int(text)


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
