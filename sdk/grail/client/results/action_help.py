"""Describes an app's methods and fields for `help()` and Tab, from the app's description alone."""

from __future__ import annotations

from contextlib import suppress
from inspect import Parameter, Signature

from grail.contract.compiled.description import Description, Method
from grail.contract.compiled.execution_paths import FailingPath
from grail.contract.datatypes.abi.scalars import OWNER
from grail.contract.datatypes.abi.types import Scalar
from grail.contract.execution.functions.text_length import NO_TEXT
from grail.contract.execution.traced.inputs import WRONG_PATH_MESSAGE
from grail.errors import escaped
from grail.zk.gadgets import sha256

_COMPILER_MESSAGES = (
    WRONG_PATH_MESSAGE,
    "is not the Poseidon hash of its inputs",
    sha256.WRONG_HASH_MESSAGE,
    NO_TEXT,
)
"""Messages of the compiler that look like those of the app."""


class _UnquotedName(str):
    """The name of a type. `inspect` shows it without quotes."""

    __slots__ = ()
    __repr__ = str.__str__


def make_help_attributes(method: Method, example: str) -> dict[str, object]:
    """Return the `__doc__` and `__signature__` that `help()` and notebooks read."""
    attributes: dict[str, object] = {"__doc__": _format_docstring(method, example)}
    with suppress(ValueError):  # such as a keyword-only parameter after one with a default
        attributes["__signature__"] = Signature(_build_parameters(method))
    return attributes


def list_state_names(description: Description) -> list[str]:
    """Return the attributes of `app.state`, without reading it."""
    main_utxo = description.main_utxo
    fields = main_utxo.format_fields(main_utxo.fields, lambda *_: None)
    return [*fields, *(shape.name for shape in description.maps), "fields", "holds"]


def _build_parameters(method: Method) -> list[Parameter]:
    parameters = []
    for name, type_ in method.types.items():
        default: object = Parameter.empty
        if name in method.defaults and isinstance(type_, Scalar):
            default = (
                _UnquotedName("NOBODY")
                if type_ is OWNER
                else type_.to_python(method.defaults[name])
            )
        kind = Parameter.POSITIONAL_OR_KEYWORD
        parameters.append(
            Parameter(name, kind, default=default, annotation=_UnquotedName(type_.written))
        )
    return parameters


def _format_docstring(method: Method, example: str) -> str:
    parameter_lines = [f"{name}: {type_}" for name, type_ in method.parameters.items()]
    with suppress(ValueError):  # a stranger's description may have a keyword as a name
        parameter_lines = [str(parameter) for parameter in _build_parameters(method)]
    parameter_lines = [
        f"{line}, given as {type_.given_as}" if type_.given_as else line
        for line, type_ in zip(parameter_lines, method.types.values(), strict=True)
    ]
    parts = ["\n".join(map(escaped, method.about.split("\n")))]
    for title, lines in (
        ("Parameters", parameter_lines),
        ("Refusals", _list_require_messages(method)),
        ("Example", [example]),
    ):
        if lines:
            parts.append("\n    ".join([f"{title}:", *map(escaped, lines)]))
    return "\n\n".join(filter(None, parts))


def _list_require_messages(method: Method) -> list[str]:
    """Return the messages of the app's own rules, without those of the compiler's checks."""
    messages = []
    for path in method.paths:
        if isinstance(path, FailingPath):
            messages.append(path.message)
        else:
            own_claims = (c for c in path.claims if c.first < path.own and c.message)
            messages += [c.message for c in own_claims if not c.sides or c.sides[0][0] == "got"]
    return [
        str(message) for message in dict.fromkeys(messages) if message not in _COMPILER_MESSAGES
    ]
