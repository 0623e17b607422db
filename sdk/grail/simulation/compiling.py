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
from grail.contract.held import collect_app_code
from grail.contract.plain.app import PlainApp
from grail.contract.pooled_compiler import (
    add_other_errors,
    check_without_keys,
    describe,
    packed_description,
    trace_rules,
)
from grail.contract.reflection import debuggers
from grail.contract.reflection.instructions import summarize_bytecode
from grail.contract.watching.stand_ins import preserve_random_state
from grail.display import Listed
from grail.display.progress import showing
from grail.errors import GrailError, InvalidInput
from grail.simulation.world import Deployed, World
from grail.zk.circuit import Circuit, size_check

Row = tuple[str, str, str]

BUDGET = 130_000
"""The work of the check at a deploy, which takes about 0.2 s. The work is counted and not
timed, so that a class gets the same warning on every machine, whatever its load."""

_STATEMENTS_WORK, _SINGLE_CONSTRAINT_WORK = 2_500, 18
"""The work for the statements between two calls of `size_check`, and for a constraint outside a
block. Each constraint also counts once, and so does each instruction of an app that has loops."""

_checked_versions: set[object] = set()
"""The versions of classes that this process has checked at a deploy."""


class Checked(Listed[Row]):
    """The result for each app: its name, its class, and what compiling it gave.

    `unreached` lists the sides of branches and rules that no sample call has compared with Python,
    each after its app and its method.
    """

    def __init__(self, rows: Sequence[Row], unreached: Sequence[Row]) -> None:
        def format_row(row: Row) -> tuple[str, ...]:
            app_sides = [f"{method}: {side}" for app, method, side in unreached if app == row[0]]
            suffix = f", and {len(app_sides) - 1:,} more in .unreached" * (len(app_sides) > 1)
            return *row, "".join(app_sides[:1]) + suffix

        head = "app", "class", "result", "not reached by sample calls"
        super().__init__(
            "checked apps", head[: 3 + bool(unreached)], format_row if unreached else tuple, rows
        )
        self.unreached = Listed[Row]("unreached sides", ("app", "method", "side"), tuple, unreached)

    def __reduce__(self) -> tuple[Any, ...]:
        return Checked, ([*self], [*self.unreached])


class DeployWarning(UserWarning):
    """A class runs in the simulation, but could not be deployed on a real network."""


class _OutOfBudget(BaseException):
    """Ends a check. It is no `Exception`, which the compiler would take for the app's error."""


def warn_if_undeployable(app: Deployed) -> None:
    """Give a `DeployWarning` for a compile error that is found within `BUDGET`.

    Each version of a class is checked once. Classes that differ only in the constants that they
    read are one version, so that a sweep pays for one check.
    """
    rules = app.plain.rules
    for plain in (app.plain, *app.plain.children.values()):
        pitfalls.issue_warnings(_explain_duplicates(plain))
    parameters = [
        (name, *method.parameters.items()) for name, method in app.outline.methods.items()
    ]
    version = rules.app.__qualname__, rules.code, *parameters
    if version in _checked_versions or rules.app.__module__.startswith("grail.apps."):
        return
    _checked_versions.add(version)
    for plain in (app.plain, *app.plain.children.values()):
        pitfalls.issue_warnings(pitfalls.find_swapped_parameters(plain.layout.app))
        pitfalls.issue_warnings(pitfalls.find_swapped_results(plain.layout.app, {}))
    if (error := Context().run(_find_compile_error_quickly, rules.app)) is not None:
        hint = f". Hint: {error.hint}" if error.hint not in str(error) else ""
        message = f"{rules.app.__name__} runs here, but could not be deployed: {error}{hint}"
        user_warnings.warn(DeployWarning(message))
    else:
        for plain in (app.plain, *app.plain.children.values()):
            pitfalls.issue_warnings(record_writes.find_lost_writes(plain.layout))
    ignored_code.warn_about_suspect_code(app.plain.layout.code)


def _explain_duplicates(plain: PlainApp) -> Iterator[pitfalls.Finding]:
    functions = plain.code.functions
    for kind, function in plain.duplicates.items() if functions else ():
        name = kind.__name__
        referrers = (
            candidate
            for candidate in functions
            if name in summarize_bytecode(candidate.__code__).names
        )
        code = (function or next(referrers, functions[0])).__code__
        text = (
            f"a simulation runs a copy of {name}, but {code.co_name} can also get the original, so "
            f"`is` and `==` between them may be wrongly false. Hint: import {name} by its name at "
            "the top of the file, and use it in ordinary functions and classes"
        )
        yield (code.co_filename, code.co_firstlineno), text


@contextmanager
def report_all_errors(app: Any) -> Iterator[None]:
    """Extend an `InvalidInput` from the block with further errors found within `BUDGET`."""
    try:
        yield
    except InvalidInput as first_error:
        with (
            suppress(_OutOfBudget),
            preserve_random_state(),
            debuggers.suspend_breakpoints(),
            _limit_to_budget(app),
        ):
            add_other_errors(first_error, app, compiles_others=False)
        raise


