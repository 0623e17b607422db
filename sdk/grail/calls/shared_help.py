"""Lets the calls of every network show one text in `help()` and at Shift-Tab."""

from __future__ import annotations

from collections.abc import Callable
from inspect import Parameter, Signature, getdoc, isfunction, signature
from typing import Any, TypeVar

Class = TypeVar("Class", bound=type)


def help_from(original: type, where: str) -> Callable[[Class], Class]:
    """Show a class's public methods with the text and parameters of their namesakes in `original`.

    That text replaces the first paragraph of a method's own docstring. Further paragraphs say what
    differs, and follow after `where`, such as "In a simulation".
    """

    def decorate(cls: Class) -> Class:
        public = (name for name in dir(original) if not name.startswith("_"))
        pairs = ((getattr(cls, name, None), getattr(original, name)) for name in public)
        for own, shared in {a: b for a, b in pairs if isfunction(a) and a is not b}.items():
            _share(own, shared, where)
        return cls

    return decorate


def _share(own: Any, shared: Any, where: str) -> None:
    difference = (getdoc(own) or "").partition("\n\n")[2]
    own.__doc__ = f"{getdoc(shared)}\n\n{where}:\n\n{difference}" if difference else getdoc(shared)
    shown, real = signature(shared), signature(own)
    parameters = [*shown.parameters.values()]
    if parameters[-1].kind is not Parameter.VAR_KEYWORD:
        parameters += [p for p in real.parameters.values() if p.kind is Parameter.VAR_KEYWORD]
    result = (shown if real.return_annotation == "Any" else real).return_annotation
    own.__signature__ = Signature(parameters, return_annotation=result)
