"""Finds each `Private` that protects nothing. Only an action's own parameters are checked."""

from __future__ import annotations

import ast
import dataclasses
import inspect
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from itertools import product
from types import FunctionType
from typing import NamedTuple

from grail.contract.app_class.call import DEPLOY
from grail.contract.app_class.layout import Layout
from grail.contract.app_class.parameters import (
    find_private_parameters,
    is_declared_private,
    iter_parameters,
    list_parameter_names,
)
from grail.contract.app_class.secret import Secret
from grail.contract.app_class.utxo_classes import MainUtxo, get_actions
from grail.contract.checks.privacy.dataflow import Dataflow, get_parameter_name
from grail.contract.datatypes.list_fields import get_own_annotations
from grail.contract.datatypes.maps.hashes import Note
from grail.contract.execution import branches
from grail.contract.execution.traced.call import TracedCall
from grail.contract.execution.traced.changes import flatten_to_elements
from grail.contract.execution.tracer_checks.observations import observe_methods
from grail.contract.language.doubts import Leak
from grail.contract.language.private import is_private
from grail.contract.reflection import source
from grail.zk.circuit import Field


class _Annotation(NamedTuple):
    """A `Private` in a function. `node` has the annotated value, if the function has source."""

    function: FunctionType
    name: str
    line: tuple[str, int]
    node: ast.arg | ast.expr | None


def find_unchecked_annotations(
    layout: Layout, runs: Mapping[str, Sequence[TracedCall]]
) -> Iterator[Leak]:
    """Yield the `Private` annotations of helpers, bases and constructors that no check enforces."""
    app = layout.app
    yield from _find_constructor_annotations(app)
    annotations = [
        each for function in layout.code.functions for each in _iter_annotations(function, app)
    ]
    for action, method in {"start": app.start, **get_actions(app)}.items():
        yield from _find_dropped_annotations(app, action, method)
        called = layout.code.find_called_functions(action) if annotations else []
        reached = [each for each in annotations if each.function in called]
        if not reached:
            continue
        if not find_private_parameters(method, app):
            yield from (_make_leak(each, action, "its value", app) for each in reached)
        elif (name := DEPLOY if action == "start" else action) in runs:
            inner = [each for each in reached if not _is_parameter_of(each, method)]
            for annotation, parameter in _find_public_values(layout, name, inner):
                yield _make_leak(annotation, action, parameter, app)


def _is_parameter_of(annotation: _Annotation, method: Callable[..., object]) -> bool:
    function = inspect.unwrap(method)
    is_inside = inspect.unwrap(annotation.function) is function
    return is_inside and annotation.line == source.locate_function(annotation.function)


def _make_leak(annotation: _Annotation, action: str, subject: str, app: type[MainUtxo]) -> Leak:
    function = annotation.function
    alternative = "delete this annotation"
    if any(_is_parameter_of(annotation, method) for method in get_actions(app).values()):
        alternative = "move the shared code into a helper without Private"
    return Leak(
        annotation.line,
        f"{annotation.name} is Private in {function.__name__}, but {action} may publish it: "
        "only the parameters of an action are checked",
        f"declare {subject} as a Private parameter of {action}; if it is public there, "
        f"{alternative}",
    )


def _find_public_values(
    layout: Layout, name: str, annotations: Sequence[_Annotation]
) -> Iterator[tuple[_Annotation, str]]:
    """Yield each annotation whose value comes from public parameters alone, with one of them."""
    if not annotations:
        return
    paths: branches.TracedPaths = []
    observed = observe_methods(
        layout, lambda: paths.extend(branches.find_execution_paths(layout, name, trial=True))
    )
    for call, annotation in product(branches.list_successful_calls(paths), annotations):
        types = dict(iter_parameters(call.method, layout.app))
        protected = {parameter for parameter, type_ in types.items() if type_ in (Note, Secret)}
        protected.update(find_private_parameters(call.method, layout.app))
        function, _, _, node = annotation
        values = observed.list_values(function, node) if node else []
        elements = [each for each in _iter_elements(values) if each.circuit is call.circuit]
        flow = Dataflow.from_parameters(call, types)
        for element in elements:
            origins = {get_parameter_name(each.input) for each in flow.find_sources(element)}
            if origins and origins.isdisjoint(protected):
                yield annotation, min(origins)


