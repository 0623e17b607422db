"""Evaluates the annotations of an app's class, also in a process that has only its pickle.

cloudpickle sends a notebook's class with the globals that its methods use. Under `from __future__
import annotations`, a name that only annotations use is not among them.
"""

from __future__ import annotations

import dataclasses
import re
import sys
import typing
from collections.abc import Mapping
from types import SimpleNamespace, UnionType
from typing import Any

from grail.contract.datatypes.bytes32.long_texts import make_text_class
from grail.contract.language.field_declaration import FieldDeclaration
from grail.contract.language.private import is_private
from grail.contract.language.texts import MAX_LONG_TEXT, MaxBytes
from grail.errors import InvalidInput
from grail.user_input.name_checks import suggest_nearest_name


def resolve_type_hints(
    annotated: object,
    globalns: dict[str, Any] | None = None,
    localns: Mapping[str, Any] | None = None,
    *,
    include_extras: bool = False,
) -> dict[str, Any]:
    """As `typing.get_type_hints`, but an unknown name may also be one of the package `grail`.

    A text with `MaxBytes` becomes the class of such texts. `NewType` and `Final` give way to the
    types inside them, and a class's constants are left out.
    """
    evaluated = _evaluate_annotations(annotated, globalns, localns)
    evaluated = {
        n: _unwrap_aliases(hint)
        for n, hint in evaluated.items()
        if not _is_constant(annotated, n, hint)
    }
    for name, hint in evaluated.items() if isinstance(annotated, type) else ():
        if is_private(hint):
            raise InvalidInput(
                f"the field {name} is Private, which only a parameter can be",
                hint="store grail.hash(value, note), or declare the whole parameter as Private",
            )
    if include_extras or "Annotated" not in repr(evaluated):
        return evaluated
    hints = {name: _resolve_sized_texts(hint) for name, hint in evaluated.items()}
    return typing.get_type_hints(SimpleNamespace(__annotations__=hints), {})


def has_qualifier(hint: object, qualifier: str) -> bool:
    """Return whether an annotation, or its text, begins with `Final` or with `ClassVar`."""
    text = str(getattr(hint, "__forward_arg__", hint))
    return not isinstance(hint, type) and text.partition("[")[0].rpartition(".")[2] == qualifier


def _is_constant(annotated: Any, name: str, hint: object) -> bool:
    """Return whether this is a `ClassVar`, or a set `Final` that is no map, list or own token."""
    if (origin := typing.get_origin(hint) or hint) is not typing.Final:
        return origin is typing.ClassVar
    if dataclasses.is_dataclass(annotated) or not hasattr(annotated, name):
        return False
    kinds = type(getattr(annotated, name)), typing.get_origin(_unwrap_aliases(hint))
    return not any(isinstance(kind, type) and issubclass(kind, FieldDeclaration) for kind in kinds)


def _unwrap_aliases(hint: Any) -> Any:
    if isinstance(hint, typing.NewType):
        return _unwrap_aliases(hint.__supertype__)
    if isinstance(hint, typing.TypeAliasType):
        return _unwrap_aliases(hint.__value__)
    origin = typing.get_origin(hint)
    parts = typing.get_args(hint)
    if origin is typing.Final:
        return _unwrap_aliases(parts[0])
    unwrapped = tuple(map(_unwrap_aliases, parts))
    if all(new is old for new, old in zip(unwrapped, parts, strict=True)):
        return hint
    generic: Any = typing.Union if origin is UnionType else origin
    return generic[unwrapped]


def _resolve_sized_texts(hint: Any) -> Any:
    if "MaxBytes" not in repr(hint) or (origin := typing.get_origin(hint)) is None:
        return hint
    parts = typing.get_args(hint)
    inner, *metadata = parts
    if origin is not typing.Annotated:
        return origin[tuple(map(_resolve_sized_texts, parts))]
    for size in (item.most for item in metadata if isinstance(item, MaxBytes)):
        if inner is not str or type(size) is not int or not 0 < size <= MAX_LONG_TEXT:
            raise InvalidInput(
                f"got MaxBytes({size!r:.20}) for a {getattr(inner, '__name__', inner)}, expected "
                f"1 to {MAX_LONG_TEXT} for a str",
                hint="write Annotated[str, MaxBytes(100)]; for a longer string, store its hash",
            )
        return make_text_class(size)
    return _resolve_sized_texts(inner)


def _evaluate_annotations(
    annotated: object, globalns: dict[str, Any] | None, localns: Mapping[str, Any] | None
) -> dict[str, Any]:
    package = sys.modules["grail"]
    sdk_names = dict[str, Any]()
    while True:
        try:
            return typing.get_type_hints(annotated, globalns, localns, include_extras=True)
        except AttributeError as exc:
            raise _make_unknown_name_error(annotated, exc) from None
        except NameError as exc:
            name = exc.name or ""
            if name in sdk_names or name not in ("grail", *package.__all__):
                raise _make_unknown_name_error(annotated, exc) from None
            sdk_names[name] = package if name == "grail" else getattr(package, name)
        namespace = vars(annotated) if isinstance(annotated, type) else {}
        localns = {
            **{n: v for n, v in namespace.items() if isinstance(v, type)},
            **(localns or {}),
            **sdk_names,
        }


def _make_unknown_name_error(annotated: object, error: NameError | AttributeError) -> InvalidInput:
    """Return the error for an unknown name in a quoted or postponed annotation."""
    name = error.name or ""
    label = getattr(annotated, "__name__", "an annotation")
    fields = (
        field
        for base in reversed(getattr(annotated, "__mro__", ()))
        for field, text in vars(base).get("__annotations__", {}).items()
        if name in re.findall(r"\w+", str(text))
    )
    if field := next(fields, ""):
        label = f"{label}.{field}"
    suggestion = suggest_nearest_name(name, sys.modules["grail"].__all__) or "is it misspelt?"
    return InvalidInput(
        f"{label}: {error}",
        hint=f"{suggestion} Otherwise, define or import it at the top level of the file. "
        "If this class was pickled, as for Dask or joblib, import it from a module, "
        "or remove `from __future__ import annotations`",
    )
