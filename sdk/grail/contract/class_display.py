"""Shows an app's class, or an instance that is not deployed yet: its card and its `repr`.

It reads only the class's attributes and never compiles, so it also works for a class with mistakes.
"""

from __future__ import annotations

import inspect
import re
import reprlib
from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import MISSING, Field
from enum import Enum
from functools import partial
from types import MethodType
from typing import Annotated, Any, get_args, get_origin

from grail.contract.app_class.utxo_classes import (
    KEPT,
    MainUtxo,
    get_actions,
    get_view_methods,
    is_static,
    is_undeployed,
)
from grail.contract.datatypes.declarations.class_signature import iter_field_parameters
from grail.contract.datatypes.declarations.type_hints import resolve_type_hints
from grail.contract.datatypes.maps.declared import Map, Set
from grail.contract.datatypes.own_tokens.fields import Minted
from grail.contract.datatypes.values import I64, NOBODY, U64, U128, Seal
from grail.contract.reflection import source
from grail.display import Renderable
from grail.display.card_sections import MethodHelp, render_methods, render_summary
from grail.markup import Html, card, join, tag
from grail.protocol.charms.app import App, Contract

_PUBLIC_TYPE_NAMES: dict[object, str] = {U64: "U64", U128: "U128", I64: "I64"}


class ClassCard:
    """The `_repr_html_` of apps. IPython calls it on a class only if it is a bound method."""

    def __get__(self, instance: MainUtxo | None, app: type[MainUtxo]) -> Callable[[], str]:
        """Return the card's method, unless a mixin that follows `PooledApp` has its own."""
        subject = app if instance is None else instance
        return getattr(super(MainUtxo, subject), "_repr_html_", MethodType(_render_card, subject))


class _ValueFormatter(reprlib.Repr):
    """Formats a field's value briefly, without memory addresses, secrets or I/O."""

    def __init__(self) -> None:
        super().__init__()
        self.maxstring = self.maxlong = self.maxother = 80  # an address or a hash fits

    def repr_instance(self, x: Any, level: int) -> str:
        if isinstance(x, Enum):
            return f"{type(x).__name__}.{x.name}"
        if x is NOBODY:
            return "NOBODY"
        if x is ...:
            return "..."
        if x is None or isinstance(x, bool | float | str | bytes | Minted):
            return super().repr_instance(x, level)
        if isinstance(x, tuple):  # a record
            return type(x).__name__ + self.repr_tuple(x, level)
        if isinstance(x, App | Contract):
            return x.name or str(x)
        if isinstance(x, Renderable):  # a wallet, an app, or the receipt of a new token
            if name := getattr(x, "name", ""):
                return str(name)
            if token := getattr(x, "token", None):
                return self.repr1(token, level)
        return f"{type(x).__name__}(...)"


_format_value = _ValueFormatter().repr


def format_undeployed_app(app: MainUtxo) -> str:
    """Return a text such as `Exchange(btc=zkBTC, fee=30)`."""
    values = ", ".join(f"{name}={text}" for name, text in _format_given_values(app).items())
    return f"{type(app).__name__}({values})"


def _format_given_values(app: MainUtxo) -> dict[str, str]:
    """Format what an instance was given. Seals and arguments of `start` may be secret."""
    fields = _list_fields(type(app))
    values = dict(vars(app)["_given"]) if is_undeployed(app) else {}
    values |= {name: value for name, value in vars(app).items() if name in fields}
    hints = {}
    with suppress(Exception):  # an annotation with a mistake can raise anything
        hints = resolve_type_hints(type(app))
    return {
        name: _format_value(value) if hints.get(name, Seal) is not Seal else "..."
        for name, value in values.items()
    }


def _list_fields(app: type[MainUtxo]) -> dict[str, inspect.Parameter]:
    hidden_names = {*KEPT, *source.APP_HOOKS}
    fields = {field.name: field for field in iter_field_parameters(app, hidden_names)}
    with suppress(Exception):  # an annotation with a mistake can raise anything
        hints = resolve_type_hints(app)  # they lack the class's constants
        return {name: field for name, field in fields.items() if name in hints}
    return fields


