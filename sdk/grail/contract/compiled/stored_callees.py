"""Finds the actions that an app will call on an argument, once it has stored that in a field.

A description does not name a parameter's interface. But its execution paths show which field each
call through an interface reads, and into which fields an argument flows. So this also works without
the app's class. It does not follow an argument into a map.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator

from grail.contract.app_class.other_apps.links import Invoke
from grail.contract.circuits.sliced_bytes import read_program
from grail.contract.compiled.description import Description, Method
from grail.contract.compiled.execution_paths import ExecutionPath
from grail.contract.compiled.stored_payees import locate_field, trace_inputs

type FieldPlace = tuple[object, object]
"""The kind of a coin, and the index of one of its fields."""


def find_later_calls(app: Description, method: Method, argument: str) -> set[str]:
    """Return the signatures that the app calls on the fields that may get a method's argument."""
    signatures = set[str]()
    called_fields = _find_called_fields(app)
    for path in _iter_paths([method]):
        program = read_program(path.raw)
        for coin in path.coins:
            for index, value in enumerate(coin.fields):
                called = called_fields.get((coin.kind, index))
                if called and argument in trace_inputs(path, program, [value]):
                    signatures |= called
    return signatures


def _find_called_fields(app: Description) -> dict[FieldPlace, set[str]]:
    """Return the signatures that the app's own code calls on the app in each field."""
    signatures = defaultdict[FieldPlace, set[str]](set)
    for path in _iter_paths(app.methods.values()):
        for request in path.links.requests:
            if not isinstance(request, Invoke) or request.route:  # with a route, a callee calls
                continue
            for source in trace_inputs(path, read_program(path.raw), [request.app]):
                if place := locate_field(source):
                    signatures[place].add(request.signature)
    return signatures


def _iter_paths(methods: Iterable[Method]) -> Iterator[ExecutionPath]:
    for method in methods:
        yield from (path for path in method.paths if isinstance(path, ExecutionPath))
