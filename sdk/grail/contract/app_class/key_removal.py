"""Decides from which maps `del` removes a key. In all others it writes the empty value.

A map removes keys if its author asks for that, or if the app both deletes from it and looks for its
keys. Ids depend on this choice.
Only a trace shows what an app does. The compiler notes its result here, for runs as plain Python.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Sequence
from contextvars import Context
from types import CodeType
from weakref import WeakKeyDictionary

from grail.contract.app_class.layout import Layout
from grail.contract.app_class.utxo_classes import MainUtxo, collect_app_code, get_maps
from grail.contract.datatypes.declarations.app_code import AppCode
from grail.contract.datatypes.maps.declared import Declared
from grail.contract.datatypes.maps.recorder import Recorder
from grail.contract.language.doubts import Doubt
from grail.contract.reflection.instructions import summarize_bytecode

_trace_results: WeakKeyDictionary[type[MainUtxo], tuple[list[CodeType], Collection[str]]] = (
    WeakKeyDictionary()
)
"""For each class, its code at its last trace, and the maps that must remove keys."""

_soft_deletes: WeakKeyDictionary[type[MainUtxo], dict[str, tuple[str, int]]] = WeakKeyDictionary()
"""For each class, the maps in which a deleted key stays, each with a line that deletes."""

_maps_by_layout: WeakKeyDictionary[Layout, dict[str, Declared]] = WeakKeyDictionary()


def find_maps_needing_removal(runs: Sequence[Recorder]) -> frozenset[str]:
    """Return the maps in which these runs could find a key that one of them has deleted."""
    searched = {name for run in runs for name in run.finds}
    counted = {name for run in runs for name in run.counted}
    deleted = {name for run in runs for name in run.deletes}
    emptied = {name for run in runs for name in run.emptied}
    return frozenset((searched & deleted) | (counted & emptied))


def has_soft_deletes(runs: Sequence[Recorder]) -> bool:
    """Return whether these runs delete from a map in which none of them looks for a key."""
    deleted = {name for run in runs for name in run.deletes}
    return not deleted <= find_maps_needing_removal(runs)


def find_deleting_methods(code: AppCode, methods: Collection[str]) -> Collection[str]:
    """Return those of an app's methods that may delete a key; all, if its code does not tell."""
    deleting = {function for function in code.reachable if _may_delete(function.__code__)}
    callees = {name: code.find_called_functions(name, "before") for name in methods}
    if code.has_dynamic_lookup or code.reaches_library or deleting.difference(*callees.values()):
        return methods
    return [name for name in methods if deleting.intersection(callees[name])]


def resolve_maps(layout: Layout, removing: Collection[str] | None = None) -> dict[str, Declared]:
    """Return an app's maps. The first call fixes which remove keys: by default, as traced."""
    resolved = _maps_by_layout.get(layout)
    if resolved is None:
        if removing is None:
            _, removing = _trace_results.get(layout.app, ([], ()))
        resolved = {}
        for name, declaration in get_maps(layout.app).items():
            resolved[name] = declaration.removing() if name in removing else declaration
        _maps_by_layout[layout] = resolved
    return resolved


def list_plain_maps(app: type[MainUtxo]) -> list[str]:
    """Return the maps for which only a trace tells whether they remove keys."""
    shapes = (declaration.shape for declaration in get_maps(app).values())
    return [shape.name for shape in shapes if not shape.is_set and not shape.removes]


def record_trace(
    app: type[MainUtxo], runs: Sequence[Recorder], undecided: Collection[str] = ()
) -> None:
    """Remember the result of a trace. The maps that it has left `undecided` remove keys."""
    if get_maps(app):
        removing = find_maps_needing_removal(runs).union(undecided)
        has_deletes = removing or has_soft_deletes(runs)
        _trace_results[app] = _list_code_objects(app) if has_deletes else [], removing
        _soft_deletes[app] = {
            n: line for run in runs for n, line in run.deletes.items() if n not in removing
        }


def list_removing_maps(app: type[MainUtxo]) -> list[str]:
    """Return the maps that must remove keys, by the last trace of a class."""
    return sorted(_trace_results.get(app, ([], ()))[1])


def restore_removing_maps(app: type[MainUtxo], removing: Collection[str]) -> None:
    """Adopt what another process has traced. A simulation still traces the class itself."""
    if list_removing_maps(app) != sorted(removing):
        _trace_results[app] = [], frozenset(removing)


def find_soft_deletes(code: AppCode) -> Iterator[Doubt]:
    """Yield a warning for each map in which, by the last trace, `del` only empties a value."""
    for name, line in _soft_deletes.get(code.app, {}).items():
        message = (
            f"this only empties the value: the key stays in app.state.{name}, and keeps its slot"
        )
        yield Doubt(
            line, message, "declare the map with Map(removes=True), or assign the empty value"
        )


def trace_if_deleting(app: type[MainUtxo], trace: Callable[[type[MainUtxo]], object]) -> None:
    """Have a class traced if it may delete from a map, unless this code has been traced before.

    If the compiler refuses the class, it has no id to keep, and all its maps remove keys.
    """
    non_removing = list_plain_maps(app)
    codes = _list_code_if_deleting(collect_app_code(app)) if non_removing else []
    if not codes:
        _trace_results.pop(app, None)
        _soft_deletes.pop(app, None)
    elif codes != _trace_results.get(app, ([], ()))[0]:
        try:
            Context().run(trace, app)
            _trace_results[app] = codes, _trace_results[app][1]
        except Exception:  # noqa: BLE001 -- the app's own code may raise anything
            _trace_results[app] = (codes, non_removing)
            _soft_deletes[app] = {}


def _list_code_objects(app: type[MainUtxo]) -> list[CodeType]:
    return [function.__code__ for function in collect_app_code(app).reachable]


def _list_code_if_deleting(code: AppCode) -> list[CodeType]:
    """Return an app's code objects, or none if it certainly deletes no key."""
    codes = [function.__code__ for function in code.reachable]
    # Only a trace shows what `library.remove(self.orders, key)` does.
    return codes if any(map(_may_delete, codes)) or code.reaches_library else []


def _may_delete(code: CodeType) -> bool:
    is_named = not {"pop", "delitem", "__delitem__"}.isdisjoint(summarize_bytecode(code).names)
    return is_named or "DELETE_SUBSCR" in summarize_bytecode(code).opnames
