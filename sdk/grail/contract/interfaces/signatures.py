"""Reads from an app's class which actions it offers to other apps, and which classes it deploys."""

from __future__ import annotations

import inspect
import typing
from collections.abc import Callable, Collection, Mapping, Sequence
from types import NoneType, SimpleNamespace
from typing import Any, NamedTuple

from grail.contract import source
from grail.contract.bytes32.traced import Split
from grail.contract.declarations.app_code import TX, AppCode
from grail.contract.declarations.app_values import AppId, has_interface
from grail.contract.declarations.stored_names import stored_name
from grail.contract.declarations.type_hints import type_hints
from grail.contract.forms.packed import is_form
from grail.contract.held import (
    FIELD_CLASSES,
    Held,
    Layout,
    Pooled,
    actions_of,
    apps_of,
    attributes_of,
    code_of,
    coins_in,
    fields_of,
    maps_of,
    own_tokens_of,
    parameters,
    place,
    questions_of,
)
from grail.contract.language import public_names
from grail.contract.list_fields import annotations_of
from grail.contract.reflection.instructions import summary
from grail.contract.values import misused
from grail.display.user_input import as_given
from grail.errors import InvalidInput
from grail.protocol.charms.fact_list import MAX_CHILDREN

MAX_VALUES = 14
"""Maximum number of field elements in the arguments and results of one call: one Poseidon hash."""

_RESERVED = frozenset({"assigned", "element", "field", "number", "own_token", "ref", "token"})


class Signature(NamedTuple):
    """An action of an interface. `shape` is None for at most one result, else a tuple's type."""

    name: str
    parameters: Mapping[str, Any]
    results: tuple[Any, ...]
    shape: Any = None

    @property
    def text(self) -> str:
        """What the caller and the callee must agree on, such as `on_swap(Number)Number`."""
        given, results = (
            ",".join(stored_name(each) for each in types)
            for types in (self.parameters.values(), self.results)
        )
        return f"{self.name}({given}){results}"

    @property
    def written(self) -> str:
        """The action with the types that authors write, such as `on_swap(U64, bool) -> U64`."""
        given, results = (
            ", ".join(map(public_names.type_name, types))
            for types in (self.parameters.values(), self.results)
        )
        return f"{self.name}({given})" + f" -> {results}" * bool(results)

    def values(self, result: object) -> Sequence[Any]:
        """Return the single values of what a method has returned. Raises `InvalidInput`."""
        found = () if result is None else result if isinstance(result, tuple) else (result,)
        if len(found) != len(self.results):
            raise InvalidInput(
                f"{self.name} returns {len(found)} values, but its interface declares "
                f"{len(self.results)}",
                hint="return what the interface declares, on every path",
            )
        return found

    def explain_swapped_results(self, app: type, returned: type) -> str:
        """Return a warning if a `NamedTuple` has a declared result in another place, or else ""."""
        names = getattr(returned, "_fields", ())
        declared = getattr(self.shape, "_fields", ())
        for sent, received in zip(names, declared, strict=False):
            if sent != received and sent in declared:
                return (
                    f"{app.__name__}.{self.name} returns ({', '.join(names)}), but its interface "
                    f"declares ({', '.join(declared)}). Results are passed by position, so its "
                    f"{sent} arrives as {received}. Return the interface's {self.shape.__name__}"
                )
        return ""

    def result(self, values: Sequence[Any]) -> Any:
        """The reverse of `values`."""
        return next(iter(values), None) if self.shape is None else tuple.__new__(self.shape, values)


def offered_by(declared: type) -> dict[str, Signature]:
    """Return the actions of an interface, or of the interfaces from which an app's class derives.

    Raises `InvalidInput` for a faulty interface, and for a class that does not implement one.
    """
    found: dict[str, Signature] = {}
    bases: Any = (b for b in declared.__mro__ if has_interface(b) and not issubclass(b, Held))
    for interface in bases:
        if fields := annotations_of(interface):
            raise InvalidInput(
                f"{interface.__name__}.{min(fields)}: an interface has only actions, and no fields",
                hint="let an action return the value",
            )
        for name, method in actions_of(interface).items():
            wanted = found[name] = _signature(interface, method)
            if issubclass(declared, Held):
                _check_implements(declared, interface, wanted)
    return found