def _find_compile_error_quickly(app: Any) -> GrailError | None:
    try:
        with (  # noqa: SIM117
            warnings.catch_warnings(action="ignore"),
            preserve_random_state(),
            debuggers.suspend_breakpoints(),
        ):
            with report_all_errors(app), _limit_to_budget(app):
                check_without_keys(app)
    except GrailError as error:
        return error
    except _OutOfBudget:
        return None
    except Exception as crash:  # noqa: BLE001 -- the class still runs here
        message = f"the compiler fails with {type(crash).__name__}: {crash}"
        return GrailError(message, hint="sim.check() shows its traceback")
    return None


@contextmanager
def _limit_to_budget(app: Any) -> Iterator[None]:
    """Raise `_OutOfBudget` once a block has traced too much, or the app's loops run too long."""
    budget_left, work_by_circuit = BUDGET, dict[Circuit, int]()

    def charge_work(work: int) -> None:
        nonlocal budget_left
        if (budget_left := budget_left - work) < 0:
            raise _OutOfBudget

    def count_statements(circuit: Circuit) -> None:
        charge_work(_STATEMENTS_WORK)
        for previous, counted_work in (
            [*work_by_circuit.items()][-1:] if circuit not in work_by_circuit else ()
        ):
            charge_work(_measure_work(previous) - counted_work)  # the rest of the circuit before
        charge_work(_measure_work(circuit) - work_by_circuit.get(circuit, 0))
        work_by_circuit[circuit] = _measure_work(circuit)

    def count_step(*_: object) -> Any:
        charge_work(1)
        return count_step

    def trace_frame(frame: FrameType, *_: object) -> Any:
        if frame.f_code.co_filename not in files_with_loops:
            return None
        frame.f_trace_opcodes = True  # in Python 3.11, `while True: pass` begins no new line
        return count_step

    codes = (function.__code__ for function in collect_app_code(app).reachable)
    files_with_loops = {code.co_filename for code in codes if summarize_bytecode(code).has_loop}
    token = size_check.set(count_statements)
    try:
        with debuggers.use_trace_function(trace_frame) if files_with_loops else nullcontext():
            yield
    finally:
        size_check.reset(token)


def _measure_work(circuit: Circuit) -> int:
    return len(circuit.constraints) + _SINGLE_CONSTRAINT_WORK * len(circuit.constraints.single)


def is_edited(app: Deployed, app_class: Any = None) -> bool:
    """Return whether a class, by default the app's own, has other rules than the deployed app."""
    return not has_same_rules(app.plain, PlainApp(app_class or app.plain.rules.app))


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
        with warnings.catch_warnings(action="ignore"), preserve_random_state():
            return Context().run(trace_rules, old_class) == Context().run(trace_rules, new_class)
    except GrailError:  # a class that does not compile has no id
        return False


def is_replaced(world: World, app: Deployed) -> bool:
    """Return whether a later app, of another class, has this app's name or its class's name."""
    apps = [state.app for state in world.apps.values()]
    old_class = app.plain.rules.app
    index = [deployed.key for deployed in apps].index(app.key)
    name, _, number = world.app_name(app).rpartition(".")
    for later_app in apps[index + 1 :]:
        new_class = later_app.plain.rules.app
        took_name = number.isdigit() and world.app_name(later_app) == name
        has_same_class_name = (new_class.__module__, new_class.__qualname__) == (
            old_class.__module__,
            old_class.__qualname__,
        )
        is_new_version = has_same_class_name and later_app.plain.rules.code != app.plain.rules.code
        if new_class is not old_class and (took_name or is_new_version):
            return True
    return False


def find_deploy_error(world: World, app: Deployed) -> InvalidInput | None:
    """Compile an app's class. Returns why it could not be deployed, with the name of the app."""
    result = _try_compile(app)
    if not isinstance(result, InvalidInput):
        return None
    replaced_note = ", which a newer app has replaced," if is_replaced(world, app) else ""
    return _replace_message(
        result, f"{world.app_name(app)}{replaced_note} could not be deployed: {result}"
    )


def _try_compile(app: Deployed) -> Description | InvalidInput:
    try:
        description = describe(app.plain.rules.app)
        packed_description(description)  # as a deploy does; it also fills the cache on disk
    except InvalidInput as error:
        return error
    return description


def _replace_message(error: InvalidInput, message: str) -> InvalidInput:
    """Return the error with another message. It keeps its type, its facts and its traceback."""
    error.args = (message, *error.args[1:])
    return error


def compile_all_apps(world: World) -> Checked:
    """Compile the class of each app. Raises `InvalidInput` with each app and line that cannot work.

    The fault of an app that a newer one has replaced only stands in its row.
    """
    rows = []
    unreached = list[Row]()
    errors = list[tuple[str, InvalidInput]]()
    with showing("check", len(world.apps), shown=True) as step:
        for app in (state.app for state in world.apps.values()):
            step(name := world.app_name(app))
            result = _try_compile(app)
            if not isinstance(result, InvalidInput):
                message = f"compiles to {len(result.compiled.circuits)} circuits"
                unreached_sides = same_meaning.list_unreached_goals(app.plain.rules.app, result)
                unreached += [(name, *side) for side in unreached_sides]
                if is_edited(app):
                    message = f"the class was edited after this deploy; as it is now, it {message}"
            elif is_replaced(world, app):
                message = f"replaced by a newer app; could not be deployed: {result}"
            else:
                errors.append((f"{result} (in the app {name})", result))
                continue
            rows.append((name, app.plain.rules.app.__name__, message))
    if errors:
        raise _replace_message(errors[0][1], "\n".join(message for message, _ in errors))
    return Checked(rows, unreached)
