"""Finds the arguments on which a traced value depends, in one pass over the witness program."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Collection, Hashable, Iterable, Mapping
from functools import cached_property
from typing import Final, Literal, NamedTuple

from grail.contract.app_class.other_apps.links import Child, Terms, Use
from grail.contract.checks.privacy.outputs import Output, identify_key, iter_outputs
from grail.contract.datatypes.maps.hashes import list_digest_wires
from grail.contract.execution.traced.call import TracedCall
from grail.zk.circuit import Field
from grail.zk.program import Op
from grail.zk.r1cs import ONE

Visibility = Literal["shows", "hashes", "reveals", "hides"]

SHOWS: Final = "shows"
HASHES: Final = "hashes"
REVEALS: Final = "reveals"
HIDES: Final = "hides"

_COMPARISON = "comparison"

_ACCESS_INPUT = re.compile(r"(.*#\d+)#\d+")
"""Matches a `make_access_input_name`, also after another app's prefix."""


class InputSource(NamedTuple):
    """An input, such as `path[0][1]`, and how it has reached a value."""

    input: str
    visibility: Visibility = SHOWS
    via: Hashable = None
    """For `HASHES`, the register of the outermost hash. For `SHOWS`, the key of the last lookup or
    `_COMPARISON`, unless the value is computed from the input by arithmetic alone. `REVEALS` keeps
    what the revealed value had."""


Sources = frozenset[InputSource]

_NO_SOURCES: Sources = frozenset()


def get_parameter_name(input_name: str) -> str:
    """Return the parameter of which an input is a part."""
    return re.split(r"[.#\[]", input_name)[0]


def list_shown_parameters(sources: Iterable[InputSource]) -> list[str]:
    """Return the parameters that reach a value other than through a hash or `reveal`."""
    inputs = (source.input for source in sources if source.visibility == SHOWS)
    return sorted(set(map(get_parameter_name, inputs)))


class Dataflow:
    """The sources of the values of one execution path. It may find too many, but never too few.

    `origins` names the registers to follow.
    """

    def __init__(self, call: TracedCall, origins: Mapping[int, str]) -> None:
        self.call = call
        self.preimages: dict[Hashable, Sources] = {}
        """The sources of each hash's input, by the hash's register. Inner hashes come first."""
        self._circuit = call.circuit
        self._input_names = _name_input_registers(call)
        self._hidden_keys = _find_hidden_keys(call)
        self._sources = {
            register: frozenset([InputSource(name)]) for register, name in origins.items()
        }
        self._unions: dict[tuple[Sources, Sources], Sources] = {}
        self._propagate()

    @classmethod
    def from_parameters(cls, call: TracedCall, names: Collection[str]) -> Dataflow:
        """Follow all inputs of these parameters."""
        inputs = _name_input_registers(call).items()
        origins = {register: name for register, name in inputs if get_parameter_name(name) in names}
        return cls(call, origins)

    @cached_property
    def outputs(self) -> list[tuple[Output, Sources]]:
        """Each public part of the transaction, with its sources."""
        return [(output, self.find_output_sources(output)) for output in iter_outputs(self.call)]

    @cached_property
    def published(self) -> Sources:
        """The sources of all outputs."""
        return _NO_SOURCES.union(*(sources for _, sources in self.outputs))

    @cached_property
    def published_inputs(self) -> set[str]:
        """The inputs that reach an output other than through a hash."""
        return {source.input for source in self.published if source.visibility != HASHES}

    @cached_property
    def looked_up(self) -> Sources:
        """The sources of the keys that the call uses in maps, its own or another app's."""
        keys = (key for _, key in self._hidden_keys.values())
        return self._collect_wires(wire for key in keys for terms in key for wire, _ in terms)

    @cached_property
    def compared_digests(self) -> set[Hashable]:
        """The hashes that the call may find equal to a value that no argument supplies."""
        return {digest for digest, _ in self._comparisons}

    @cached_property
    def searched_digests(self) -> set[Hashable]:
        """The `compared_digests` for which the call does not show which stored value they equal."""
        counts = Counter(digest for digest, _ in self._comparisons)
        return {
            digest
            for digest, selectors in self._comparisons
            if counts[digest] > 1 or not selectors <= self.published_inputs
        }

    @cached_property
    def _comparisons(self) -> list[tuple[Hashable, set[str]]]:
        """Each compared hash, with the inputs that select the other side, as an index does."""
        unequal = _find_false_registers(self.call)
        program = self._circuit.operations
        terms = set(self.preimages)  # the registers that have a hash as a term, not only its bits
        comparisons = []
        register = 0
        for span, routine_call in program.runs():
            for index in range(span.start, span.stop):
                operands = program.operands[3 * index : 3 * index + 2]
                code = program.codes[index]
                if code in (Op.ADD, Op.SUB, Op.MUL) and not terms.isdisjoint(operands):
                    terms.add(register)
                elif code == Op.EQ and not terms.isdisjoint(operands) and register not in unequal:
                    sources = self._collect_registers(operands)
                    hashed = {source for source in sources if source.visibility == HASHES}
                    digests = {source.via for source in hashed}
                    others = sources - hashed
                    is_supplied = any(source.via is None for source in others)
                    is_zero_test = operands[0] in self.preimages  # and not a difference
                    if len(digests) == 1 and not is_supplied and not is_zero_test:
                        comparisons.append((digests.pop(), {source.input for source in others}))
                register += 1
            if routine_call is not None:
                register += routine_call.routine.length
        return comparisons

    def find_sources(self, *values: Field) -> Sources:
        """Return the inputs on which these values depend."""
        return self._collect_wires(wire for value in values for wire in value.terms)

    def find_output_sources(self, output: Output) -> Sources:
        """Return an output's sources. Anybody can look up the key that an entry publishes."""
        sources = self.find_sources(*output.values)
        if output.key is None:
            return sources
        return frozenset(source for source in sources if source.via != output.key)

    def _collect_wires(self, wires: Iterable[int]) -> Sources:
        return self._collect_registers(self._circuit.list_registers(wires))

    def _collect_registers(self, registers: Iterable[int]) -> Sources:
        total = _NO_SOURCES
        for register in registers:
            sources = self._sources.get(register)
            if sources is None:
                sources = self._sources[register] = self._find_input_sources(register)
            if not total:
                total = sources
            elif sources and sources is not total:
                if (total, sources) not in self._unions:  # a hash repeats a few unions very often
                    self._unions[total, sources] = total | sources
                total = self._unions[total, sources]
        return total

    def _find_input_sources(self, register: int) -> Sources:
        """A wallet supplies a map's entry as inputs, so the program does not link it to its key."""
        access = _ACCESS_INPUT.fullmatch(self._input_names.get(register, ""))
        if access is None:
            return _NO_SOURCES
        map_name, key = self._hidden_keys[access[1]]
        via = identify_key(map_name, key)
        return frozenset(
            source if source.visibility == REVEALS else InputSource(source.input, SHOWS, via)
            for source in self._collect_wires(wire for terms in key for wire, _ in terms)
        )

    def _propagate(self) -> None:
        circuit = self._circuit
        program = circuit.operations
        digests = set(circuit.list_registers(list_digest_wires(circuit)))
        revealed = set(circuit.list_registers(circuit.revealed.values()))
        implied_guards = _find_implied_guards(self.call)
        register = 0
        for span, routine_call in program.runs():
            for index in range(span.start, span.stop):
                sources = self._collect_registers(program.operands[3 * index : 3 * index + 3])
                if register in implied_guards:
                    sources = self.find_sources(implied_guards[register])
                elif register in revealed:
                    sources = frozenset(source._replace(visibility=REVEALS) for source in sources)
                elif register in digests:
                    self.preimages[register] = sources
                    sources = frozenset(_mark_hashed(source, register) for source in sources)
                elif sources and program.codes[index] in (Op.EQ, Op.LT):
                    sources = frozenset(map(_mark_compared, sources))
                elif register in self._sources:  # one of the origins
                    sources |= self._sources[register]
                self._sources[register] = sources
                register += 1
            if routine_call is not None:
                start = routine_call.start
                sources = self._collect_registers(start - n for n in routine_call.distances)
                register += routine_call.routine.length
                self._sources |= dict.fromkeys(range(start, register), sources)


