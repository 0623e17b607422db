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

from grail.contract import source, syntax
from grail.contract.call import DEPLOY, STATE
from grail.contract.checks import ignored_code, limits
from grail.contract.held import (
    Guarded,
    Held,
    Pooled,
    actions_of,
    attributes_of,
    classes_in,
    code_of,
    given_defaults,
    parameter_names,
    parameter_type,
    questions_of,
    taken_names,
)
from grail.contract.list_fields import Several, annotations_of
from grail.contract.reflection import class_lines
from grail.contract.reflection.instructions import summary
from grail.errors import InvalidInput
from grail.zk import location

MAX_SHOWN = 50
"""Maximum number of mistakes in one message."""

Trace = Callable[[type[Pooled], Collection[str]], object]
"""Traces a class without some of its methods. It raises inside `of_method`."""


@contextmanager
def of_method(app: type[Pooled], name: str) -> Iterator[None]:
    """Mark an error of this block as one of this method."""
    try:
        yield
    except InvalidInput as error:
        vars(error)["_method"] = app.__name__, name
        raise


def complete(first: InvalidInput, app: type[Pooled], trace: Trace) -> None:
    """Add the other mistakes of a class to an error's message, each with its hint."""
    search = _Search(first, app)
    try:
        # Broken code may raise anything. That error comes by itself once the first is mended.
        with warnings.catch_warnings(action="ignore"), suppress(Exception):
            search.run(trace)
    finally:
        search.report()


class _Search:
    def __init__(self, first: InvalidInput, app: type[Pooled]) -> None:
        self._first, self._app = first, app
        self._errors = {str(first): first}
        self._fields: set[str] = set()  # these and the next are wrongly declared
        self._members: set[str] = set()
        self._functions: set[FunctionType] = set()  # these have wrong syntax

    def run(self, trace: Trace) -> None:
        self._check_classes()
        self._check_parameters(self._app)
        for error in ignored_code.mistakes(code_of(self._app)):
            self._add(error)
        for function, error in syntax.mistakes(code_of(self._app)):
            self._functions.add(function)
            self._add(error)
        self._trace_methods(trace)

    def report(self) -> None:
        first, *others = self._errors.values()
        if others:
            shown = (first, *others)[:MAX_SHOWN]
            lines = [f"{each}\n  hint: {each.hint}" if each.hint else str(each) for each in shown]
            count = f"{self._app.__name__} has {len(self._errors)} mistakes"
            first.args = ("\n".join([*lines, count]), *first.args[1:])
            first.__notes__ = [each for each in first.__notes__ if not each.startswith("hint: ")]

    def _add(self, error: InvalidInput, line: class_lines.Line | None = None) -> None:
        text = str(error)
        error = self._errors.setdefault(text, error)
        if line is not None:
            error.args = (f"{location.place(*line)}: {text}", *error.args[1:])

    def _check_classes(self) -> None:
        app = self._app
        for held in (app, *classes_in(app, Held)):
            if held is not app and issubclass(held, Pooled):
                continue
            for base, name, error in (*_wrong_fields(held), *taken_names(held)):
                self._add(error, class_lines.line_of(base, name))
                if held is app:
                    (self._fields if name in annotations_of(base) else self._members).add(name)
                else:
                    self._members |= {n for n, value in attributes_of(app).items() if value is held}

    def _check_parameters(self, app: type[Pooled]) -> None:
        for name, method in _methods(app).items():
            for error in _wrong_parameters(method, app):
                self._members.add(name)
                self._add(error)

    def _trace_methods(self, trace: Trace) -> None:
        code, wrong = code_of(self._app), self._fields | self._members

        def is_sound(*methods: str) -> bool:
            called = code.called_by(*methods)
            used = {*methods}.union(*(summary(each.__code__).attributes for each in called))
            return self._functions.isdisjoint(called) and wrong.isdisjoint(used)

        app = self._stand_in() if wrong else self._app
        names = {*actions_of(app), *questions_of(app)}
        waiting = {name for name in names if is_sound(name, "before")}
        waiting |= {DEPLOY} if app.start in code.named and is_sound("start") else set()
        waiting.discard(self._method_of(self._first))
        while waiting:
            try:
                trace(app, {*names, DEPLOY, STATE} - waiting)
            except InvalidInput as error:
                if self._method_of(error) not in waiting:
                    return
                self._add(error)
                waiting.remove(self._method_of(error))
            else:
                return

    def _method_of(self, error: InvalidInput) -> str:
        app, name = vars(error).get("_method", ("", ""))
        return str(name) if app == self._app.__name__ else ""

    def _stand_in(self) -> Any:
        """Return a subclass without the wrong members, in which each wrong field is a number."""
        members: dict[str, object] = dict.fromkeys(self._fields, 0)
        members |= {"__annotations__": dict.fromkeys(self._fields, int)}
        app: Any = type(self._app.__name__, (self._app,), members | dict.fromkeys(self._members))
        app.__module__, app.start = self._app.__module__, app.start or _no_start
        for name, method in _methods(app).items():  # it may take a coin that is gone now
            if any(_wrong_parameters(method, app)):
                setattr(app, name, _no_start if name == "start" else None)
        return app


def _no_start(_pool: object, _tx: object) -> None:
    """Stands for a `start` whose parameters are wrong."""


def _methods(app: type[Pooled]) -> dict[str, Callable[..., object]]:
    methods = {"start": app.start, **actions_of(app), **questions_of(app)}
    return {name: method for name, method in methods.items() if callable(method)}


def _wrong_fields(held: type[Held]) -> Iterator[tuple[type, str, InvalidInput]]:
    """Yield the class, the name and the error of each wrong field, tried in a class of its own."""
    bases = [b for b in reversed(held.__mro__) if not source.is_foreign(b.__module__, "")]
    declared = {name: base for base in bases for name in annotations_of(base)}
    values = {name: value for base in bases for name, value in vars(base).items()}
    for name, base in declared.items():
        hint = annotations_of(base)[name]
        members = {n: v for n, v in values.items() if n not in declared and n in str(hint)}
        if name in values:
            value = values[name]
            members[name] = [*value.start[:1]] if isinstance(value, Several) else value
        members |= {"__annotations__": {name: hint}, "__module__": base.__module__}
        try:
            kind = Pooled if issubclass(held, Pooled) else Guarded
            limits.check_fields(type(held.__name__, (kind,), members))
        except InvalidInput as error:
            yield base, name, error


def _wrong_parameters(method: Callable[..., object], app: type[Pooled]) -> Iterator[InvalidInput]:
    try:
        names, types = parameter_names(method, app), {}
        for name in names:
            try:
                types[name] = parameter_type(method, app, name)
            except InvalidInput as error:
                yield error
        if len(types) == len(names):
            given_defaults(method, types)
    except InvalidInput as error:
        yield error
