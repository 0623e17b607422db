"""Finds the arguments on which a traced value depends, in one pass over the witness program."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Iterator, Mapping
from typing import NamedTuple

from grail.contract.held import SATS, elements_of, get_stored_types, maps_of, units_of
from grail.contract.maps.hashes import _hash_cache
from grail.contract.traced.call import TracedCall
from grail.zk.circuit import Field
from grail.zk.program import Op

CLEAR, HASHED, REVEALED = "shows", "hashes", "reveals"


class Source(NamedTuple):
    """A private input, such as `path[0][1]`, and how it has reached a value."""

    input: str
    way: str = CLEAR

    @property
    def parameter(self) -> str:
        """The name of the parameter that the input is a part of."""
        return re.split(r"[.#\[]", self.input)[0]


Sources = frozenset[Source]

_NONE: Sources = frozenset()


class Output(NamedTuple):
    """A part of the transaction, such as a field or a payment."""

    label: str
    values: list[Field]


class Dataflow:
    """The sources of the values of one execution path. It may find too many, but no fewer."""

    def __init__(self, call: TracedCall, names: Collection[str]) -> None:
        self.call = call
        self._circuit = circuit = call.circuit
        self._inputs = dict(zip(circuit.operations.inputs, circuit.input_names, strict=True))
        self._keys = self._find_hidden_keys()
        self.outputs = list(_iter_outputs(call))
        self._sources = self._propagate(
            {
                register: frozenset([Source(name)])
                for register, name in self._inputs.items()
                if Source(name).parameter in names
            }
        )

    def sources(self, values: Iterable[Field]) -> Sources:
        """Return the inputs on which these values depend."""
        return self._collect(self._sources, (wire for value in values for wire in value.terms))

    def find_shown(self, values: Mapping[int, Field], output: Output) -> list[int]:
        """Return the keys of the values of which an output shows a wire. This takes a new pass."""
        markers = {
            register: frozenset([Source(str(key))])
            for key, value in values.items()
            for register in self._circuit.list_registers(filter(None, value.terms))
        }
        wires = (wire for value in output.values for wire in value.terms)
        found = self._collect(self._propagate(markers), wires)
        return [int(key) for key, way in found if way == CLEAR]

    def _find_hidden_keys(self) -> dict[str, list[int]]:
        """Return the wires of each unpublished key, by the prefix of the inputs that answer it."""
        call = self.call
        keys = {
            f"#{index}": [wire for terms in key for wire, _ in terms]
            for index, key in call.recorder.iter_unwritten_keys()
        }
        for use in call.others.build_links().uses if call.others else ():
            for index, access in enumerate(use.accesses):
                wires = [wire for terms in access.numbers for wire, _ in terms]
                keys[f"{use.prefix}#{index}"] = wires
        return keys

    def _collect(self, table: dict[int, Sources], wires: Iterable[int]) -> Sources:
        return _NONE.union(*(self._get(table, r) for r in self._circuit.list_registers(wires)))

    def _get(self, table: dict[int, Sources], register: int) -> Sources:
        if register not in table and register in self._inputs:  # an entry depends on its key
            table[register] = _NONE
            key = self._keys.get(self._inputs[register].rpartition("#")[0], ())
            table[register] = _relabel(self._collect(table, key), {HASHED: CLEAR})
        return table.get(register, _NONE)

    def _propagate(self, table: dict[int, Sources]) -> dict[int, Sources]:
        circuit = self._circuit
        program = circuit.operations
        digests = set(
            circuit.list_registers(w for t in _hash_cache.get(circuit, {}).values() for w in t)
        )
        revealed = set(circuit.list_registers(circuit.revealed))
        register = 0
        for span, call in program.runs():
            for index in range(span.start, span.stop):
                found = table.get(register, _NONE)
                for operand in program.operands[3 * index : 3 * index + 3]:
                    if (more := self._get(table, operand)) and more is not found:
                        found = found | more if found else more
                if register in revealed:
                    found = _relabel(found, {CLEAR: REVEALED, HASHED: REVEALED})
                elif register in digests:
                    found = _relabel(found, {CLEAR: HASHED})
                elif program.codes[index] in (Op.EQ, Op.LT):  # a test of a hash is no hash
                    found = _relabel(found, {HASHED: CLEAR})
                table[register] = found
                register += 1
            if call is not None:
                found = _NONE.union(*(self._get(table, call.start - n) for n in call.distances))
                register += call.routine.length
                table |= dict.fromkeys(range(call.start, register), found)
        return table


def _relabel(sources: Sources, ways: Mapping[str, str]) -> Sources:
    return frozenset(Source(name, ways.get(way, way)) for name, way in sources)


def _iter_outputs(call: TracedCall) -> Iterator[Output]:
    """Yield all that a transaction shows of a run. A map's root and size follow from its writes."""
    for shape, values in call.recorder.published:
        yield Output(f"an entry of {shape.name}", values)
    for owner, units in call.paid:
        amounts = [amount.element for amount in (units | units.others).values()]
        yield Output("a payment", [owner.field, *amounts, *(t.value for t in units.others)])
    for coin in call.live:
        kind = type(coin)
        derived = {name for app_map in maps_of(kind).values() for name in app_map.fields}
        for name, value in zip(get_stored_types(kind), elements_of(coin), strict=True):
            if name not in derived:
                yield Output(f"{kind.__name__}.{name}", [value])
    for coin in (*call.live, *call.answered):
        for token, amount in (units_of(coin) | units_of(coin).others).items():
            unit = "sats" if token is SATS else "token"
            yield Output(f"the {unit} balance of {type(coin).__name__}", [amount.element])
    yield Output("the supply of shares", [call.minted.element, call.burned.element])
    if call.others:  # whatever another app is given counts as public
        links = call.others.build_links()
        for use in (*links.calls, *links.requests):
            sums = [getattr(use, "app", ()), *getattr(use, "tokens", ())]
            sums += [terms for _, terms in use.arguments]
            yield Output("a call of another app", [Field(dict(terms)) for terms in sums])
