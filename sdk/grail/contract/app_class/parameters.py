"""Reads the parameters of an app's methods, with their types."""

from __future__ import annotations

import inspect
import typing
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from functools import partial
from types import SimpleNamespace
from typing import Any, NamedTuple

from grail.contract.app_class.utxo_classes import (
    Guarded,
    Held,
    MainUtxo,
    find_app_field_for_coin,
    get_actions,
    get_class_attributes,
    get_fields,
    get_hinted_coin_classes,
    get_maps,
    get_view_methods,
    is_static,
    is_view_method,
    list_coin_classes,
)
from grail.contract.datatypes.abi.types import prefix_errors
from grail.contract.datatypes.composites.packed import (
    check_record_constructors,
    is_structured_type,
)
from grail.contract.datatypes.declarations.app_values import is_app_type
from grail.contract.datatypes.declarations.list_parameters import (
    Length,
    build_list_type,
    find_length_annotations,
    read_length_range,
)
from grail.contract.datatypes.declarations.methods import (
    get_parameter_names,
    locate_method,
)
from grail.contract.datatypes.declarations.positions import AnnotationPosition, resolve_traced_type
from grail.contract.datatypes.declarations.type_hints import resolve_type_hints
from grail.contract.datatypes.field_classes import FIELD_CLASSES, FIELD_TYPES
from grail.contract.datatypes.list_fields import get_own_annotations
from grail.contract.datatypes.signed import parameter as messages
from grail.contract.language.private import PrivacyError, is_private
from grail.errors import InvalidInput


class ParameterGroup(NamedTuple):
    """A parameter that is a tuple or a list of prices or of signed messages.

    Each item is a parameter of its own, such as `prices_0`, except to the method and its callers.
    """

    container: Any
    types: tuple[Any, ...]

    def name_items(self, name: str) -> dict[str, Any]:
        """Return the type of each item, by the name of its parameter."""
        return {f"{name}_{index}": type_ for index, type_ in enumerate(self.types)}


def find_parameter_groups(
    method: Callable[..., object], app: type[MainUtxo], flat_names: Collection[str]
) -> dict[str, ParameterGroup]:
    """Return a method's groups by name. `flat_names` has the names of its parameters."""
    declared = get_parameter_names(method)
    if all(name in declared for name in flat_names):
        return {}
    names = (name for name in list_parameter_names(method, app) if name not in flat_names)
    return {name: resolve_parameter_type(method, app, name) for name in names}


def group_arguments(
    groups: Mapping[str, ParameterGroup], arguments: Mapping[str, Any]
) -> dict[str, Any]:
    """Return the arguments as their method takes them, with the items of each group joined."""
    grouped = dict(arguments)
    for name, group in groups.items():
        grouped[name] = group.container(grouped.pop(item) for item in group.name_items(name))
    return grouped


def format_keywords(groups: Mapping[str, ParameterGroup], values: Mapping[str, str]) -> list[str]:
    """Return `name=value` for formatted arguments, with each group at its first item's place."""
    keywords = {name: f"{name}={value}" for name, value in values.items()}
    for name, group in groups.items():
        first, *others = group.name_items(name)
        items = ", ".join(values[item] for item in (first, *others))
        if group.container is list:
            keywords[first] = f"{name}=[{items}]"
        else:
            keywords[first] = f"{name}=({items})" if others else f"{name}=({items},)"
        for item in others:
            del keywords[item]
    return list(keywords.values())


def _is_coin_type(hint: object) -> bool:
    if typing.get_origin(hint) is messages.Signed:
        return False
    types = typing.get_args(hint) or (hint,)
    return all(isinstance(t, type) and issubclass(t, Held) and not is_app_type(t) for t in types)


