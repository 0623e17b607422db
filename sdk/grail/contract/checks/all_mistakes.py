"""Adds a class's other mistakes to its first error, so that one run reports them all.

These are all mistakes in declarations and syntax, and the first of each method. A method is not
traced if it uses something that has such a mistake. A class without a mistake costs nothing here.
"""

from __future__ import annotations

import warnings
from collections.abc import Callable, Collection, Iterator
from contextlib import contextmanager, suppress
from types import FunctionType
from typing import Any

from grail.contract.app_class.call import DEPLOY, STATE
from grail.contract.app_class.layout import find_reserved_names
from grail.contract.app_class.parameters import list_parameter_names, resolve_parameter_type
from grail.contract.app_class.utxo_classes import (
    Guarded,
    Held,
    MainUtxo,
    collect_app_code,
    get_actions,
    get_class_attributes,
    get_view_methods,
    list_nested_classes,
)
from grail.contract.checks import ignored_code, limits
from grail.contract.datatypes.declarations.methods import given_defaults
from grail.contract.datatypes.list_fields import Several, get_own_annotations
from grail.contract.execution import syntax
from grail.contract.execution.debug.printed_errors import blame_print
from grail.contract.reflection import class_lines, source
from grail.contract.reflection.instructions import summarize_bytecode
from grail.errors import InvalidInput
from grail.zk import location

MAX_SHOWN = 50
"""Maximum number of mistakes in one message."""

TraceClass = Callable[[type[MainUtxo], Collection[str]], object]
"""Traces a class without some of its methods. It raises inside `attribute_errors_to_method`."""


@contextmanager
def attribute_errors_to_method(app: type[MainUtxo], name: str) -> Iterator[None]:
    """Record on each `InvalidInput` raised in this block which method it belongs to."""
    try:
        yield
    except InvalidInput as error:
        vars(error)["_method"] = app.__name__, name
        blame_print(collect_app_code(app), error)
        raise


def append_other_mistakes(
    first_error: InvalidInput, app: type[MainUtxo], trace: TraceClass
) -> None:
    """Add the other mistakes of a class to an error's message, each with its hint."""
    search = _MistakeCollector(first_error, app)
    try:
        # Broken code may raise anything. That error comes by itself once the first is mended.
        with warnings.catch_warnings(action="ignore"), suppress(Exception):
            search.run(trace)
    finally:
        search.extend_first_error()


