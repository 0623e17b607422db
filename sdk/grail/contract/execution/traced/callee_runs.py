"""Runs another app's method inside its caller's circuit, and ties that run to the facts."""
# ruff: noqa: SLF001 -- the public names of these classes belong to the app's author

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, ExitStack
from functools import partial
from typing import Any, NoReturn, cast

from grail.contract.app_class.call import STATE
from grail.contract.app_class.layout import Layout
from grail.contract.app_class.other_apps import rules
from grail.contract.app_class.other_apps.links import make_input_prefix
from grail.contract.app_class.utxo_classes import CARRIER, SATS
from grail.contract.compiled.description import Description
from grail.contract.datatypes.bytes32.halves import list_piece_input_names
from grail.contract.datatypes.bytes32.traced import Split, read_argument
from grail.contract.datatypes.declarations.list_parameters import ListType
from grail.contract.datatypes.values import U64, Condition, Token
from grail.contract.execution.merging.plan import MergePlan
from grail.contract.execution.traced.call import TracedCall
from grail.contract.execution.traced.changes import Changes
from grail.contract.execution.traced.protocols import Facts
from grail.contract.execution.traced.settling import ZERO
from grail.contract.language.running import require_fork
from grail.protocol.charms.fact_list import (
    IN,
    OUT,
    OWN,
    Action,
    Fact,
    Name,
    width,
)
from grail.zk import location
from grail.zk.circuit import Circuit, Field


class CalledAppFacts:
    """The facts of a callee: the elements of the caller's fact `call`, and the arguments."""

    def __init__(
        self, outer: Facts, field_index: int, callee: Description, arguments: dict[str, Field]
    ) -> None:
        self._outer = outer
        self._at = field_index
        self._given = arguments
        self._action: Action | None = None
        self._facts: dict[Fact, Sequence[Field]] = {}
        # A trial does not know the callee's execution path yet, and declares no facts.
        for link, count in getattr(outer, "widths", tuple)():
            if link.number == Name.CALL and link.args[0] == field_index:
                self._action = callee.compiled.bundle.actions[link.args[3]]
                remaining = iter(outer.parts(link, count))
                self._facts = {
                    fact: [next(remaining) for _ in range(n)] for fact, n in self.widths()
                }

    def widths(self) -> list[tuple[Fact, int]]:
        """Return each fact of the callee's action, with its number of elements."""
        action = self._action
        return [] if action is None else [(fact, width(fact, action)) for fact in action.facts]

    def fact(self, fact: Fact, /) -> Field:
        """Return a fact of the called app that has one element."""
        return self.parts(fact, 1)[0]

    def parts(self, fact: Fact, count: int, _: int = 0, /) -> Sequence[Field]:
        """Return the `count` elements of a fact of the called app."""
        if self._action is None and fact not in self._facts:
            self._facts[fact] = self._outer.parts(Fact(Name.CALL, (self._at, str(fact))), count)
        return self._facts[fact]

    def private_field(self, name: str, /) -> Field:
        """Return the value given for this name, or else the caller's private input for it."""
        if name in self._given:
            return self._given[name]
        return self._outer.private_field(make_input_prefix(self._at, called=True) + name)


class ReadAppFacts:
    """The facts of an app that is only read: those of its main UTXO."""

    def __init__(self, outer: Facts, field_index: int, elements: Mapping[Fact, Field]) -> None:
        self._outer = outer
        self._at = field_index
        self._elements = elements

    def fact(self, fact: Fact, /) -> Field:
        """Return a fact of the main UTXO that is read. Reject others as a use of the sender."""
        if fact not in self._elements:
            rules.reject_use_during_read("the sender")
        return self._elements[fact]

    def parts(self, *_: object) -> NoReturn:
        """Reject the request, because a read of an app cannot use a third app."""
        rules.reject_use_during_read("a third app")

    def private_field(self, name: str, /) -> Field:
        """Return the caller's private input that stands for this input of the app that is read."""
        return self._outer.private_field(make_input_prefix(self._at, called=False) + name)