def iter_parameters(
    method: Callable[..., object], app: type[MainUtxo]
) -> Iterator[tuple[str, Any]]:
    """Yield the parameters that a caller gives, with their types. `self` and `tx` are left out.

    The type of a list of values is a `ListType`, and that of a signed message a `MessageType`.
    A `ParameterGroup` is replaced by its items.
    """
    names = list_parameter_names(method, app)
    for name in names:
        type_ = resolve_parameter_type(method, app, name)
        if not isinstance(type_, ParameterGroup):
            yield name, type_
            continue
        items = type_.name_items(name)
        if duplicates := items.keys() & names:
            raise InvalidInput(
                f"{locate_method(method)}: "
                f"{min(duplicates)} is both a parameter and an item of {name}",
                hint="rename one of them",
            )
        yield from items.items()


def list_parameter_names(method: Callable[..., object], app: type[MainUtxo]) -> Sequence[str]:
    """Return the names of a method's parameters. Raises `InvalidInput` if it lacks `tx`."""
    names = get_parameter_names(method)
    types = get_own_annotations(method)
    is_view = is_view_method(method.__name__, getattr(app, method.__name__, None))
    if is_view and is_static(app, method.__name__):
        return names
    implicit_count = 1 if is_view else 2  # `self`, and an action's `tx`
    if len(names) < implicit_count or types.get(names[implicit_count - 1]) in FIELD_TYPES:
        raise InvalidInput(
            f"{locate_method(method)}: {method.__name__} has no parameter for its transaction",
            hint=f"write def {method.__name__}(self, tx, ...)",
        )
    return names[implicit_count:]


def find_private_parameters(method: Callable[..., object], app: type[MainUtxo]) -> list[str]:
    """Return the names of the parameters that are declared `Private`."""
    names: list[str] = []
    for name in list_parameter_names(method, app):
        if is_declared_private(method, app, name):
            type_ = resolve_parameter_type(method, app, name)
            if _is_coin_type(type_):
                raise PrivacyError(
                    f"{locate_method(method)}: {name} is private, "
                    "but all coins and escrows are public",
                    hint="remove Private, or keep the hash of a note in a Set",
                )
            names += type_.name_items(name) if isinstance(type_, ParameterGroup) else [name]
    return names


def is_declared_private(function: Callable[..., object], app: type[MainUtxo], name: str) -> bool:
    """Return whether the annotation of a parameter has `Private`. Raises `InvalidInput`."""
    if isinstance(get_own_annotations(function).get(name), type):  # the usual case, and quick
        return False
    return is_private(_evaluate_annotation(function, app, name, include_extras=True))


def _evaluate_annotation(
    method: Callable[..., object], app: type[MainUtxo], name: str, *, include_extras: bool = False
) -> Any:
    types = get_own_annotations(method)
    if name not in types:
        raise InvalidInput(
            f"{locate_method(method)}: {method.__name__}: {name} has no type",
            hint=f"write {name}: U64, or another type that apps support",
        )
    # evaluate types one by one, since the type of `tx` may be imported for type checkers only
    label = f"{locate_method(method)}: parameter {name}"
    holder = SimpleNamespace(__name__=label, __annotations__={name: types[name]})
    namespaces = inspect.unwrap(method).__globals__, get_class_attributes(app)
    return resolve_type_hints(holder, *namespaces, include_extras=include_extras)[name]


def resolve_parameter_type(method: Callable[..., object], app: type[MainUtxo], name: str) -> Any:
    """Return the type of one of a method's parameters. Raises `InvalidInput`."""
    label = f"{locate_method(method)}: parameter {name}"
    evaluate = partial(_evaluate_annotation, method, app, name)
    hint = evaluate()
    if isinstance(hint, typing.TypeVar) and is_declared_private(method, app, name):
        raise InvalidInput(f"{label} is Private, but has no type", hint="write Private[U64]")
    lengths = []
    if (typing.get_origin(hint) or hint) is list:
        lengths = find_length_annotations(evaluate(include_extras=True))
    if not _is_coin_type(hint):
        return _resolve_value_type(label, hint, lengths)
    if lengths:
        raise InvalidInput(f"{label} is a list of coins, which does not support Length")
    if method.__name__ == "start" and not find_app_field_for_coin(app, hint):
        raise InvalidInput(
            f"{locate_method(method)}: start takes {name}, "
            "but a new app has no coins or orders yet",
            hint="take them in an action; to create a coin in start, call tx.open",
        )
    _check_coin_parameter(f"{locate_method(method)}: {method.__name__}: {name}", hint, app)
    return hint


