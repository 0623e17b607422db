"""Finds the execution paths of an app's method: one for each combination of branches.

This module runs the method once for each path, on the wires (variables) of a temporary circuit
instead of numbers. Each run shows which values (facts) of the transaction the path reads, which
coins it takes, and what it does. `grail.contract.pooled_compiler` then compiles each path.

A method may take a list of escrows, here called orders. Its circuit then has a fixed number of
places (slots) for orders, and a transaction may leave some places empty.
"""

from __future__ import annotations

import math
import traceback
import warnings
from collections import Counter
from collections.abc import Callable, Sequence
from contextlib import suppress
from contextvars import ContextVar
from dataclasses import dataclass, field
from functools import partial, wraps
from typing import Any, TypeVar, cast
from weakref import WeakSet

from grail.contract import source
from grail.contract.call import DEPLOY, STATE
from grail.contract.declarations.list_parameters import ListType
from grail.contract.description import FailingPath, Input
from grail.contract.escrow import escrows_of
from grail.contract.held import (
    Layout,
    Pooled,
    elements_of,
    is_action,
    parameters,
    place,
    stored_types,
    units_of,
)
from grail.contract.language.edition import Correction
from grail.contract.language.running import NeedsValue
from grail.contract.language.texts import unmarked
from grail.contract.maps import recorder
from grail.contract.merging import plan
from grail.contract.merging.plan import CannotMerge, Plan
from grail.contract.merging.running import NEEDS_CONSTANT, too_many, without_leaks
from grail.contract.merging.running import TooManyWays as TooManyWays  # noqa: PLC0414
from grail.contract.traced import results
from grail.contract.traced.call import Places, RefusedHere, TracedCall
from grail.contract.values import skipping
from grail.contract.watching.caught_errors import CaughtError
from grail.contract.watching.endless_loops import LoopTooLong
from grail.contract.watching.mistakes import explained
from grail.contract.watching.outside import ChangedOutside, Outside
from grail.errors import GrailError, InvalidInput, TooLarge, Unsatisfied
from grail.protocol.charms.bundle import MAX_ACTIONS
from grail.protocol.charms.fact_list import Fact
from grail.protocol.charms.public_inputs import MAX_ROWS
from grail.zk import location
from grail.zk.circuit import Circuit, Field

MAX_WAYS = 8
"""Maximum number of execution paths of one method. Each path becomes a circuit.

A method with list parameters may have so many for each length.
"""

MAX_TRIED = 1_024
"""Maximum number of paths of a merged method and length, with those that refuse all calls.

Another method only gets a warning: its id depends on all these paths.
"""

LENGTHS = ((1, 2), (2, 3), (4, 5), (1, MAX_ROWS))
"""Each pair has a number of orders, and a number of places for them. The compiler runs a method
with each pair, to test whether empty places change what the method does."""


class Trial:
    """Provides the facts and private inputs of one run, as wires of a temporary circuit.

    If the action takes a list of orders, only the first `there` orders are present.
    """

    def __init__(self, there: int = MAX_ROWS) -> None:
        self.circuit = Circuit()
        self.inputs: list[Input] = []
        self._there = there

    def fact(self, fact: Fact) -> Field:
        """Return a fact that has one element."""
        self.inputs.append(fact)
        return self.circuit.private(str(fact))

    def parts(self, fact: Fact, count: int, each: int = 0) -> list[Field]:
        """Return the elements of a fact.

        For a list of orders, the first element is their count. Then come `each` elements per order.
        """
        known = 1 + each * self._there if each else count
        self.inputs += [(fact, i) for i in range(min(count, known))]
        found = [self.circuit.private(f"{fact}[{i}]") for i in range(min(count, known))]
        return found + [Field.constant(0)] * (count - len(found))

    def private_field(self, name: str) -> Field:
        """Return the private input with this name, such as an argument of the action."""
        self.inputs.append(name)
        return self.circuit.private(name)


Found = list[tuple[TracedCall, Trial] | FailingPath]
"""All execution paths of a method. They are sorted by the results of their branches: True comes
before False."""


