"""Reads the parameters of an app's methods, with their types."""

from __future__ import annotations

import inspect
import typing
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from types import SimpleNamespace
from typing import Any

from grail.contract.abi.types import prefix_errors
from grail.contract.declarations.app_values import is_app_type
from grail.contract.declarations.list_parameters import (
    build_list_type,
    find_length_annotations,
)
from grail.contract.declarations.methods import (
    names_of,
    place,
)
from grail.contract.declarations.type_hints import resolve_type_hints
from grail.contract.field_classes import FIELD_CLASSES, FIELD_TYPES
from grail.contract.forms.packed import (
    check_record_constructors,
    is_structured_type,
)
from grail.contract.held import (
    Guarded,
    Held,
    Pooled,
    attributes_of,
    coins_in,
    coins_of,
    find_app_field_for_coin,
    is_static,
    is_view_method,
    wrong_type,
)
from grail.contract.list_fields import get_own_annotations
from grail.contract.signed import parameter as messages
from grail.errors import InvalidInput


def _is_coin_type(hint: object) -> bool:
    types = typing.get_args(hint) or (hint,)
    return all(isinstance(t, type) and issubclass(t, Held) and not is_app_type(t) for t in types)


def parameters(method: Callable[..., object], app: type[Pooled]) -> Iterator[tuple[str, Any]]:
    """Yield the parameters that a caller gives, with their types. `self` and `tx` are left out.

    The type of a list of values is a `ListType`, and that of a signed message a `MessageType`.
    """
    return (
        (name, resolve_parameter_type(method, app, name))
        for name in list_parameter_names(method, app)
    )


def list_parameter_names(method: Callable[..., object], app: type[Pooled]) -> Sequence[str]:
    """Return the names of a method's `parameters`. Raises `InvalidInput` if it lacks `tx`."""
    names = names_of(method)
    types = get_own_annotations(method)
    is_view = is_view_method(method.__name__, getattr(app, method.__name__, None))
    if is_view and is_static(app, method.__name__):
        return names
    implicit_count = 1 if is_view else 2  # `self`, and an action's `tx`
    if len(names) < implicit_count or types.get(names[implicit_count - 1]) in FIELD_TYPES:
        raise InvalidInput(
            f"{place(method)}: {method.__name__} has no parameter for its transaction",
            hint=f"write def {method.__name__}(self, tx, ..)",
        )
    return names[implicit_count:]


def resolve_parameter_type(method: Callable[..., object], app: type[Pooled], name: str) -> Any:
    """Return the type of one of a method's `parameters`. Raises `InvalidInput`."""
    types = get_own_annotations(method)
    if name not in types:
        raise InvalidInput(
            f"{place(method)}: {method.__name__}: {name} has no type",
            hint=f"write {name}: U64, or another type that apps support",
        )
    # evaluate types one by one, since the type of `tx` may be imported for type checkers only
    label = f"{place(method)}: parameter {name}"
    holder = SimpleNamespace(__name__=label, __annotations__={name: types[name]})
    evaluate = partial(
        resolve_type_hints, holder, inspect.unwrap(method).__globals__, attributes_of(app)
    )
    hint = evaluate()[name]
    if (typing.get_origin(hint) or hint) is messages.Signed:
        return messages.build_message_type(label, hint, FIELD_CLASSES)
    if (typing.get_origin(hint) or hint) is list:
        lengths = find_length_annotations(evaluate(include_extras=True)[name])
        if not _is_coin_type(hint):
            check_record_constructors(
                (items := build_list_type(label, hint, lengths, FIELD_CLASSES)).parts
            )
            return items
        if lengths:
            raise InvalidInput(f"{label} is a list of coins, which takes no Length")
    if is_structured_type(hint):
        with prefix_errors(f"{place(method)}: parameter {name}"):
            check_record_constructors([field_class := FIELD_CLASSES[hint]])
        return field_class
    if hint not in FIELD_CLASSES and not hasattr(hint, "given") and not _is_coin_type(hint):
        wrong_type(label, hint)
    if (
        method.__name__ == "start"
        and _is_coin_type(hint)
        and not find_app_field_for_coin(app, hint)
    ):
        raise InvalidInput(
            f"{place(method)}: start takes {name}, but a new app has no coins or orders yet",
            hint="take them in an action; start makes a coin with tx.open",
        )
    _check_coin_parameter(f"{place(method)}: {method.__name__}: {name}", hint, app)
    return FIELD_CLASSES[hint] if is_app_type(hint) else hint


def _check_coin_parameter(label: str, hint: object, app: type[Pooled]) -> None:
    """Raise `InvalidInput` if a parameter's type is a coin of another app."""
    if not _is_coin_type(hint) or find_app_field_for_coin(app, hint):
        return
    for type_ in typing.get_args(hint) or (hint,):
        if isinstance(type_, type) and issubclass(type_, Guarded) and type_ not in coins_in(app):
            raise InvalidInput(
                f"{label} is a {type_.__name__}, which is not a coin of {app.__name__}",
                hint="define the coin's class inside the app's class; a single coin of another "
                "app needs exactly one field that names that app",
            )
    if typing.get_origin(hint) is list and coins_of(typing.get_args(hint)[0]):
        coin = typing.get_args(hint)[0].__name__
        raise InvalidInput(
            f"{label} is a list of {coin}, but a method takes a fixed number of guarded coins",
            hint=f"write tuple[{coin}, {coin}] for two coins",
        )
