"""Gives an app's circuits to `uniqueness`, and names the lines of the wires that stay open.

The compiler supplies only a circuit's bytes, the names of its inputs, and its source lines.
"""

import re
import warnings
from pathlib import Path
from typing import NamedTuple

import uniqueness

from grail.contract.app_class.utxo_classes import get_field_defaults, get_fields
from grail.contract.circuits import zkapp
from grail.contract.execution import class_strategies
from grail.contract.pipeline import pooled_compiler

GIVEN = re.compile(
    r"""
    (state|sats|units|supply|plain)\(in\b.*
    | (signer|height|self|net|fresh|received|external)\(.*
    | (call|read|invoke|created)\(.*  # the other app's circuit fixes these
    | row\[\d+\]\.(present|sats_in|units_in\(.*|term\[\d+\])
    | (?!row\[)\w[\w.\[\]]*(\#high\d*|\#low|'s\ secret)?  # an argument, or a part of one
    | @salt
    """,
    re.VERBOSE,
)
"""What stands before a call. Any other input, also one of a new kind, must follow from these."""

FACTS_HASH = 3
"""The wire with the hash of all facts."""


class Traced(NamedTuple):
    """One circuit of an app. `names` has the names of its inputs, by wire."""

    name: str
    circuit: object
    names: dict
    given: set

    def read(self):
        return uniqueness.read(b"".join(self.circuit.r1cs_file()))

    def open_wires(self, changed=None):
        claimed = {*self.names, FACTS_HASH} - self.given
        return uniqueness.open_wires(changed or self.read(), self.given, claimed)

    def line_of(self, row):
        rule = [each for at, each in self.circuit.stated() if at <= row][-1]
        return f"{Path(rule.file).name}:{rule.line} ({rule.message})"


class Choice(NamedTuple):
    """A circuit with open wires: the open inputs, and the first line that has such a wire."""

    circuit: str
    inputs: list
    line: str


def circuits(app, *, merged=False):
    """Yield each circuit of a class. This makes no keys. `merged` merges all branches."""
    compiling = pooled_compiler._trace_app
    with warnings.catch_warnings():
        warnings.simplefilter("ignore")
        if merged:
            app = type(app.__name__, (app,), {"__module__": app.__module__})
            class_strategies._merging_all.add(app)
        rules = (compiling if merged else class_strategies.retry_on_failure(compiling))(
            app
        )._build_zkapp()
    fields = {*get_fields(app), "__own_address", "__own_token"} - {*get_field_defaults(app)}
    for spec in rules.actions():
        circuit = zkapp.trace(rules, spec).circuit
        names = dict(zip(sorted(circuit.given), circuit.input_names, strict=True))
        given = {name for name in names.values() if GIVEN.fullmatch(name)}
        if spec.name.partition(".")[0] == "deploy":  # the deployer's arguments
            given |= {f"state(out,0,0,{field})" for field in fields}
        if "t" not in spec.changes:  # the operators hold the supply fixed
            given.add("supply(out,t)")
        yield Traced(spec.name, circuit, names, {w for w, name in names.items() if name in given})


def choices(app, *, merged=False):
    """Return a `Choice` for each circuit of a class that is not proved."""
    unproved = []
    for traced in circuits(app, merged=merged):
        if wires := traced.open_wires():
            rows = enumerate(traced.circuit.constraints)
            first = next((at for at, row in rows if not set().union(*row).isdisjoint(wires)), 0)
            inputs = [traced.names[wire] for wire in wires if wire in traced.names]
            unproved.append(Choice(traced.name, inputs, traced.line_of(first)))
    return unproved