@dataclass
class _Attempt:
    """One attempt to compile a class. `circuits` counts those of each action."""

    app: type[Pooled]
    merges_all: bool
    has_forked: bool = False
    circuits: dict[str, int] = field(default_factory=dict)

    @property
    def can_merge(self) -> bool:
        return self.has_forked and not self.merges_all and Correction.MERGED_BRANCHES.applies


_attempt: ContextVar[_Attempt | None] = ContextVar("attempt", default=None)

_merging_all: WeakSet[type[Pooled]] = WeakSet()
"""The classes whose last compilation merged all methods. Tools that trace them do the same."""

_Result = TypeVar("_Result")


def ways(layout: Layout, name: str, *, trial: bool = False) -> Found:
    """Find every execution path of a method. Raises `InvalidInput` with the line that cannot work.

    Branches merge only if the paths would be too many, so every other method keeps its circuits.
    """
    if layout.enums:  # only the rewrite of merged methods can answer `is`
        merge(layout, name)
    try:
        return _forked_or_merged(layout, name, trial=trial)
    except NeedsValue as error:
        first = error
    if (
        Correction.EXACT_MERGING.applies
        and not layout.enums
        and source.tree_of(cast(Any, _method(layout, name)))
    ):
        plan.of_layout.setdefault(layout, {})[name] = Plan(
            exact={*plan.Exact}, by_value=True, raises_in_try=isinstance(first, CaughtError)
        )
        try:
            return _forked_or_merged(layout, name, trial=trial)
        except NeedsValue as error:
            first = error
    raise InvalidInput(*first.args, hint=first.hint).with_traceback(first.__traceback__)


def _forked_or_merged(layout: Layout, name: str, *, trial: bool) -> Found:
    if not Correction.MERGED_BRANCHES.applies:
        return _for_all_lengths(layout, name, trial=trial)
    attempt, found = _attempt.get(), None
    if attempt is None or attempt.app is not layout.app:
        attempt = _Attempt(layout.app, layout.app in _merging_all)
    if not attempt.merges_all and name not in plan.of_layout.get(layout, {}):
        with suppress(TooManyWays):
            found = _for_all_lengths(layout, name, trial=trial)
            calls = made(found)
            attempt.has_forked |= len(calls) > 1 and any(call.asked for call in calls)
    found = found or _merged(layout, name, trial=trial)
    if name == DEPLOY or is_action(getattr(layout.app, name, None)):
        attempt.circuits[name] = len(made(found))
    return found


def _merged(layout: Layout, name: str, *, trial: bool) -> Found:
    try:
        return _amend_until_traced(layout, name, trial=trial)
    except TooManyWays:
        failed = merge(layout, name)
        if not failed.has_enum_tests or failed.merges_enum_tests:
            raise
    plan.of_layout[layout][name] = Plan(
        exact=set(plan.Exact),
        by_value=True,
        enums=layout.enums,
        raises_in_try=True,
        merges_enum_tests=True,
    )
    return _amend_until_traced(layout, name, trial=trial)


def _amend_until_traced(layout: Layout, name: str, *, trial: bool) -> Found:
    how, mistake = merge(layout, name), None
    trace = partial(without_leaks, how, partial(_for_all_lengths, layout, name, trial=trial))
    while True:
        try:
            return trace()
        except CannotMerge as exc:
            mistake = mistake or exc.error
            if not how.amend(exc.sites, exc.why):
                raise InvalidInput(
                    f"{place(_method(layout, name))}: {name} cannot use {exc.why}",
                    hint="if another app returns that value, convert it there with U64(..)",
                ) from None
        except TooManyWays as exc:
            if isinstance(mistake, InvalidInput):  # its line tells more
                raise mistake from None
            # Merged constants may hide that two effects exclude each other.
            if how.forks or not how.amend(how.constants, NEEDS_CONSTANT):
                raise
            with suppress(TooManyWays, CannotMerge):
                return trace()
            raise exc from None