def _iter_elements(value: object) -> Iterator[Field]:
    for part in flatten_to_elements(value):
        if isinstance(part, Field):
            yield part
        elif dataclasses.is_dataclass(part):
            yield from _iter_elements([getattr(part, f.name) for f in dataclasses.fields(part)])


def _find_constructor_annotations(app: type[MainUtxo]) -> Iterator[Leak]:
    """`__init__` runs as plain Python before a deploy, so no trace shows what it stores."""
    for function in _list_definitions(app, "__init__"):
        for name in _list_private_parameters(function, app):
            yield Leak(
                source.locate_function(function),
                f"{name} is Private in __init__, but the fields that it assigns are public",
                "take the value as a Private parameter of start; if it is public, delete this "
                "annotation",
            )


def _find_dropped_annotations(
    app: type[MainUtxo], action: str, method: Callable[..., object]
) -> Iterator[Leak]:
    """Find the parameters that are `Private` in a base or an interface, but not in the override."""
    for overridden in _list_definitions(app, action)[1:]:
        for base_name in _list_private_parameters(overridden, app):
            names = list_parameter_names(method, app)
            base_names = list_parameter_names(overridden, app)
            pairs = zip(base_names, names, strict=False)
            renamed = {old: new for old, new in pairs if old not in names and new not in base_names}
            name = renamed.get(base_name, base_name)
            if name in names and not is_declared_private(method, app, name):
                yield Leak(
                    source.locate_function(method),
                    f"{base_name} is Private in {overridden.__qualname__}, but this override may "
                    "publish it",
                    f"declare {name} as Private here too; to publish it, use grail.reveal({name})",
                )


def _list_definitions(app: type[MainUtxo], name: str) -> list[FunctionType]:
    """Return a method, and then those that it overrides."""
    members = (vars(base).get(name) for base in app.__mro__)
    return [member for member in members if inspect.isfunction(member)]


def _iter_annotations(function: FunctionType, app: type[MainUtxo]) -> Iterator[_Annotation]:
    """Yield a function's `Private` parameters, and those of its variables and inner functions."""
    tree = source.parse_function(function)
    signature = ast.walk(tree.args) if tree else ()
    arguments = {node.arg: node for node in signature if isinstance(node, ast.arg)}
    for name in _list_private_parameters(function, app):
        yield _Annotation(function, name, source.locate_function(function), arguments.get(name))
    file = function.__code__.co_filename
    for node in ast.walk(tree) if tree else ():
        match node:
            case ast.arg(name, ast.expr() as hint) if node is not arguments.get(name):
                if _names_private(function, hint):
                    yield _Annotation(function, name, (file, node.lineno), node)
            case ast.AnnAssign(target, hint, value) if _names_private(function, hint):
                yield _Annotation(function, ast.unparse(target), (file, node.lineno), value)


def _names_private(function: FunctionType, hint: ast.expr) -> bool:
    """Return whether an annotation inside a function's body names `Private`, or an alias of it."""

    def look_up(node: ast.AST) -> object:
        match node:
            case ast.Name(name):
                return source.resolve_name(function, name)
            case ast.Attribute(parent, name) if inspect.ismodule(module := look_up(parent)):
                return getattr(module, name, None)
        return None

    return any(is_private(look_up(node)) for node in ast.walk(hint))


def _list_private_parameters(function: FunctionType, app: type[MainUtxo]) -> list[str]:
    names = []
    with suppress(NameError):  # Python 3.14 evaluates annotations only now
        for name in get_own_annotations(function):
            with suppress(Exception):  # the annotations of a helper may be anything
                if name != "return" and is_declared_private(function, app, name):
                    names.append(name)
    return names
