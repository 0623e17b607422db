"""`sim.check()`: compiles a simulation's apps, to find a class that could not be deployed."""

from __future__ import annotations

from typing import Any

from grail.contract.plain.app import PlainApp
from grail.contract.plain.constants import content
from grail.display import Listed
from grail.display.progress import showing
from grail.simulation.world import Deployed, World

Checked = Listed[tuple[str, str, str]]
"""The result for each app: its name, its class, and what compiling it gave."""


def is_edited(app: Deployed, now: Any = None) -> bool:
    """Return whether a class, by default the app's own, has other rules than the deployed app."""
    then = app.plain.rules
    rules = PlainApp(now or then.app).rules
    return rules.code != then.code or content(rules.constants) != content(then.constants)


def check(world: World) -> Checked:
    """Compile the class of each app. Raises `InvalidInput` with the line that cannot work."""
    from grail.contract.pooled_compiler import describe  # loads the compiler

    rows = []
    with showing("check", len(world.apps), shown=True) as step:
        for state in world.apps.values():
            app: Any = state.app.plain.rules.app
            step(name := world.app_name(state.app))
            circuits = describe(app).compiled.circuits
            said = f"compiles to {len(circuits)} circuits"
            if is_edited(state.app):
                said = f"the class was edited after this deploy; as it is now, it {said}"
            rows.append((name, app.__name__, said))
    return Listed("checked apps", ("app", "class", "result"), tuple, rows)
