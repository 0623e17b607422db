"""An app's method without a network: facts before, and those of the transaction that it computes.

`altered` changes them one at a time: a circuit that leaves one open takes another value for it.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from grail import native
from grail.contract.compiled.description import Description
from grail.contract.compiled.execution_paths import ExecutionPath, Outcome
from grail.contract.pooled_app import CARRIER
from grail.errors import Unsatisfied
from grail.protocol.charms.fact_list import IN, OUT, OWN, Fact, Name

DIGEST = bytes(32)
SUPPLY = 10**15
"""Units of the app's own token on all inputs."""


def before(
    described: Description,
    states: Mapping[int, Mapping[str, int]],
    units: Mapping[int, Mapping[str, int]],
    **facts: int,
) -> dict[Fact, int]:
    """What the chain says: states and units by kind of coin, and facts such as `height`."""
    found = {Fact(Name[name.upper()], ()): value for name, value in facts.items()}
    fields = [name for name, _ in described.coins[0].fields]
    for kind, state in states.items():
        for i, (name, _) in enumerate(described.coins[kind].fields):
            found[Fact(Name.STATE, (IN, kind, 0, i))] = state[name]
        held = units.get(kind, {})
        found[Fact(Name.UNITS, (IN, kind, 0, OWN))] = held.get("own", 0)
        for ref in described.tokens:
            found[Fact(Name.UNITS, (IN, kind, 0, ref))] = held.get(fields[ref.field], 0)
        found[Fact(Name.SATS, (IN, kind, 0))] = CARRIER + held.get("sats", 0)
    return found


def after(described: Description, outcome: Outcome, known: Mapping[Fact, int]) -> list[int]:
    """All facts of the transaction that the outcome describes, in the circuit's order."""
    way, value = outcome.way, outcome.evaluate_terms
    found = dict(known)
    count: dict[int, int] = {}
    for coin in way.coins:
        j = count.get(coin.kind, 0)
        count[coin.kind] = j + 1
        for i, terms in enumerate(coin.fields):
            found[Fact(Name.STATE, (OUT, coin.kind, j, i))] = value(terms)
        for ref, terms in coin.units:
            found[Fact(Name.UNITS, (OUT, coin.kind, j, ref))] = value(terms)
        found[Fact(Name.SATS, (OUT, coin.kind, j))] = value(coin.sats)
    found[Fact(Name.SUPPLY, (IN, OWN))] = SUPPLY
    found[Fact(Name.SUPPLY, (OUT, OWN))] = SUPPLY + outcome.minted
    ordered = []
    for fact in described.compiled.bundle.action(way.action).facts:
        if fact.number == Name.PAY:
            i, *refs = fact.args
            payment = way.payments[i]
            paid = {ref: value(terms) for ref, terms in payment.units}
            ordered += [value(payment.to), value(payment.sats), *(paid.get(r, 0) for r in refs)]
        else:
            ordered.append(found[fact])
    return ordered


def as_a_cheat(
    way: ExecutionPath, known: Mapping[Fact, int], private: Mapping[str, int]
) -> Outcome:
    """What the method would compute, whatever it refuses."""
    given = [
        private[name] if isinstance(name, str) else known.get(name, 0) if name else 0
        for name in way.inputs
    ]
    return Outcome(way, native.wtns_wires(native.program_run(way.program, given)))


def holds(
    described: Description, action: str, ordered: list[int], private: Mapping[str, int]
) -> bool:
    """Whether a proof can be made of these facts."""
    circuit = described.compiled.circuits[action]
    try:
        circuit.simulator.prove(circuit.inputs(DIGEST, ordered, private))
    except Unsatisfied:
        return False
    return True


def altered(described: Description, action: str, ordered: list[int]) -> Iterator[tuple[str, list]]:
    """The facts with one of them changed, for each that the circuit does not leave open."""
    circuit = described.compiled.circuits[action]
    free = {label for label, _ in circuit.free}
    for i, label in enumerate(circuit.facts):
        if label not in free:
            for step in (1, -1):
                if ordered[i] + step >= 0:
                    changed = list(ordered)
                    changed[i] += step
                    yield label, changed