def merging_if_too_large(
    compile_: Callable[[type[Pooled]], _Result],
) -> Callable[[type[Pooled]], _Result]:
    """Compile a class once more, with all methods merged, if it has too many circuits or bytes."""

    def attempt(how: _Attempt) -> _Result:
        (_merging_all.add if how.merges_all else _merging_all.discard)(how.app)
        token = _attempt.set(how)
        try:
            return compile_(how.app)
        finally:
            _attempt.reset(token)

    @wraps(compile_)
    def run(app: type[Pooled]) -> _Result:
        first = _Attempt(app, merges_all=False)
        try:
            return attempt(first)
        except LoopTooLong:
            raise
        except (TooLarge, InvalidInput) as error:
            is_large = isinstance(error, TooLarge) or sum(first.circuits.values()) > MAX_ACTIONS
            if not (is_large and first.can_merge):
                raise
        return attempt(_Attempt(app, merges_all=True))

    return run


def can_merge(app: type[Pooled]) -> bool:
    """Return whether `TooLarge` would now lead to another attempt, with all methods merged."""
    attempt = _attempt.get()
    return attempt is not None and attempt.app is app and attempt.can_merge


def merge(layout: Layout, name: str) -> Plan:
    """Let the branches of a method merge from now on."""
    new = Plan(exact={*plan.Exact}, by_value=True, enums=layout.enums) if layout.enums else Plan()
    return plan.of_layout.setdefault(layout, {}).setdefault(name, new)


def _for_all_lengths(layout: Layout, name: str, *, trial: bool) -> Found:
    """Find the execution paths for all lengths of a method's lists.

    A method with a list of orders must act as if the list had no empty places. If empty places have
    no effect on the method, one circuit with 32 places is enough. If they have an effect, each
    number of orders needs its own circuit, and the action can take at most `MAX_WAYS` orders.
    It takes fewer if their writes and events would not fit the journal, or the app's description.

    Raises `InvalidInput` with the line that cannot work.
    """
    method = None if name == STATE else _method(layout, name)
    hints = [] if method is None else [hint for _, hint in parameters(method, layout.app)]
    lengths = math.prod(len(each.lengths) for each in hints if isinstance(each, ListType))
    if lengths > MAX_ACTIONS:
        raise InvalidInput(
            f"{place(_method(layout, name))}: the lists of {name} have {lengths} combinations of "
            f"lengths, expected at most {MAX_ACTIONS}",
            hint="take one list of tuples, or allow fewer lengths with grail.Length",
        )
    if not any(map(_is_list, hints)):
        return _ways(layout, name, Places(), trial=trial)
    with_all = _if_possible(layout, name)
    if with_all is not None:
        return with_all
    most = MAX_WAYS
    while True:
        try:
            found = _ways(layout, name, Places(most, exact=True), trial=trial)
        except TooManyWays:
            if most == 1:
                raise
        else:
            runs = [call.recorder for call in made(found)]
            if most == 1 or recorder.fits(runs, len(stored_types(layout.app))):
                return found
        most //= 2


def _is_list(hint: object) -> bool:
    found = escrows_of(hint)
    return found is not None and hint is not found[0]


def _if_possible(layout: Layout, name: str) -> Found | None:
    """Return the paths with 32 places for orders, or None if empty places have an effect."""
    if not Correction.EMPTY_PLACES.applies:
        return _ways(layout, name, Places(), trial=True)
    token = skipping.set(True)
    try:
        for there, places in LENGTHS:
            few = _ways(layout, name, Places(there), trial=True)
            more = _ways(layout, name, Places(places), there, trial=True)
            if [*map(_done, few)] != [*map(_done, more)]:
                return None
    except InvalidInput:
        return None  # `ways()` then runs without empty places, and reports the error
    finally:
        skipping.reset(token)
    return _ways(layout, name, Places(), trial=True)


def _done(way: tuple[TracedCall, Trial] | FailingPath) -> object:
    """Return the constraints and effects of an execution path, without empty orders at the end."""
    if isinstance(way, FailingPath):
        return way
    call, trial = way
    coins = [
        (type(c), *elements_of(c), *(n.element for n in units_of(c).values())) for c in call.live
    ]
    paid = [(to.field, *(n.element for n in units.values())) for to, units in call.paid]
    orders = [[n.element.terms for n in units_of(c).values()] for c in call.answered]
    while orders and not any(orders[-1]):
        orders.pop()
    about = [
        [getattr(part, "terms", part) for part in each]
        for each in (*coins, *paid, (call.minted.element, call.burned.element))
    ]
    journal = [(shape, [word.terms for word in words]) for shape, words in call.recorder.entries]
    return call.went, trial.circuit.constraints, about, orders, journal, call.recorder.accesses


