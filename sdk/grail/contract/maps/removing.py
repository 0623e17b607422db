"""Decides from which maps `del` removes a key. In all others it writes the empty value.

A map removes keys if its author asks for that, or if the app both deletes from it and looks for its
keys. Release 0.5 refused such an app, so every app that it has compiled keeps its rules and its id.
Only a trace shows what an app does. The compiler notes its result here, for runs as plain Python.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Sequence
from contextvars import Context
from types import CodeType
from weakref import WeakKeyDictionary

from grail.contract.declarations.app_code import AppCode
from grail.contract.held import Layout, Pooled, code_of, maps_of
from grail.contract.language.doubts import Doubt
from grail.contract.maps.declared import Declared
from grail.contract.maps.recorder import Recorder
from grail.contract.reflection.instructions import summary

_noted: WeakKeyDictionary[type[Pooled], tuple[list[CodeType], Collection[str]]] = (
    WeakKeyDictionary()
)
"""For each class, its code at its last trace, and the maps that must remove keys."""

_kept: WeakKeyDictionary[type[Pooled], dict[str, tuple[str, int]]] = WeakKeyDictionary()
"""For each class, the maps in which a deleted key stays, each with a line that deletes."""

_of_layout: WeakKeyDictionary[Layout, dict[str, Declared]] = WeakKeyDictionary()


def needed(runs: Sequence[Recorder]) -> frozenset[str]:
    """Return the maps in which these runs could find a key that one of them has deleted."""
    finds = {name for run in runs for name in run.finds}
    counted = {name for run in runs for name in run.counted}
    return frozenset().union(*(finds & run.deletes.keys() | counted & run.emptied for run in runs))


def maps_in(layout: Layout, removing: Collection[str] | None = None) -> dict[str, Declared]:
    """Return an app's maps. The first call fixes which are `removing`: by default, those noted."""
    if (found := _of_layout.get(layout)) is None:
        names = _noted.get(layout.app, ([], ()))[1] if removing is None else removing
        maps = maps_of(layout.app).items()
        found = _of_layout[layout] = {n: of.removing() if n in names else of for n, of in maps}
    return found


def note(app: type[Pooled], runs: Sequence[Recorder]) -> None:
    """Remember the result of a trace."""
    if maps_of(app):
        removing = needed(runs)
        _noted[app] = _codes(app) if removing else [], removing
        _kept[app] = {n: at for run in runs for n, at in run.deletes.items() if n not in removing}


def kept_keys(code: AppCode) -> Iterator[Doubt]:
    """Yield a doubt for each map in which, by the last trace, `del` only empties the value."""
    for name, line in _kept.get(code.app, {}).items():
        what = f"this only empties the value: the key stays in app.state.{name}, and keeps its slot"
        yield Doubt(line, what, "declare the map with Map(removes=True), or assign the empty value")


def find_out(app: type[Pooled], trace: Callable[[type[Pooled]], object]) -> None:
    """Have a class traced if it may delete from a map, unless this code has been traced before.

    If the compiler refuses the class, it has no id to keep, and all its maps remove keys.
    """
    keeping = [n for n, of in maps_of(app).items() if not of.shape.is_set and not of.shape.removes]
    codes = _codes(app) if keeping else []
    if not any(map(_may_delete, codes)):
        _noted.pop(app, None)
        _kept.pop(app, None)
    elif codes != _noted.get(app, ([], ()))[0]:
        try:
            Context().run(trace, app)
            _noted[app] = codes, _noted[app][1]
        except Exception:  # noqa: BLE001 -- the app's own code may raise anything
            _noted[app], _kept[app] = (codes, keeping), {}


def _codes(app: type[Pooled]) -> list[CodeType]:
    return [each.__code__ for each in code_of(app).reachable]


def _may_delete(code: CodeType) -> bool:
    is_named = not {"pop", "delitem", "__delitem__"}.isdisjoint(summary(code).names)
    return is_named or "DELETE_SUBSCR" in summary(code).opnames
