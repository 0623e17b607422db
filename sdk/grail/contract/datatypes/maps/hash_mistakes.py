"""Finds inputs of `grail.hash`, outside a method, whose hash would differ from the method's.

An action converts its arguments by their declared types, but a hash covers the values as given.
No message quotes a value, which may be a sealed bid.
"""

from __future__ import annotations

import re
import typing
from collections.abc import Sequence
from enum import Enum
from types import NoneType, UnionType
from typing import Any

from grail.calls.user_warnings import warn
from grail.contract.datatypes.abi.record import Record
from grail.contract.datatypes.maps.hash_encoding import read_record_fields
from grail.contract.datatypes.values import Id, Number, Text, misused
from grail.display.amounts import BTC
from grail.display.user_input import split_amount

_TICKER = re.compile(r"sats|[a-z]{0,3}[A-Z]{3}[A-Z0-9._-]*(@.+)?")
"""Three or more capitals, also with a prefix as in zkBTC, or with a classmate's name: USD@ann."""


def warn_of_strings(values: Sequence[object]) -> None:
    """Warn of strings that are hashed as text, but probably stand for something else."""
    if any(map(_is_written_amount, values)):
        message = (
            "grail.hash got a string that looks like an amount, and hashes it as text. An action "
            "reads such a string as a number, so its hash would differ. For an amount, write "
            "grail.hash(net.parse_units(amount), ...)"
        )
        warn(UserWarning(message))
    if any(hasattr(type(value), "_grail_stored_number") for value in values):
        message = (
            "grail.hash got the name of an owner or a token, and hashes it as text, so an "
            "action's hash would differ. Pass the wallet or the token itself, or write "
            "name.number for an owner, name.token for a token, and str(name) for the text"
        )
        warn(UserWarning(message))


def warn_of_digits(item: object) -> None:
    """Warn of an item that has the form in which an app's state shows a key or a seal."""
    if type(item) is str and re.fullmatch("[0-9a-f]{64}", item):
        message = (
            "grail.hash got a string of 64 hexadecimal digits, and hashes it as text. For a key, a "
            "seal or a hash, write int(digits, 16); for a Bytes32, bytes.fromhex(digits)"
        )
        warn(UserWarning(message))


def _is_written_amount(value: object) -> bool:
    """Whether a value is a string such as "500 USD", unlike "3 apples", "5 PM" or "1INCH"."""
    written = split_amount(value)
    if written is None:
        return False
    last_word = str(value).split()[-1]
    return written.unit in {"sats", BTC.name} or _TICKER.fullmatch(last_word) is not None


def check_record_fields(value: object) -> None:
    """Raise `InvalidInput` if a record has a shorthand for a value, such as "bob" for an owner."""
    class_: type | None = type(value)
    fields = read_record_fields(value)
    if isinstance(value, Record):
        class_ = value.__record_class__
        fields = vars(value)
    if fields is None:
        return
    if class_ is None:
        if any(type(field) is str for field in fields.values()):
            misused(
                "grail.hash got a record without its class, so it cannot tell a string in it "
                "from the name of an enum's member",
                "build it with its class, as in Order(*record), or pass tuple(record) if all its "
                "strings are text",
            )
        return
    try:
        hints = typing.get_type_hints(class_)
    except (NameError, TypeError):  # a quoted annotation may name a local class
        return
    for name, field in fields.items():
        if _is_shorthand(hints.get(name), field):
            misused(
                f"grail.hash got a string or a number in {class_.__name__}.{name}, "
                "which is declared as another type, so an action's hash would differ",
                "pass the value itself: a wallet, a token, an enum's member, bytes or an integer. "
                "For a key, write int(key, 16)",
            )


def _is_shorthand(hint: Any, value: object) -> bool:
    """Whether an action would convert this value, or one of its items, to another type."""
    if isinstance(hint, typing.NewType):
        return _is_shorthand(hint.__supertype__, value)
    origin = typing.get_origin(hint)
    arguments = typing.get_args(hint)
    if origin in {typing.Union, UnionType}:
        return all(_is_shorthand(each, value) for each in arguments if each is not NoneType)
    if origin is tuple and isinstance(value, tuple | list):
        return any(map(_is_shorthand, arguments, value))
    if not isinstance(hint, type):
        return False
    if issubclass(hint, Enum):
        return type(value) in {int, str} and value not in list(hint)
    is_text = issubclass(hint, Text)
    return type(value) is str and issubclass(hint, Id | Number | int) and not is_text
