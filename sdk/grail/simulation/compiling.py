"""Finds the classes of a simulation that could not be deployed: quickly at a deploy, or fully."""

from __future__ import annotations

import warnings
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, nullcontext, suppress
from contextvars import Context
from types import FrameType
from typing import Any

from grail.calls import user_warnings
from grail.contract.checks import ignored_code, pitfalls, record_writes, same_meaning
from grail.contract.description import Description
from grail.contract.held import code_of
from grail.contract.plain.app import PlainApp
from grail.contract.pooled_compiler import add_mistakes, check_without_keys, describe, trace_rules
from grail.contract.reflection import debuggers
from grail.contract.reflection.instructions import summary
from grail.contract.watching.stand_ins import chance_kept
from grail.display import Listed
from grail.display.progress import showing
from grail.errors import GrailError, InvalidInput
from grail.simulation.world import Deployed, World
from grail.zk.circuit import Circuit, size_check

Row = tuple[str, str, str]

BUDGET = 130_000
"""The work of the check at a deploy, which takes about 0.2 s. The work is counted and not
timed, so that a class gets the same warning on every machine, whatever its load."""

_STATEMENTS, _SINGLE = 2_500, 18
"""The work for the statements between two calls of `size_check`, and for a constraint outside a
block. Each constraint also counts once, and so does each instruction of an app that has loops."""

_checked: set[object] = set()
"""The versions of classes that this process has checked at a deploy."""


class Checked(Listed[Row]):
    """The result for each app: its name, its class, and what compiling it gave.

    `unreached` lists the sides of branches and rules that no sample call has compared with Python,
    each after its app and its method.
    """

    def __init__(self, rows: Sequence[Row], unreached: Sequence[Row]) -> None:
        def line(row: Row) -> tuple[str, ...]:
            own = [f"{method}: {what}" for app, method, what in unreached if app == row[0]]
            more = f", and {len(own) - 1:,} more in .unreached" * (len(own) > 1)
            return *row, "".join(own[:1]) + more

        head = "app", "class", "result", "not reached by sample calls"
        super().__init__(
            "checked apps", head[: 3 + bool(unreached)], line if unreached else tuple, rows
        )
        self.unreached = Listed[Row]("unreached sides", ("app", "method", "side"), tuple, unreached)

    def __reduce__(self) -> tuple[Any, ...]:
        return Checked, ([*self], [*self.unreached])


class DeployWarning(UserWarning):
    """A class runs in the simulation, but could not be deployed on a real network."""


class _OutOfBudget(BaseException):
    """Ends a check. It is no `Exception`, which the compiler would take for the app's error."""


def warn_if_undeployable(app: Deployed) -> None:
    """Give a `DeployWarning` for a fault that the compiler finds within `BUDGET`.

    Each version of a class is checked once. Classes that differ only in the constants that they
    read are one version, so that a sweep pays for one check.
    """
    rules = app.plain.rules
    for plain in (app.plain, *app.plain.children.values()):
        pitfalls.report(_explain_duplicates(plain))
    parameters = [(name, *each.parameters.items()) for name, each in app.outline.methods.items()]
    version = rules.app.__qualname__, rules.code, *parameters
    if version in _checked or rules.app.__module__.startswith("grail.apps."):
        return
    _checked.add(version)
    for plain in (app.plain, *app.plain.children.values()):
        pitfalls.report(pitfalls.swapped_names(plain.layout.app))
        pitfalls.report(pitfalls.find_swapped_results(plain.layout.app, {}))
    if (fault := Context().run(_quick_fault, rules.app)) is not None:
        hint = f". Hint: {fault.hint}" if fault.hint not in str(fault) else ""
        said = f"{rules.app.__name__} runs here, but could not be deployed: {fault}{hint}"
        user_warnings.warn(DeployWarning(said))
    else:
        for plain in (app.plain, *app.plain.children.values()):
            pitfalls.report(record_writes.find_lost_writes(plain.layout))
    ignored_code.warn(app.plain.layout.code)


def _explain_duplicates(plain: PlainApp) -> Iterator[pitfalls.Finding]:
    functions = plain.code.functions
    for kind, function in plain.duplicates.items() if functions else ():
        name = kind.__name__
        naming = (each for each in functions if name in summary(each.__code__).names)
        code = (function or next(naming, functions[0])).__code__
        text = (
            f"a simulation runs a copy of {name}, but {code.co_name} can also get the original, so "
            f"`is` and `==` between them may be wrongly false. Hint: import {name} by its name at "
            "the top of the file, and use it in ordinary functions and classes"
        )
        yield (code.co_filename, code.co_firstlineno), text


@contextmanager
def with_all_mistakes(app: Any) -> Iterator[None]:
    """Let an `InvalidInput` of this block go on with the mistakes that `BUDGET` can find."""
    try:
        yield
    except InvalidInput as first:
        with suppress(_OutOfBudget), chance_kept(), debuggers.paused(), _within_budget(app):
            add_mistakes(first, app, compiles_others=False)
        raise


