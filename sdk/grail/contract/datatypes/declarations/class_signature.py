"""Shows an app's fields as the signature of its class, for `help()` and Shift-Tab."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from dataclasses import is_dataclass
from inspect import Parameter, Signature, getattr_static, signature

from grail.contract.datatypes.declarations.type_hints import has_qualifier
from grail.contract.datatypes.list_fields import Several, get_own_annotations
from grail.contract.reflection import source


class FieldSignature:
    """The `__signature__` of apps' classes. With None, `inspect` reads the constructor instead.

    It does not evaluate annotations, because help must also work for a class with mistakes.
    """

    def __init__(self, sdk_fields: Collection[str]) -> None:
        self._hidden_names = {*sdk_fields, *source.APP_HOOKS}

    def __get__(self, instance: object, app: type) -> Signature | None:
        constructor = source.unwrap_function(getattr_static(app, "__init__"))
        has_own_constructor = constructor is None or source.is_outside_sdk(constructor)
        if instance is not None or has_own_constructor or is_dataclass(app):
            return None
        try:
            fields = iter_field_parameters(app, self._hidden_names)
            parameters = [*fields, *_iter_start_parameters(app)]
        except (ValueError, NameError):  # a keyword as a name, or a lazy annotation of `start`
            return None
        return _build_signature(parameters) if parameters else None


def iter_field_parameters(app: type, hidden_names: Collection[str]) -> Iterator[Parameter]:
    """Yield the fields of a class with their defaults and their unevaluated annotations."""
    for base in reversed(app.__mro__):
        for name, hint in get_own_annotations(base).items():
            if name in hidden_names or has_qualifier(hint, "ClassVar"):
                continue
            default = getattr_static(app, name, Parameter.empty)
            if isinstance(default, Several):
                default = list(default.start)
            yield Parameter(name, Parameter.KEYWORD_ONLY, default=default, annotation=hint)


class _GivenLater:
    def __repr__(self) -> str:
        return "<here or at deploy>"


def _build_signature(parameters: Collection[Parameter]) -> Signature:
    """Return a signature that binds all that the constructor takes: only a deploy checks values."""
    by_name = {}
    for parameter in parameters:
        default = _GivenLater() if parameter.default is Parameter.empty else parameter.default
        by_name[parameter.name] = parameter.replace(default=default)
    rest = "values"
    while rest in by_name:
        rest += "_"
    return Signature([*by_name.values(), Parameter(rest, Parameter.VAR_KEYWORD)])


def _iter_start_parameters(app: type) -> Iterator[Parameter]:
    """Yield the parameters of `start` after `self` and `tx`. The constructor takes them too."""
    if start := source.unwrap_function(getattr_static(app, "start", None)):
        for parameter in list(signature(start).parameters.values())[2:]:
            yield parameter.replace(kind=Parameter.KEYWORD_ONLY)
