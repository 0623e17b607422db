"""Describes an app's method for `help()`, from the app's description alone."""

from __future__ import annotations

from contextlib import suppress
from inspect import Parameter, Signature

from grail.contract.description import FailingPath, Method
from grail.contract.language.list_parameters import described_list
from grail.contract.language.text_length import NO_TEXT
from grail.contract.signed.shape import described_message
from grail.contract.traced.call import ANOTHER_WAY
from grail.contract.values import Signed, loaded, text_of
from grail.errors import escaped
from grail.zk.gadgets import sha256

_WRITTEN = {"Number": "U64", "Condition": "bool", "Text": "str"}
"""Maps the names of types in a description to the names that an app's author writes."""

_GIVEN = {
    "Token": "a token, or its name",
    "Owner": "a wallet, or an address",
    "OracleKey": "an oracle",
    "PublicKey": "wallet.public_key(app)",
    "Seal": "a grail.Secret",
    "Note": "a note, such as wallet.note(app, 0)",
    "Hash": "the result of grail.hash(..)",
    "Bytes32": "32 bytes, or 64 hexadecimal digits",
    "Secret": "the grail.Secret that was sealed",
    **dict.fromkeys(("Price", "AgreedPrice", "MedianPrice"), "oracle.sign(app, value)"),
}
"""What a caller passes for the types whose names do not say it."""


_INTERNAL = (ANOTHER_WAY, "is not the Poseidon hash of its inputs", sha256.WRONG, NO_TEXT)
"""Messages of the compiler that look like those of the app."""


class _Type(str):
    """The name of a type. `inspect` shows it without quotes."""

    __slots__ = ()
    __repr__ = str.__str__


def attributes(method: Method, example: str) -> dict[str, object]:
    """Return the `__doc__` and `__signature__` that `help()` and notebooks read."""
    found: dict[str, object] = {"__doc__": _doc(method, example)}
    with suppress(ValueError):  # such as a keyword-only parameter after one with a default
        found["__signature__"] = Signature(_parameters(method))
    return found


def _parameters(method: Method) -> list[Parameter]:
    listed = []
    for name, described in method.parameters.items():
        type_ = str(described_list(described) or _WRITTEN.get(described, described))
        if shape := described_message(described):
            type_ = f"Signed[{shape}]"
        default = method.defaults.get(name)
        shown: object = Parameter.empty if default is None else default
        if default is not None and type_ == "I64":
            shown = loaded(Signed, default)
        if default is not None and type_ in {"bool", "str"}:
            shown = bool(default) if type_ == "bool" else text_of(default)
        if default == 0 and type_ == "Owner":
            shown = _Type("NOBODY")
        kind = Parameter.POSITIONAL_OR_KEYWORD
        listed.append(Parameter(name, kind, default=shown, annotation=_Type(type_)))
    return listed


def _doc(method: Method, example: str) -> str:
    given = [f"{name}: {type_}" for name, type_ in method.parameters.items()]
    with suppress(ValueError):  # a stranger's description may have a keyword as a name
        given = [str(each) for each in _parameters(method)]
    # A coin is no input of the circuit, and its class may have the name of one of our types.
    inputs = (each for way in method.ways for each in getattr(way, "inputs", ()))
    values = {each.partition(".")[0] for each in inputs if isinstance(each, str)}
    given = [
        f"{line}, given as {_GIVEN[type_]}" if type_ in _GIVEN and name in values else line
        for line, (name, type_) in zip(given, method.parameters.items(), strict=True)
    ]
    parts = ["\n".join(map(escaped, method.about.split("\n")))]
    for title, lines in (
        ("Parameters", given),
        ("Refusals", _refusals(method)),
        ("Example", [example]),
    ):
        if lines:
            parts.append("\n    ".join([f"{title}:", *map(escaped, lines)]))
    return "\n\n".join(filter(None, parts))


def _refusals(method: Method) -> list[str]:
    """The messages of the app's rules. The compiler's own checks name their sides otherwise."""
    found = []
    for way in method.ways:
        if isinstance(way, FailingPath):
            found.append(way.message)
        else:
            own = (c for c in way.claims if c.first < way.own and c.message)
            found += [c.message for c in own if not c.sides or c.sides[0][0] == "got"]
    return [str(each) for each in dict.fromkeys(found) if each not in _INTERNAL]