def _quick_fault(app: Any) -> GrailError | None:
    try:
        with warnings.catch_warnings(action="ignore"), chance_kept(), debuggers.paused():  # noqa: SIM117
            with with_all_mistakes(app), _within_budget(app):
                check_without_keys(app)
    except GrailError as fault:
        return fault
    except _OutOfBudget:
        return None
    except Exception as crash:  # noqa: BLE001 -- the class still runs here
        what = f"the compiler fails with {type(crash).__name__}: {crash}"
        return GrailError(what, hint="sim.check() shows its traceback")
    return None


@contextmanager
def _within_budget(app: Any) -> Iterator[None]:
    """Raise `_OutOfBudget` once a block has traced too much, or the app's loops run too long."""
    left, counted = BUDGET, dict[Circuit, int]()

    def spend(work: int) -> None:
        nonlocal left
        if (left := left - work) < 0:
            raise _OutOfBudget

    def count_statements(circuit: Circuit) -> None:
        spend(_STATEMENTS)
        for each, before in [*counted.items()][-1:] if circuit not in counted else ():
            spend(_work(each) - before)  # the rest of the circuit before
        spend(_work(circuit) - counted.get(circuit, 0))
        counted[circuit] = _work(circuit)

    def count_step(*_: object) -> Any:
        spend(1)
        return count_step

    def enter(frame: FrameType, *_: object) -> Any:
        if frame.f_code.co_filename not in with_loops:
            return None
        frame.f_trace_opcodes = True  # in Python 3.11, `while True: pass` begins no new line
        return count_step

    codes = (each.__code__ for each in code_of(app).reachable)
    with_loops = {code.co_filename for code in codes if summary(code).has_loop}
    token = size_check.set(count_statements)
    try:
        with debuggers.tracing(enter) if with_loops else nullcontext():
            yield
    finally:
        size_check.reset(token)


def _work(circuit: Circuit) -> int:
    return len(circuit.constraints) + _SINGLE * len(circuit.constraints.single)


def is_edited(app: Deployed, now: Any = None) -> bool:
    """Return whether a class, by default the app's own, has other rules than the deployed app."""
    return not has_same_rules(app.plain, PlainApp(now or app.plain.rules.app))


def has_same_rules(deployed: PlainApp, new: PlainApp) -> bool:
    """Return whether a class has the methods and constants of a deployed app, or else its id."""
    if deployed.fingerprint == new.fingerprint:
        return True
    # Only the compiler knows all that is no part of an id, such as the name of a private helper.
    # It reads a class as it is now, so the deployed class must be unchanged.
    old_class = deployed.rules.app
    new_class = new.rules.app
    try:
        if old_class is new_class or PlainApp(old_class).fingerprint != deployed.fingerprint:
            return False
        with warnings.catch_warnings(action="ignore"), chance_kept():
            return Context().run(trace_rules, old_class) == Context().run(trace_rules, new_class)
    except GrailError:  # a class that does not compile has no id
        return False


def is_replaced(world: World, app: Deployed) -> bool:
    """Return whether a later app, of another class, has this app's name or its class's name."""
    apps, old = [state.app for state in world.apps.values()], app.plain.rules.app
    at = [each.key for each in apps].index(app.key)
    name, _, number = world.app_name(app).rpartition(".")
    for later in apps[at + 1 :]:
        new = later.plain.rules.app
        is_heir = number.isdigit() and world.app_name(later) == name
        is_namesake = (new.__module__, new.__qualname__) == (old.__module__, old.__qualname__)
        is_new = is_namesake and later.plain.rules.code != app.plain.rules.code
        if new is not old and (is_heir or is_new):
            return True
    return False


def refusal(world: World, app: Deployed) -> InvalidInput | None:
    """Compile an app's class. Returns why it could not be deployed, with the name of the app."""
    found = _compiled(app)
    if not isinstance(found, InvalidInput):
        return None
    replaced = ", which a newer app has replaced," if is_replaced(world, app) else ""
    return _named(found, f"{world.app_name(app)}{replaced} could not be deployed: {found}")


def _compiled(app: Deployed) -> Description | InvalidInput:
    try:
        return describe(app.plain.rules.app)
    except InvalidInput as fault:
        return fault


def _named(fault: InvalidInput, message: str) -> InvalidInput:
    """Return the error with another message. It keeps its type, its facts and its traceback."""
    fault.args = (message, *fault.args[1:])
    return fault


def check(world: World) -> Checked:
    """Compile the class of each app. Raises `InvalidInput` with each app and line that cannot work.

    The fault of an app that a newer one has replaced only stands in its row.
    """
    rows, unreached, faults = [], list[Row](), list[tuple[str, InvalidInput]]()
    with showing("check", len(world.apps), shown=True) as step:
        for app in (state.app for state in world.apps.values()):
            step(name := world.app_name(app))
            found = _compiled(app)
            if not isinstance(found, InvalidInput):
                said = f"compiles to {len(found.compiled.circuits)} circuits"
                missed = same_meaning.unreached(app.plain.rules.app, found)
                unreached += [(name, *each) for each in missed]
                if is_edited(app):
                    said = f"the class was edited after this deploy; as it is now, it {said}"
            elif is_replaced(world, app):
                said = f"replaced by a newer app; could not be deployed: {found}"
            else:
                faults.append((f"{found} (in the app {name})", found))
                continue
            rows.append((name, app.plain.rules.app.__name__, said))
    if faults:
        raise _named(faults[0][1], "\n".join(said for said, _ in faults))
    return Checked(rows, unreached)