class CalleeRun(TracedCall):
    """A run of another app's method. Each of its branches is also a branch of the caller."""

    changes: Changes
    """What the action does to the pool and to the coins that it takes."""
    given: Mapping[str, object]

    def __init__(
        self, outer: TracedCall, layout: Layout, facts: Facts, lengths: Mapping[str, int]
    ) -> None:
        super().__init__(layout, facts, trial=outer._trial)
        self._outer = outer
        self.lengths = dict(lengths)
        self.merged = outer.merged
        self.power_search = outer.power_search
        self.left_out = outer.left_out
        self.spans = outer.spans
        self.callee_branches = outer.callee_branches
        self.proves = outer.proves

    def _read_arguments(self, method: Callable[..., object]) -> dict[str, object]:
        coin_count = len(self.ever)
        arguments = super()._read_arguments(method)
        self.given = arguments
        self.changes = Changes(self.main_utxo, self.ever[coin_count:])
        return arguments

    def _get_merge_plan(self, name: str) -> MergePlan | None:
        # An action must go the way of one of its own circuits. A read has no such circuit.
        return self._outer.plan if name == STATE else super()._get_merge_plan(name)

    def _finalize_result(self, result: object) -> object:
        return result

    def _height(self) -> U64:
        return self._outer._height()

    def _decide_branch(self, condition: Condition) -> bool:
        if condition.answer is None:
            require_fork("a condition inside a function of Python or the SDK")
            self._answer_if_implied(condition)
        if condition.answer is None:
            line = location.find_app_line()
            if all(line != known_line for _, known_line in self.callee_branches):
                self.callee_branches.append((self._layout.app.__name__, line))
            self.decisions.append(self._outer._decide_branch(condition))
            self._assume_answer(condition)
        return bool(condition.answer)

    def _read_list_argument(self, name: str, list_type: ListType) -> list[object]:
        length = self.lengths[name]
        read_input = self._facts.private_field
        self.decisions += [*[False] * list_type.lengths.index(length), True]
        return list_type.build_list(
            list_type.list_input_names(name, length), partial(read_argument, private=read_input)
        )


def strip_token_ref(value: Any) -> Any:
    """Return a value for use in another app, where a token's field has no meaning."""
    return Token(value.field) if isinstance(value, Token) else value


def record_callee_span(
    call: TracedCall, circuit: Circuit, label: str
) -> AbstractContextManager[object]:
    """Record the constraint range of another app's code. Its comparisons may stay unused."""
    one = Field.constant(1)
    first_constraint = len(circuit.constraints)
    comparison_count = len(circuit.comparisons)
    with circuit.open_statement(label):
        circuit.enforce(one, one, one)

    def close_span() -> None:
        call.spans.append((first_constraint, len(circuit.constraints)))
        del circuit.comparisons[comparison_count:]

    stack = ExitStack()  # in a generator, the first constraint would get a line of contextlib
    stack.callback(close_span)
    return stack


def flatten_argument(name: str, value: Any) -> Iterable[tuple[str, Field]]:
    """Return the private inputs of an argument."""
    if isinstance(value, Split):
        return zip(list_piece_input_names(name, value.COUNT), value.pieces, strict=True)
    return [(name, value.element)]


Equation = tuple[Field, Field, str]
"""A fact of a callee, the value that it must have, and the message of that constraint."""


def iter_callee_equations(run: TracedCall, facts: Any, message: str) -> Iterator[Equation]:
    """Yield the equations between the facts of a callee's action, and a run of that action."""
    for fact, value in run.outcome():
        yield facts.fact(fact), value, message
    if run.changes_supply:
        before, after = (facts.fact(Fact(Name.SUPPLY, (side, OWN))) for side in (IN, OUT))
        yield after - before, run.minted.element - run.burned.element, message
    for fact, count in facts.widths():
        if fact.number == Name.PAY:
            recipient, units = run.paid[cast(int, fact.args[0])]
            script, sats, *amounts = facts.parts(fact, count)
            yield script, recipient.field, message
            yield sats, (units[SATS].element if SATS in units else ZERO) + CARRIER, message
            amounts_by_token = dict(zip(fact.refs, amounts, strict=True))
            for ref, amount in run.tokens.compute_payment_amounts(units, amounts_by_token).items():
                yield amounts_by_token[ref], ZERO if amount is None else amount.element, message
    if run.others:
        yield from run.others.iter_equations()