def _signature(declared: Any, method: Callable[..., object]) -> Signature:
    name, given = method.__name__, dict(parameters(method, declared))
    hint = SimpleNamespace(__annotations__={"return": annotations_of(method).get("return")})
    outer = inspect.unwrap(method).__globals__
    result = type_hints(hint, outer, {declared.__name__: declared, **attributes_of(declared)})
    parts, shape = _parts(result["return"])
    results = tuple(FIELD_CLASSES.get(each) for each in parts)
    what = f"{place(method)}: {declared.__name__}.{name}"
    is_value = all(each in FIELD_CLASSES for each in given.values())
    is_value = is_value and not any(map(is_form, (*given.values(), *parts)))
    if not is_value or any(each is None or issubclass(each, Split) for each in results):
        raise InvalidInput(
            f"{what} takes or returns something that no call through an interface can pass",
            hint="use single values, such as U64, bool, str, Owner, Token or an app; a result may "
            "be a tuple of them, without a Bytes32 or a long text",
        )
    types = {each: FIELD_CLASSES[hint] for each, hint in given.items()}
    count = sum(getattr(each, "COUNT", 1) for each in types.values()) + len(results)
    if count > MAX_VALUES:
        raise InvalidInput(
            f"{what} takes and returns {count} values, expected at most {MAX_VALUES}",
            hint="pass fewer; a Bytes32 counts twice",
        )
    if name in _RESERVED:
        raise InvalidInput(
            f"{what}: an app as a value has this name already", hint="choose another"
        )
    return Signature(name, types, results, shape)


def annotated_shape(app: type, name: str) -> Any:
    """Return the tuple class that an app's own external action is annotated to return, or None."""
    return _signature(app, getattr(app, name)).shape


def _parts(hint: Any) -> tuple[Sequence[Any], Any]:
    if typing.get_origin(hint) is tuple:
        return typing.get_args(hint), tuple
    if isinstance(hint, type) and hasattr(hint, "_fields"):
        return [*type_hints(hint).values()], hint
    return ((), None) if hint is NoneType else ((hint,), None)


def _check_implements(app: Any, interface: type, wanted: Signature) -> None:
    method, what = getattr(app, wanted.name), f"{interface.__name__}.{wanted.name}"
    if method is getattr(interface, wanted.name) or wanted.name not in actions_of(app):
        raise InvalidInput(
            f"{app.__name__} does not implement {what}",
            hint=f"write it under @action, and name the interface last: (PooledApp, "
            f"{interface.__name__})",
        )
    own = _signature(app, method)._replace(name=wanted.name)
    if "return" not in annotations_of(method):
        own = own._replace(results=wanted.results)
    if own.text != wanted.text:
        raise InvalidInput(
            f"{place(method)}: {app.__name__} has {own.written}, but {what} is {wanted.written}",
            hint="give both the same types, in the same order",
        )


def signature_of(declared: type, name: str) -> Signature:
    """Return an action that can be called on an app value. Raises `InvalidInput`."""
    if (found := offered_by(declared).get(name)) is None:
        misused(
            f"{declared.__name__}.{name} is in no interface, and only such an action can be "
            "called on an app that is not fixed at the deploy",
            f"declare it in a grail.Interface, and let {declared.__name__} derive from that",
        )
    return found


def children_of(app: type[Pooled], code: AppCode | None = None) -> list[type[Pooled]]:
    """Return the classes that an app may deploy: those of other apps that its code names."""
    code = code or code_of(app)
    is_named = any("deploy" in summary(each.__code__).names for each in code.named)
    if not is_named and not code.may_read(TX, "deploy"):
        return []
    named = [
        *attributes_of(app).values(),
        *(v for each in code.named for v in source.used_by(each)),
    ]
    named += code.other_apps if code.may_read(TX, "deploy") else ()
    classes = (each for each in named if isinstance(each, type) and issubclass(each, Pooled))
    return [each for each in dict.fromkeys(classes) if each not in app.__mro__]


