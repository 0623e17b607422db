"""Names a method's values in errors as the app's author knows them, not by the SDK's classes."""

from __future__ import annotations

import re

from grail.contract.language.texts import SYMBOLIC_MARK
from grail.runtime.code_origin import (
    is_compiler_class,
)
from grail.user_input.short_repr import format_input

_CLASSES_BY_PUBLIC_NAME = {
    "U64": "Size PlainNumber Unsigned Quotient RoundedUp Member",
    "I64": "Signed",
    "bool": "Condition Truth",
    "str": "Text PlainText PlainLongText",
    "Owner": "PlainOwner",
    "Token": "PlainToken AnyToken",
    "OracleKey": "PlainKey",
    "PublicKey": "PlainPublicKey",
    "Seal": "PlainSeal",
    "Hash": "PlainHash Root",
    "Bytes32": "PlainBytes",
    "Price": "PlainPrice",
    "Secret": "PlainSecret ShownSecret",
    "Signed": "PlainSigned _Traced",
    "Map": "Entries PlainEntries Proven FormedMap",
    "list": "Cells PlainCells PackedList",
    "tx": "Call PlainCall TracedCall CalleeRun",
    "coin": "Held PlainHeld",
    "app": "MainUtxo PlainPool OtherApp AppId ExchangeId PlainAppId",
}
_PUBLIC_NAMES = {
    internal: public
    for public, classes in _CLASSES_BY_PUBLIC_NAME.items()
    for internal in classes.split()
}
_CLASS_NAME_IN_ERROR = re.compile(r"(?<=')\w+(?=')|^\w+(?=\.\w+\()|(?<=iterable )\w+(?= object)")

EXPORTED_TYPE_NAMES = frozenset(
    {"U64", "U128", "I64", "Owner", "Token", "Hash", "Bytes32", "OracleKey", "PublicKey"}
)
"""The results of `type_name` that a program can write as a parameter's type, as `grail.NAME`."""

_TYPE_PHRASES = {"U64": "a number", "bool": "a condition", "str": "a text", "list": "a list"}


def get_public_type_name(kind: type) -> str:
    """Return the name under which an app's author knows a class, such as `U64` or `Owner`."""
    if hasattr(kind, "shortened"):  # a class for each size of text
        return "str"
    abi = getattr(kind, "ABI", None)
    if abi is not None and hasattr(abi, "definition"):  # a class for each enum and record
        return str(abi.written)
    is_sdk_class = is_compiler_class(kind)
    return _PUBLIC_NAMES.get(kind.__name__, kind.__name__) if is_sdk_class else kind.__name__


def is_map(value: object) -> bool:
    """Whether an app's author knows a value as a `Map`. Several classes stand for one."""
    return get_public_type_name(type(value)) == "Map"


def format_python_error(error: Exception) -> str:
    """Return the message of a built-in error, with the public name of each class in it."""
    return _CLASS_NAME_IN_ERROR.sub(lambda match: _PUBLIC_NAMES.get(match[0], match[0]), str(error))


def describe_app_value(value: object) -> str:
    """Describe a value for an error: the type of an app's value, or the constant itself."""
    class_ = type(value)
    name = get_public_type_name(type(value))
    if name == "tx":
        return name
    if is_compiler_class(class_) or hasattr(class_, "holds"):
        return _TYPE_PHRASES.get(name, name)
    return f"{format_input(value, 40).replace(SYMBOLIC_MARK, '')} ({name})"


def mistyped(value: object, expected: str) -> tuple[str, str]:
    """Return the message and the hint for a value that stands where another type belongs."""
    return f"got {describe_app_value(value)}, expected {expected}", _suggest_conversion(
        expected, value
    )


def _suggest_conversion(expected: str, value: object) -> str:
    match expected, get_public_type_name(type(value)):
        case "a number", "bool":
            return "convert it with where(condition, 1, 0)"
        case "a number", "Owner" | "Token":
            return "check the order: tx.mint(n, to=who), tx.pay_out(token, n, to=who)"
        case "a number", _:
            return "pass a U64 or an int"
        case "a condition", "U64" | "I64" | "U128":
            return "write a comparison, such as `n != 0`"
        case "a condition", "int":
            return "write True or False"
        case "a condition", _:
            return "write a comparison"
        case "Owner", "int" | "NoneType":
            return "for no owner, write grail.NOBODY"
        case "Owner", _ if hasattr(type(value), "holds"):
            return "a coin is not an owner: only tx.pay_in and tx.pay_out take to=coin"
    return "pass a value of that type"
