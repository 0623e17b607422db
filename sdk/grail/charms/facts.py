"""Computes the facts of an action from a transaction.

A fact is a number that describes the transaction (docs/protocol.md, section 6). A circuit sees the
transaction only through its facts: their hash is a public input of the proof. A user cannot supply
a fact directly. The SDK and the enclaves each compute the facts with this code, from the spent
outputs, the list of rosters, and the parts of the transaction that the proof commits to.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from grail.charms.app import App, Contract, fe, script_fe, units
from grail.charms.fact_list import Action, AppRef, Fact, Name
from grail.charms.guarded_coins import Classes, Place, Prevout
from grail.charms.state import element
from grail.crypto.poseidon import poseidon
from grail.dataclasses import dataclass

if TYPE_CHECKING:
    from grail.charms.case import SpellCase

GROUP = 15
"""Number of facts in one hash. Poseidon takes 16 inputs, and the first is the previous hash."""


@dataclass(frozen=True, slots=True)
class CheckedContract:
    """What one contract does in a transaction.

    `action` is None if the contract needs no proof here. `public_inputs` are the values that the
    proof must have been made for: the two halves of the digest, and the hash of the facts.
    """

    contract: Contract
    action: Action | None = None
    facts: tuple[int, ...] = ()
    digest: bytes = b""
    public_inputs: tuple[int, ...] = ()


def derive_facts(action: Action, classes: Classes, case: SpellCase) -> tuple[int, ...]:
    """The values of an action's facts, in the order of its list.

    Call this function only after the rules PortCount and StateInvalid have passed.
    """
    values: list[int] = []
    for fact in action.facts:
        values += _expand(fact, action, classes, case)
    return tuple(values)


def chain(facts: Sequence[int]) -> int:
    """The Poseidon hash of all facts, in groups of 15. docs/protocol.md calls it F."""
    h = fe(b"grail/facts/1" + len(facts).to_bytes(4, "little"))
    for at in range(0, len(facts), GROUP):
        group = list(facts[at : at + GROUP])
        h = poseidon([h, *group, *[0] * (GROUP - len(group))])
    return h


def _expand(fact: Fact, action: Action, classes: Classes, case: SpellCase) -> list[int]:
    contract = classes.contract
    x = case.x(contract)
    match fact.number, fact.args:
        case Name.STATE, (int() as side, int() as kind, int() as j, int() as field):
            port = _port(classes, side, kind, j)
            bundle = case.bundle(contract)
            assert bundle is not None
            type_ = bundle.kinds[kind].fields[field][1]
            return [element(type_, port.holds.charms[contract.nft][1 + field])]
        case Name.SATS, (int() as side, int() as kind, int() as j):
            return [_port(classes, side, kind, j).holds.sats]
        case Name.UNITS, (int() as side, int() as kind, int() as j, _):
            app = case.resolve(fact.refs[0], classes)
            return [_units(_port(classes, side, kind, j).holds, app)]
        case Name.PLAIN, (int() as side,):
            return [classes.plain_sats(side)]
        case Name.SUPPLY, (int() as side, _):
            return [case.supply(contract, side)]
        case Name.FRESH, _:
            return [int(case.fresh(contract))]
        case Name.ROWS, _:
            return _rows(fact.refs, action, classes, case)
        case Name.PAY, (int() as i, *_):
            output = case.outputs[x.pays[i]]
            apps = [case.resolve(ref, classes) for ref in fact.refs]
            return [script_fe(output.script), output.sats, *(_units(output, app) for app in apps)]
        case Name.SIGNER, (int() as i,):
            return [script_fe(case.prevouts[x.signers[i]].script)]
        case Name.ARG, (int() as i,):
            return [x.args[i]]
        case Name.HEIGHT, _:
            return [case.tx.locktime]
        case Name.SELF, _:
            return [contract.fe]
        case _:
            return [fe(case.network.id)]


def _rows(refs: Sequence[AppRef], action: Action, classes: Classes, case: SpellCase) -> list[int]:
    """The number of rows, and then the numbers of each row. Missing rows are filled with zeros.

    A row is an escrow that the transaction spends. Its numbers are, in order:

    - 1, which marks the row as present
    - the sats in the escrow, and in the output that pays its owner
    - for each token in `refs`, the units in the escrow and in that output
    - the escrow's terms
    """
    apps = [case.resolve(ref, classes) for ref in refs]
    size = 3 + 2 * len(apps) + action.terms
    values = [len(classes.rows)]
    for placed in classes.rows:
        before, after = case.prevouts[placed.row.input], case.outputs[placed.row.output]
        values += [1, before.sats, after.sats]
        for app in apps:
            values += [_units(before, app), _units(after, app)]
        values += placed.row.terms
    return values + [0] * (size * (action.rows - len(classes.rows)))


def _port(classes: Classes, side: int, kind: int, j: int) -> Place:
    return classes.ports(side)[kind][j]


def _units(entry: Prevout, app: App | None) -> int:
    return 0 if app is None else units(entry.charms, app)