def _resolve_value_type(label: str, hint: Any, lengths: Sequence[Length] = ()) -> Any:
    """Return the type of a parameter that is no coin. Raises `InvalidInput`."""
    origin = typing.get_origin(hint) or hint
    if origin is messages.Signed:
        return messages.build_message_type(label, hint, FIELD_CLASSES)
    if origin in (tuple, list) and any(map(_is_signed_type, typing.get_args(hint))):
        return _resolve_group(label, hint, lengths)
    if origin is list:
        list_type = build_list_type(label, hint, lengths, FIELD_CLASSES)
        check_record_constructors(list_type.parts)
        return list_type
    if is_structured_type(hint):
        with prefix_errors(label):
            check_record_constructors([FIELD_CLASSES[hint]])
    elif hint not in FIELD_CLASSES and hasattr(hint, "given"):  # a price, a secret or a note
        return hint
    class_ = resolve_traced_type(hint, AnnotationPosition.PARAMETER, label, FIELD_CLASSES)
    # A description records `int`, `bool` and `str` under these names, which are part of its id.
    return hint if hint in (int, bool, str) else class_


def _is_signed_type(hint: object) -> bool:
    """Return whether an annotation is a price or a signed message."""
    return is_price_type(hint) or (typing.get_origin(hint) or hint) is messages.Signed


def is_price_type(hint: object) -> bool:
    """Return whether a parameter's type is `Price`, or one of its subclasses."""
    return isinstance(hint, type) and hasattr(hint, "passed_on")


def _resolve_group(label: str, hint: Any, lengths: Sequence[Length]) -> ParameterGroup:
    container = typing.get_origin(hint)
    items = typing.get_args(hint)
    is_fixed = all(map(_is_signed_type, items))
    if container is list:
        minimum, maximum = read_length_range(label, lengths)
        is_fixed = minimum == maximum and len(items) == 1
        items *= maximum
    if not is_fixed:
        raise InvalidInput(
            f"{label} has prices or signed messages, so it must have a fixed length and no "
            "other values",
            hint="write tuple[Price, Price], or Annotated[list[Price], Length(2)]",
        )
    return ParameterGroup(container, tuple(_resolve_value_type(label, item) for item in items))


def _check_coin_parameter(label: str, hint: object, app: type[MainUtxo]) -> None:
    """Raise `InvalidInput` if a parameter's type is a coin of another app."""
    if find_app_field_for_coin(app, hint):
        return
    for type_ in typing.get_args(hint) or (hint,):
        if (
            isinstance(type_, type)
            and issubclass(type_, Guarded)
            and type_ not in list_coin_classes(app)
        ):
            raise InvalidInput(
                f"{label} is a {type_.__name__}, which is not a coin of {app.__name__}",
                hint="define the coin's class inside the app's class; a single coin of another "
                "app needs exactly one field that names that app",
            )
    if typing.get_origin(hint) is list and get_hinted_coin_classes(typing.get_args(hint)[0]):
        coin = typing.get_args(hint)[0].__name__
        raise InvalidInput(
            f"{label} is a list of {coin}, but a method takes a fixed number of guarded coins",
            hint=f"write tuple[{coin}, {coin}] for two coins",
        )


def list_value_types(app: type[MainUtxo]) -> list[Any]:
    """Return the types of an app's parameters, of its coins' fields, and of its maps' entries."""
    methods = (app.start, *get_actions(app).values(), *get_view_methods(app).values())
    hints = [hint for method in methods for _, hint in iter_parameters(method, app)]
    hints += [part for hint in hints for part in getattr(hint, "parts", ())]
    for coin_class in (app, *list_coin_classes(app)):
        hints += get_fields(coin_class).values()
    for declared_map in get_maps(app).values():
        hints += [*declared_map.keys, *declared_map.values]
    return hints