def outline(way: tuple[TracedCall, Trial] | FailingPath) -> object:
    """Return what an execution path does and says, to compare two runs of a method."""
    if isinstance(way, FailingPath):
        return way
    call, trial = way
    answer = [each.terms for each in results.elements(call.answer)]
    skipped = [[each.terms for each in given] for _, given in call.left_out]
    messages = [each.message for each in trial.circuit.statements]
    return _done(way), trial.inputs, messages, skipped, answer


def _ways(
    layout: Layout, name: str, places: Places, there: int = MAX_ROWS, *, trial: bool = False
) -> Found:
    found: Found = []
    waiting: list[tuple[bool, ...]] = [()]
    runs = Counter[tuple[int, ...]]()
    while waiting:
        way, tried = waiting.pop(), Trial(there)
        call = TracedCall(layout, tried, way, trial=trial, places=places)
        try:
            call.run(name)
            call.check_signed()
            found.append((call, tried))
        except (RefusedHere, AssertionError, Unsatisfied) as exc:
            found.append(_dead_end(exc, tuple(call.went)))
        except ChangedOutside as exc:
            again = TracedCall(layout, Trial(there), way, trial=trial, places=places)
            at = Outside(layout).line_of_change(partial(again.run, name))
            raise ChangedOutside.at(at, exc.kind) from None
        except GrailError:
            raise
        except Exception as exc:
            file, line = location.raised_at(exc)
            at = location.place(file, line) if file else place(_method(layout, name))
            if call.lengths and isinstance(exc, IndexError | ValueError):
                case = " and ".join(f"len({of}) is {n}" for of, n in call.lengths.items())
                raise InvalidInput(
                    f"{at}: {type(exc).__name__}: {exc}, if {case}",
                    hint="a method must work for each length: refuse this one before with "
                    "tx.require(..), or state the lengths with grail.Length",
                ) from exc
            raise explained(exc, at) from exc
        waiting += [(*call.went[:at], False) for at in range(len(way), len(call.went))]
        runs[lengths := (len(call.answered), *call.lengths.values())] += 1
        if runs[lengths] == MAX_TRIED + 1 and Correction.MERGED_BRANCHES.applies:
            _too_many_tried(f"{place(_method(layout, name))}: {name}", call)
        if isinstance(found[-1], FailingPath):
            continue
        calls = [each[0] for each in found if not isinstance(each, FailingPath)]
        if len(calls) > MAX_ACTIONS:
            raise TooManyWays(
                f"{place(_method(layout, name))}: {name} has more than {MAX_ACTIONS} execution "
                "paths for all lengths of its lists",
                hint="allow fewer lengths with grail.Length",
            )
        calls = [each for each in calls if each.lengths == call.lengths]
        if len(calls) > MAX_WAYS:
            at = place(_method(layout, name))
            raise too_many(f"{at}: {name} has more than {MAX_WAYS} execution paths", calls)
    return found


def _too_many_tried(method: str, last: TracedCall) -> None:
    what = f"{method} has more than {MAX_TRIED:,} execution paths"
    if last.plan is not None:
        raise too_many(what, [last])
    warnings.warn(
        f"{what}, and nearly all refuse. Each further `if` doubles the time to compile it. Check "
        "each condition with tx.require at once, or count with where(condition, 1, 0)",
        stacklevel=1,
    )


def _method(layout: Layout, name: str) -> Callable[..., object]:
    return layout.app.start if name in {DEPLOY, STATE} else getattr(layout.app, name)


def _dead_end(exc: Exception, went: tuple[bool, ...]) -> FailingPath:
    if isinstance(exc, RefusedHere | Unsatisfied):
        return FailingPath(went, getattr(exc, "message", str(exc)), exc.file, exc.line)
    frame, line = list(traceback.walk_tb(exc.__traceback__))[-1]
    return FailingPath(went, unmarked(str(exc)) or "does not hold", frame.f_code.co_filename, line)


def made(found: Found) -> Sequence[TracedCall]:
    """Return the calls of all execution paths that do not end in a refusal."""
    return [way[0] for way in found if not isinstance(way, FailingPath)]