def _mark_hashed(source: InputSource, register: int) -> InputSource:
    return source if source.visibility == REVEALS else InputSource(source.input, HASHES, register)


def _mark_compared(source: InputSource) -> InputSource:
    """The result of comparing a hash is a fact about its input, which no salt hides."""
    if source.visibility == HASHES or (source.visibility == SHOWS and source.via is None):
        return InputSource(source.input, SHOWS, _COMPARISON)
    return source


def _name_input_registers(call: TracedCall) -> dict[int, str]:
    circuit = call.circuit
    return dict(zip(circuit.operations.inputs, circuit.input_names, strict=True))


def _find_hidden_keys(call: TracedCall) -> dict[str, tuple[str, tuple[Terms, ...]]]:
    """Return the map and the key of each access, by the start of its inputs' names.

    A key that all calls write is public, and so is left empty.
    """
    keys = {}
    written_keys = call.recorder.find_always_written_keys()
    for index, (map_name, key) in enumerate(call.recorder.list_accessed_keys()):
        keys[f"#{index}"] = map_name, () if (map_name, key) in written_keys else key
    if call.others:
        links = call.others.build_links()
        children = [request for request in links.requests if isinstance(request, Child)]
        apps: list[Use | Child] = [*links.uses, *children]
        for app in apps:
            for index, access in enumerate(app.accesses):
                keys[f"{app.prefix}#{index}"] = app.prefix, access.numbers
    return keys


def _find_false_registers(call: TracedCall) -> set[int]:
    """Return the results that a rule such as `assert a != b` requires to be 0."""
    rows = call.circuit.constraints.single
    wires = (wire for a, b, c in rows if len(a) == 1 and {*b} == {ONE} and not c for wire in a)
    return set(call.circuit.list_registers(wires))


def _find_implied_guards(call: TracedCall) -> dict[int, Field]:
    """Return the values that guards have in all accepted calls, by their registers.

    No such call takes the side of `if ..: raise`. So the code after it runs whenever the `if` does.
    """
    log = call.merged
    values = {}
    for number in log.refusing:
        side = log.sides[number]
        opposite = log.sides[number ^ 1]
        register, opposite_register = call.circuit.list_registers(
            [*side.field.terms, *opposite.field.terms]
        )
        values[register] = Field.constant(0)
        values[opposite_register] = side.outer.field if side.outer else Field.constant(1)
    return values
