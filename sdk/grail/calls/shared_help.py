"""Gives a method the same help text on every kind of network, in `help()` and at Shift-Tab."""

from __future__ import annotations

from collections.abc import Callable
from inspect import Parameter, Signature, getdoc, isfunction, signature
from typing import Any


def inherit_help_from[Class: type](original: type, heading: str) -> Callable[[Class], Class]:
    """Copy docstrings and signatures from `original` to the public methods of the same names.

    That text replaces the first paragraph of a method's own docstring. Further paragraphs say what
    differs, and follow after `heading`, such as "In a simulation".
    """

    def decorate(cls: Class) -> Class:
        public_names = (name for name in dir(original) if not name.startswith("_"))
        pairs = ((getattr(cls, name, None), getattr(original, name)) for name in public_names)
        for method, source in {
            method: source
            for method, source in pairs
            if isfunction(method) and method is not source
        }.items():
            _copy_help(method, source, heading)
        return cls

    return decorate


def _copy_help(method: Any, source: Any, heading: str) -> None:
    difference = (getdoc(method) or "").partition("\n\n")[2]
    method.__doc__ = (
        f"{getdoc(source)}\n\n{heading}:\n\n{difference}" if difference else getdoc(source)
    )
    source_signature = signature(source)
    own_signature = signature(method)
    parameters = [*source_signature.parameters.values()]
    if parameters[-1].kind is not Parameter.VAR_KEYWORD:
        parameters += [
            p for p in own_signature.parameters.values() if p.kind is Parameter.VAR_KEYWORD
        ]
    return_annotation = (
        source_signature if own_signature.return_annotation == "Any" else own_signature
    ).return_annotation
    method.__signature__ = Signature(parameters, return_annotation=return_annotation)