def app_fields_of(app: type[Pooled]) -> dict[str, type]:
    """Return the pool's fields whose values are apps, each with its class or interface."""
    return {name: type_.OF for name, type_ in fields_of(app).items() if issubclass(type_, AppId)}


def interface_in(written_as: object) -> type | None:
    """Return the second argument of `net.app` if it is an interface. Raises `InvalidInput`."""
    if written_as is None or (isinstance(written_as, type) and issubclass(written_as, Pooled)):
        return None
    if not (isinstance(written_as, type) and has_interface(written_as)):
        raise InvalidInput(
            f"got {as_given(written_as, 60)}, expected a class of an app, or an interface",
            hint='give the class itself: net.app("FUND", Fund)',
        )
    return written_as


def check_offers(what: str, declared: type, name: str, offers: Collection[str] | None) -> None:
    """Raise `InvalidInput` unless an app has a type's actions. `offers` is None for a token."""
    if offers is None:
        raise InvalidInput(
            f"{what}: got the token {name}, expected an app",
            hint=f"deploy an app of {declared.__name__} first, and give the result",
        )
    if lacks := [each.written for each in offered_by(declared).values() if each.text not in offers]:
        raise InvalidInput(
            f"{what}: {name} does not offer {', '.join(lacks)}",
            hint=f"give an app whose class derives from {declared.__name__}",
        )


def is_open(app: type[Pooled], code: AppCode | None = None) -> bool:
    """Return whether a method of an app can get hold of an app as a value."""
    methods = (app.start, *actions_of(app).values(), *questions_of(app).values())
    hints = [hint for method in methods for _, hint in parameters(method, app)]
    hints += [part for hint in hints for part in getattr(hint, "parts", ())]
    hints += [type_ for held in (app, *coins_in(app)) for type_ in fields_of(held).values()]
    hints += [part for each in maps_of(app).values() for part in (*each.keys, *each.values)]
    has_value = any(isinstance(each, type) and issubclass(each, AppId) for each in hints)
    return has_value or bool(children_of(app, code)) or any(map(is_open, apps_of(app).values()))


def read_into(layout: Layout) -> None:
    """Tell a layout what its app offers and deploys. Raises `InvalidInput`."""
    if children_of(layout.app, layout.code):
        check_children(layout.app)
    layout.offers, layout.is_open = offered_by(layout.app), is_open(layout.app, layout.code)
    layout.any_token |= layout.is_open


def check_children(app: type[Pooled], above: tuple[type[Pooled], ...] = ()) -> None:
    """Raise `InvalidInput` if classes deploy each other in a cycle, or if they are too many."""
    if len(children := children_of(app)) > MAX_CHILDREN:
        raise InvalidInput(
            f"{app.__name__} deploys {len(children)} classes, expected at most {MAX_CHILDREN}",
            hint="split it into two factories",
        )
    for child in children:
        if child in above:
            raise InvalidInput(
                f"{app.__name__} and {child.__name__} deploy each other, so the id of each would "
                "have to contain the other's",
                hint="let only one of them deploy",
            )
        check_children(child, (*above, app))


def check_child(child: type[Pooled]) -> None:
    """Raise `InvalidInput` for a class whose deploy needs more than one transaction can give."""
    if own_tokens_of(child):
        misused(
            f"{child.__name__} has a grail.OwnToken(), whose deploy takes several transactions",
            "deploy it from a wallet, and give it to this app",
        )
    for name in (name for name, of in maps_of(child).items() if of.is_given):
        misused(
            f"{child.__name__}.{name} takes first entries, which would give each child other rules",
            "write `= {}`, and fill it in `start`",
        )