class _MistakeCollector:
    def __init__(self, first_error: InvalidInput, app: type[MainUtxo]) -> None:
        self._first_error = first_error
        self._app = app
        self._errors = {str(first_error): first_error}
        self._fields: set[str] = set()  # these and the next are wrongly declared
        self._invalid_members: set[str] = set()
        self._invalid_functions: set[FunctionType] = set()  # these have wrong syntax

    def run(self, trace: TraceClass) -> None:
        self._check_classes()
        self._check_parameters(self._app)
        for error in ignored_code.find_mistakes(collect_app_code(self._app)):
            self._add_error(error)
        for function, error in syntax.find_errors(collect_app_code(self._app)):
            self._invalid_functions.add(function)
            self._add_error(error)
        self._trace_methods(trace)

    def extend_first_error(self) -> None:
        first, *others = self._errors.values()
        if others:
            reported_errors = (first, *others)[:MAX_SHOWN]
            lines = [
                f"{error}\n  hint: {error.hint}" if error.hint else str(error)
                for error in reported_errors
            ]
            count_line = f"{self._app.__name__} has {len(self._errors)} mistakes"
            first.args = ("\n".join([*lines, count_line]), *first.args[1:])
            first.__notes__ = [note for note in first.__notes__ if not note.startswith("hint: ")]

    def _add_error(self, error: InvalidInput, line: class_lines.SourceLine | None = None) -> None:
        text = str(error)
        error = self._errors.setdefault(text, error)
        if line is not None:
            error.args = (f"{location.format_location(*line)}: {text}", *error.args[1:])

    def _check_classes(self) -> None:
        app = self._app
        for utxo_class in (app, *list_nested_classes(app, Held)):
            if utxo_class is not app and issubclass(utxo_class, MainUtxo):
                continue
            errors = [*_find_field_errors(utxo_class), *find_reserved_names(utxo_class)]
            for base, name, error in errors:
                self._add_error(error, class_lines.find_member_line(base, name))
                if utxo_class is not app:  # one invalid member makes the whole coin unusable
                    for attribute, value in get_class_attributes(app).items():
                        if value is utxo_class:
                            self._invalid_members.add(attribute)
                elif name in get_own_annotations(base):
                    self._fields.add(name)
                else:
                    self._invalid_members.add(name)

    def _check_parameters(self, app: type[MainUtxo]) -> None:
        for name, method in _collect_methods(app).items():
            for error in _find_parameter_errors(method, app):
                self._invalid_members.add(name)
                self._add_error(error)

    def _trace_methods(self, trace: TraceClass) -> None:
        code = collect_app_code(self._app)
        invalid_names = self._fields | self._invalid_members

        def can_trace(*methods: str) -> bool:
            callees = code.find_called_functions(*methods)
            used_names = set(methods)
            for callee in callees:
                used_names.update(summarize_bytecode(callee.__code__).attributes)
            has_valid_syntax = self._invalid_functions.isdisjoint(callees)
            return has_valid_syntax and invalid_names.isdisjoint(used_names)

        app = self._build_valid_subclass() if invalid_names else self._app
        names = {*get_actions(app), *get_view_methods(app)}
        pending = {name for name in names if can_trace(name, "before")}
        if app.start in code.named and can_trace("start"):
            pending.add(DEPLOY)
        pending.discard(self._get_failed_method(self._first_error))
        # A trace stops at its first error, so repeat it without each method that has failed.
        while pending:
            try:
                trace(app, {*names, DEPLOY, STATE} - pending)
            except InvalidInput as error:
                if self._get_failed_method(error) not in pending:
                    return
                self._add_error(error)
                pending.remove(self._get_failed_method(error))
            else:
                return

    def _get_failed_method(self, error: InvalidInput) -> str:
        app_name, name = vars(error).get("_method", ("", ""))
        return str(name) if app_name == self._app.__name__ else ""

    def _build_valid_subclass(self) -> Any:
        """Return a subclass without the invalid members, in which invalid fields are `int`."""
        members: dict[str, object] = dict.fromkeys(self._fields, 0)
        members["__annotations__"] = dict.fromkeys(self._fields, int)
        for name in self._invalid_members:
            members[name] = None
        app: Any = type(self._app.__name__, (self._app,), members)
        app.__module__ = self._app.__module__
        app.start = app.start or _empty_start
        for name, method in _collect_methods(app).items():  # it may take a coin that is gone now
            if any(_find_parameter_errors(method, app)):
                setattr(app, name, _empty_start if name == "start" else None)
        return app


def _empty_start(_pool: object, _tx: object) -> None:
    """Do nothing, in place of a `start` whose parameters are invalid."""


def _collect_methods(app: type[MainUtxo]) -> dict[str, Callable[..., object]]:
    methods = {"start": app.start, **get_actions(app), **get_view_methods(app)}
    return {name: method for name, method in methods.items() if callable(method)}


def _find_field_errors(utxo_class: type[Held]) -> Iterator[tuple[type, str, InvalidInput]]:
    """Check each field in isolation, and yield the class, name and error of each invalid one."""
    bases = [b for b in reversed(utxo_class.__mro__) if not source.is_foreign(b.__module__, "")]
    declaring_classes = {name: base for base in bases for name in get_own_annotations(base)}
    values = {name: value for base in bases for name, value in vars(base).items()}
    for name, base in declaring_classes.items():
        hint = get_own_annotations(base)[name]
        members = {n: v for n, v in values.items() if n not in declaring_classes and n in str(hint)}
        if name in values:
            value = values[name]
            members[name] = list(value.start[:1]) if isinstance(value, Several) else value
        members |= {"__annotations__": {name: hint}, "__module__": base.__module__}
        try:
            sdk_base = MainUtxo if issubclass(utxo_class, MainUtxo) else Guarded
            limits.check_fields(type(utxo_class.__name__, (sdk_base,), members))
        except InvalidInput as error:
            yield base, name, error


def _find_parameter_errors(
    method: Callable[..., object], app: type[MainUtxo]
) -> Iterator[InvalidInput]:
    try:
        names = list_parameter_names(method, app)
        types = {}
        for name in names:
            try:
                types[name] = resolve_parameter_type(method, app, name)
            except InvalidInput as error:
                yield error
        if len(types) == len(names):
            given_defaults(method, types)
    except InvalidInput as error:
        yield error
