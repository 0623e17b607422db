"""Runs the sides of branches one after the other, and merges their states where they meet.

A branch splits the running state in two. A state that ends its side, or meets `break`, `continue`
or `return`, waits at its target. Of the running and the waiting states, exactly one has the guard
1. So before an effect that cannot merge, `fork` asks whether that is the running one. This question
is an ordinary branch of the execution path, and each answer gets its own circuit.
"""

from __future__ import annotations

import sys
import traceback
from collections import deque
from collections.abc import Callable, Collection, Hashable, Iterator, Mapping
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from functools import cached_property
from itertools import takewhile
from types import CellType, FrameType, FunctionType, ModuleType
from typing import Any

from grail.contract.debug.messages import raised_by_author
from grail.contract.description import OPPOSITE
from grail.contract.held import Held, several_of
from grail.contract.language.edition import Correction
from grail.contract.language.running import answering
from grail.contract.merging import guards, states
from grail.contract.merging.copies import Choice, Frozen, Snapshot
from grail.contract.merging.guards import Guard
from grail.contract.merging.leaks import Cached, Watch
from grail.contract.merging.numbers import message_of
from grail.contract.merging.plan import ITERATORS, CannotMerge, Origins, Plan, Site, origins_of
from grail.contract.merging.selection import Differs, Merger
from grail.contract.merging.states import Heap, Saved
from grail.contract.reflection.instructions import summary
from grail.contract.traced.refusals import RefusedHere, refusal_of
from grail.contract.values import Condition, Number, mark_used
from grail.errors import Unsatisfied
from grail.zk import location
from grail.zk.circuit import Circuit, Field, enforce_zero
from grail.zk.gadgets.bits import Bool

Block = Callable[[], Any]


def _snapshot(value: object, depth: int = 4) -> object:
    """Copy the constants in a value. What may hide a counter equals no other snapshot."""
    if value is None or isinstance(value, int | float | str | bytes):
        return value
    if depth and isinstance(value, list | tuple | set | frozenset | deque | dict):
        parts = value.items() if isinstance(value, dict) else value
        return [_snapshot(part, depth - 1) for part in parts]
    is_traced = any(each.__module__.startswith("grail.") for each in type(value).__mro__)
    return None if is_traced or isinstance(value, type | FunctionType | ModuleType) else object()


class Left(BaseException):
    """The running state waits elsewhere, or does not exist on this execution path."""


@dataclass(eq=False)
class State:
    """A state that waits. `value` is the result of its block."""

    guard: Guard | None
    heap: Heap
    value: Any


@dataclass
class Log:
    """What the flows of one run have met: those of `before`, of the action, and of its callees.

    - `branches`: the site and the line of each merged branch, in the order of their claims.
    - `rules`: the line, the message and the guard of each `assert`, and of each side that refuses.
    - `refusing`: the numbers of those sides. `dead_ends` has their lines and messages.
    - `entered`: each guard, after the index of the first constraint under it.
    - `taken`: the guards that are 1 on this execution path.
    - `shared`: the merged lists of fields that are one list on some side.
    - `writes`: the number of writes to maps.
    """

    branches: list[tuple[Site, tuple[str, int]]] = field(default_factory=list)
    rules: list[tuple[tuple[str, int], str, Guard | None]] = field(default_factory=list)
    refusing: set[int] = field(default_factory=set)
    dead_ends: set[tuple[tuple[str, int], str]] = field(default_factory=set)
    entered: list[tuple[int, Guard | None]] = field(default_factory=lambda: [(0, None)])
    taken: list[Guard] = field(default_factory=list)
    shared: list[Snapshot] = field(default_factory=list)
    writes: int = 0
    watch: Watch = field(default_factory=Watch)