def _format_type(hint: Any) -> str:
    """Format an annotation as authors write it."""
    if hint is inspect.Parameter.empty:
        return ""
    if isinstance(hint, str):
        return re.sub(r"\bgrail\.", "", hint)
    origin = get_origin(hint)
    arguments = [_format_type(argument) for argument in get_args(hint)]
    if origin is Annotated:
        return arguments[0]
    if origin is not None:
        name = _format_type(origin)
        return " | ".join(arguments) if "Union" in name else f"{name}[{', '.join(arguments)}]"
    if hint is type(None):
        return "None"
    if isinstance(hint, type) and hint in _PUBLIC_TYPE_NAMES:
        return _PUBLIC_TYPE_NAMES[hint]
    return getattr(hint, "__name__", "") or _format_value(hint)


def _describe_method(name: str, method: Callable[..., object], skipped: int) -> MethodHelp:
    """`skipped` counts the parameters that callers do not give: `self`, and perhaps `tx`."""
    parameters = list(inspect.signature(method).parameters.values())[skipped:]
    types = {parameter.name: _format_type(parameter.annotation) for parameter in parameters}
    return MethodHelp(name, types, method.__doc__ or "")


def _render_card(app: MainUtxo | type[MainUtxo]) -> str:
    return card.render("app", partial(_iter_card_parts, app))


def _iter_card_parts(app: MainUtxo | type[MainUtxo]) -> Iterator[Html]:
    app_class = app if isinstance(app, type) else type(app)
    name = app_class.__name__
    badge = card.badge("app class") if app is app_class else card.badge("not deployed", "warn")
    about = render_summary(vars(app_class).get("__doc__") or "")
    yield card.heading(name, badge, icon=card.avatar(name), note=about)

    given = {} if isinstance(app, type) else _format_given_values(app)
    fields = _list_fields(app_class)
    rows = [_render_field(field, given.get(field.name)) for field in fields.values()]
    yield card.section("Fields", card.pairs(rows), count=len(rows), is_open=True)

    actions = [_describe_method(*item, skipped=2) for item in get_actions(app_class).items()]
    yield render_methods("Actions", actions)
    views = [
        _describe_method(name, method, skipped=0 if is_static(app_class, name) else 1)
        for name, method in get_view_methods(app_class).items()
    ]
    yield render_methods("View methods", views)
    yield _render_deploy(app_class)


def _is_required(field: inspect.Parameter) -> bool:
    default = field.default
    if isinstance(default, Field):
        return default.default is MISSING and default.default_factory is MISSING
    if isinstance(default, list):
        return any(item is ... for item in default)
    if isinstance(default, Map | Set):
        return default.is_given
    return default is field.empty


def _render_field(field: inspect.Parameter, given: str | None) -> tuple[Html, str]:
    label = tag("code", tag("b", field.name), f": {_format_type(field.annotation)}")
    if given is not None:
        return label, given
    if _is_required(field):
        return label, tag("span", "required", class_="warn")
    default = field.default.default if isinstance(field.default, Field) else field.default
    if isinstance(default, Map | Set) or (isinstance(default, dict | set) and not default):
        return label, tag("small", "starts empty")
    text = "" if default is MISSING else _format_value(default)
    return label, join(text, tag("small", "default"), separator=" ")


def _render_deploy(app: type[MainUtxo]) -> Html:
    names = [name for name, field in _list_fields(app).items() if _is_required(field)]
    constructor = source.unwrap_function(inspect.getattr_static(app, "__init__"))
    if constructor and source.is_outside_sdk(constructor) and not source.is_generated(constructor):
        names = list(_describe_method("__init__", constructor, skipped=1).parameters)
    start = _describe_method("start", app.start, skipped=2)
    instance = f"{app.__name__}({', '.join(f'{name}=…' for name in names)})"
    arguments = [instance, *(f"{name}=…" for name in start.parameters)]
    call = tag("code", f"wallet.deploy({', '.join(arguments)})")
    start = start._replace(docstring=start.docstring or "Runs once, with the arguments of deploy.")
    table = card.pairs([start.render_row()] if start.parameters else [])
    return card.section("Deploy", tag("p", call), table, preview=call)
