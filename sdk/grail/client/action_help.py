"""Describes an app's method for `help()`, from the app's description alone."""

from __future__ import annotations

from contextlib import suppress
from inspect import Parameter, Signature

from grail.contract.abi.scalars import OWNER
from grail.contract.abi.types import Scalar
from grail.contract.description import FailingPath, Method
from grail.contract.functions.text_length import NO_TEXT
from grail.contract.traced.call import ANOTHER_WAY
from grail.errors import escaped
from grail.zk.gadgets import sha256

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
    for name, type_ in method.types.items():
        shown: object = Parameter.empty
        if name in method.defaults and isinstance(type_, Scalar):
            shown = _Type("NOBODY") if type_ is OWNER else type_.to_python(method.defaults[name])
        kind = Parameter.POSITIONAL_OR_KEYWORD
        listed.append(Parameter(name, kind, default=shown, annotation=_Type(type_.written)))
    return listed


def _doc(method: Method, example: str) -> str:
    given = [f"{name}: {type_}" for name, type_ in method.parameters.items()]
    with suppress(ValueError):  # a stranger's description may have a keyword as a name
        given = [str(each) for each in _parameters(method)]
    given = [
        f"{line}, given as {type_.given_as}" if type_.given_as else line
        for line, type_ in zip(given, method.types.values(), strict=True)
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