class Flow:
    """One call of a function of the app, with all that it calls.

    `roots` returns the coins and the other objects of the call that a method can change.
    """

    def __init__(
        self,
        circuit: Circuit,
        plan: Plan,
        roots: Callable[[], Collection[object]],
        log: Log,
        *,
        merges_tokens: bool,
    ) -> None:
        self.circuit, self.plan, self.log = circuit, plan, log
        self.guard: Guard | None = None
        self.frozen = Frozen(log.shared)
        self.why = ""
        """While the flow forks, the reason."""
        self.without_source: list[str] = []
        """The running functions that have no source."""
        self.opaque: dict[int, object] = {}
        """The opaque objects that variables have given to the method."""
        self.converted: dict[int, tuple[list[object], Origins]] = {}
        """The lists whose items are right only through a field, since a merged index wrote one."""
        self.in_message = False
        """Whether the message of a rule is being computed."""
        self.entry: FrameType | None = None
        """The frame that calls the app's function."""
        self._roots, self._merges_tokens = roots, merges_tokens
        self._blocks: list[object] = []
        self._waiting: list[State] = []
        self._targets: Mapping[Hashable, list[State]] = {}
        self._saved: dict[int, object] = {}
        """All objects of the waiting states. An unfinished expression may still refer to one."""
        self._certain: dict[int, Number] = {}
        self._attributes: dict[int, tuple[Held, set[str]]] = {}
        """The coins of the waiting states, with the names of their attributes."""
        self._finds_leaks = Correction.EXACT_MERGING.applies
        log.watch.add_classes([*map(type, roots())])

    # ---- states

    def _save(self, value: object = None) -> Saved:
        self.frozen.check()
        self._find_leaks()
        saved = Saved([value, *self._blocks, *self._roots()])
        for key, thing in self._saved.items():
            if key not in saved.heap:
                saved.heap[key] = thing, states.contents(thing)
        return saved

    def _wait(self, value: object, heap: Heap, guard: Guard | None) -> State:
        self._saved |= {key: thing for key, (thing, _) in heap.items()}
        self._waiting.append(state := State(guard, heap, value))
        return state

    def _resume(self, state: State) -> Any:
        self._find_leaks()
        self._waiting.remove(state)
        try:
            states.restore(state.heap)
        except states.LoopDisturbed:
            sites = (site for each in (self.guard, state.guard) if each for site in each.sites)
            raise CannotMerge(sites, "a side that changes the keys of a dict in its loop") from None
        self._enter(state.guard if self._waiting else None)
        if state.guard is not None and not self._waiting:
            self.log.taken.append(state.guard)
        return state.value

    def _enter(self, guard: Guard | None) -> None:
        self.guard, self.circuit.guard = guard, None if guard is None else guard.field
        self.log.entered.append((len(self.circuit.constraints), guard))
        if guard is None:
            self._waiting.clear()
            self._saved.clear()
        else:
            self.log.watch.changed()
            coins = (each for each in self._saved.values() if isinstance(each, Held))
            self._attributes = {id(coin): (coin, {*vars(coin)}) for coin in coins}

    def finish(self) -> None:
        """Check the end of the function. Raises `CannotMerge`."""
        self.frozen.check()
        self._find_leaks()
        if self._finds_leaks:
            self.frozen.keep_shared(lambda: Saved(self._roots()).heap)

    def holds(self, guard: Guard | None) -> bool:
        """Return whether a guard is known to be 1 wherever the call reaches the running line."""
        known = filter(None, (self.guard, *self.log.taken))
        return guard is None or any(each.implies(guard) for each in known)

    def may_have(self, thing: object) -> bool:
        """Return whether a waiting state may refer to one of the author's objects."""
        return states.is_opaque(thing) or id(vars(thing)) in self._saved

    def has_effect(self, block: Block, *used: object) -> tuple[bool, Any]:
        """Run a block. Returns whether it may have changed anything, and its result."""
        saved, writes = self._save(used), self.log.writes
        result = block()
        has_iterator = saved.elsewhere or (saved.in_variables and ITERATORS in self.plan.forks)
        return has_iterator or self.log.writes != writes or states.has_changed(saved.heap), result

    # ---- what no state saves

    def leak(self) -> None:
        """Note that the running side changes something for the other sides too."""
        if self.guard is not None and self._finds_leaks:
            self.plan.leaks |= self.guard.sites

    def _watch(self, saved: Saved) -> None:
        pairs = (each if isinstance(each, tuple) else (each,) for each in self._blocks)
        blocks = {id(block) for pair in pairs for block in pair}
        unsaved = (each for each in saved.unsaved if id(each) not in blocks)
        self.log.watch.add(unsaved, saved.heap)

    def _find_leaks(self) -> None:
        if not self._finds_leaks:
            return
        for guard in self.log.watch.stale_hits(self.guard, self.holds):
            self.plan.leaks |= guard.sites
        if self.guard is None:
            return
        for thing in self.log.watch.changed():
            if not all(id(thing) in state.heap for state in self._waiting):
                self.leak()
        for coin, names in self._attributes.values():
            for name in vars(coin).keys() ^ names:
                is_cached = isinstance(getattr(type(coin), name, None), cached_property)
                if is_cached and vars(coin).get(name) is not None:  # `is None` calls no operator
                    vars(coin)[name] = Cached(vars(coin)[name], self.guard)
                    names.add(name)
                elif name not in {"_units", "_stored", *several_of(type(coin))}:
                    self.leak()

    # ---- values

    def formats(self, value: object) -> None:
        """Fork where a merged constant becomes a text. Only a message may have its name instead."""
        if self._finds_leaks and not self.in_message and (origins := origins_of(value)):
            raise CannotMerge(origins, "a text made of a constant that depends on a condition")

    def is_certain(self, value: object) -> bool:
        """Return whether a number was computed without a guard. Else it may be out of range."""
        return id(value) in self._certain

    def constants(self) -> list[object]:
        """Return a snapshot of the constants in the variables of the running block."""
        found: list[object] = []
        for cell in getattr(self._blocks[-1], "__closure__", None) or ():
            with suppress(ValueError):  # it has no value yet
                found.append(_snapshot(cell.cell_contents))
        return found

    # ---- forks

    def _site(self, label: Hashable = None) -> Site:
        found, frame = [], sys._getframe(1)  # noqa: SLF001 -- inspect.stack() is slow
        while frame is not self.entry and frame.f_back is not None:
            if not location.is_of_language(frame):
                found.append((id(frame.f_code), frame.f_lasti))
            frame = frame.f_back
        return label, *found

    def _is_taken(self, guard: Guard | None, why: str) -> bool:
        if guard is None:
            return True
        side, *others = guard.sides
        if not others and side.test.answer == (not side.holds):
            return False
        running, self.guard, self.why = self.guard, None, why
        try:
            with self.circuit.guarded(None):
                is_taken = answering.get()(Condition(Bool(guard.field)))
        finally:
            self.guard, self.why = running, ""
        guards.learn(guard, is_taken=is_taken)
        return is_taken

    def fork(self, why: str) -> None:
        """Go on without a guard, on an execution path for the calls that get here."""
        if self.guard is not None:
            if not self._is_taken(self.guard, why):
                raise Left
            self._find_leaks()
            self.log.taken.append(self.guard)
            self._enter(None)

    def decide(self, test: Condition, why: str) -> bool:
        """Branch as a method that does not merge."""
        self.fork(why)
        self.why = why
        try:
            return bool(test)
        finally:
            self.why = ""

    # ---- control flow

    def branch(self, test: Condition, then: Block, otherwise: Block) -> Any:
        """Run both blocks, and return the result of the one that the call takes."""
        site = self._site()
        self._blocks.append((then, otherwise))
        try:
            saved, why = self._save(), self.plan.forks.get(site, "")
            if saved.elsewhere or (saved.in_variables and ITERATORS in self.plan.forks):
                why = (
                    "a condition beside an iterator, a set or another object that cannot be copied"
                )
            if why:
                return then() if self.decide(test, why) else otherwise()
            if self.guard is None:
                self._certain |= saved.numbers
            self._watch(saved)
            mark_used(test.element)
            sides = guards.split(self.circuit, self.guard, test, len(self.log.branches), site)
            self.log.branches.append((site, location.app_line()))
            arrived, both = list[State](), [self._wait(None, saved.heap, each) for each in sides]
            for state, block in zip(both, (then, otherwise), strict=True):
                if state in self._waiting:
                    self._resume(state)
                    self._attempt(block, arrived)
            return self._join(arrived, site)
        finally:
            self._blocks.pop()

    @contextmanager
    def keeping(self, block: Block | Collection[Block]) -> Iterator[None]:
        """Save the variables of a block too, which `branch` gets inside another function."""
        self._blocks.append(block)
        try:
            yield
        finally:
            self._blocks.pop()

    def scope(self, label: Hashable, block: Block, dead: Collection[CellType] = ()) -> Any:
        """Run a block that `jump` leaves with this label. Nothing reads `dead` afterwards."""
        outer, arrived = self._targets, list[State]()
        self._targets = {**outer, label: arrived}
        self._blocks.append(block)
        try:
            ended = self._attempt(block, arrived, may_go_on=True)
            return ended[0] if ended else self._join(arrived, self._site(label), {*map(id, dead)})
        finally:
            self._targets = outer
            self._blocks.pop()
            for cell in dead:
                self._saved.pop(id(cell), None)

    def jump(self, label: Hashable, value: object = None) -> None:
        """Let the running state wait at the end of a scope."""
        self._targets[label].append(self._wait(value, self._save(value).heap, self.guard))
        raise Left

    def _attempt(self, block: Block, arrived: list[State], *, may_go_on: bool = False) -> list[Any]:
        """Run a block, whose state then waits. If it may go on alone, returns its result."""
        outer = self.guard
        in_message = self.in_message
        try:
            value = block()
        except Left:
            return []
        except Exception as error:
            refusal = error if isinstance(error, Unsatisfied) else refusal_of(error)
            if self.guard is None or refusal is None:
                raise
            if self._may_be_caught(error):
                if may_go_on and self.guard is outer:
                    raise
                raise CannotMerge(self.guard.sites, "a `raise` inside a `try`") from None
            self._refuse(self.guard, refusal)
            return []
        finally:
            self.in_message = in_message
        if may_go_on and not arrived:
            return [value]
        arrived.append(self._wait(value, self._save(value).heap, self.guard))
        return []

    def _may_be_caught(self, error: Exception) -> bool:
        """Return whether the error of a `raise` may reach an `except` in a helper of the app."""
        if isinstance(error, AssertionError) or not raised_by_author(error):
            return False
        return self.is_in_try()

    def is_in_try(self) -> bool:
        """Return whether a running function of the app has a `try` or a `with`."""
        stack = (frame for frame, _ in traceback.walk_stack(sys._getframe()))  # noqa: SLF001
        return any(
            not location.is_of_language(frame) and summary(frame.f_code).has_handler
            for frame in takewhile(lambda frame: frame is not self.entry, stack)
        )

    def _refuse(self, guard: Guard, refusal: RefusedHere | Unsatisfied) -> None:
        """Add the rule that no call takes a side, with the comparison that would lead there."""
        side, *others = guard.sides
        compared = {} if others else dict(side.test.compared)
        if side.holds:
            compared = {OPPOSITE.get(role, role): value for role, value in compared.items()}
        message = refusal.message if isinstance(refusal, RefusedHere) else message_of(refusal)
        self.log.rules.append(((refusal.file, refusal.line), message, side.outer))
        self.log.dead_ends.add(self.log.rules[-1][:2])
        self.log.refusing.update(each.number for each in guard.sides)
        with self.circuit.guarded(None), location.on_behalf_of((refusal.file, refusal.line)):
            enforce_zero(guard.field, message, **compared)

    def _join(self, arrived: list[State], site: Site, dead: set[int] | None = None) -> Any:
        """Merge the states that can be merged, fork between the rest, and go on."""
        groups: list[list[State]] = []  # each has the merged state first
        lists: list[Choice] = []
        why = self.plan.forks.get(site, "")
        for state in reversed([each for each in arrived if each in self._waiting]):
            for group in () if site in self.plan.forks else groups:
                try:
                    lists += self._merge(state, group[0], site, dead or set())
                except Differs as differs:
                    why = str(differs)
                else:
                    group.append(state)
                    self._waiting.remove(state)
                    break
            else:
                groups.append([state])
        while groups:
            first, *others = groups.pop()
            if others:
                first.guard = guards.joined(self.circuit, [each.guard for each in (first, *others)])
            if groups:
                if not self._is_taken(first.guard, why):
                    self._waiting.remove(first)
                    continue
                self._waiting[:] = [first]
            value = self._resume(first)
            self.frozen.add(lists, site)
            return value
        raise Left

    def _merge(self, one: State, into: State, site: Site, dead: set[int]) -> list[Choice]:
        yes = Field.constant(1) if one.guard is None else one.guard.field
        merger = Merger(
            yes, one.heap, into.heap, site, self.plan, merges_tokens=self._merges_tokens
        )
        with self.circuit.guarded(None):
            into.value, into.heap = merger.value(one.value, into.value), merger.heap(dead)
        return merger.lists
