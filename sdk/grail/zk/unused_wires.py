"""Finds the wires of a circuit that no constraint really restricts (threat Z5)."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterable

from grail.zk.blocks import Block
from grail.zk.r1cs import ONE, Constraint


def restricted(rows: list[Constraint], blocks: list[Block], given: Collection[int]) -> set[int]:
    """Return the wires of those constraints that the prover cannot satisfy by a free choice.

    A constraint is dropped if it can always be solved for a wire that is not `given`, and that no
    other constraint has. That may free more wires. A block with outputs is dropped as a whole.
    """
    computing = [block for block in blocks if block.template.outputs]
    found = {w for block in blocks if not block.template.outputs for w in _wires(block)}
    fixed = {ONE, *given, *found}
    live: dict[int, Iterable[int]] = {i: {*a, *b, *c} for i, (a, b, c) in enumerate(rows)}
    for i, (template, shift, *_) in enumerate(computing, len(rows)):
        live[i] = [wire + shift for wire in (*template.inputs, *template.outputs)]
    uses = defaultdict[int, set[int]](set)
    for index, wires in live.items():
        for wire in wires:
            uses[wire].add(index)

    def is_free(wire: int, index: int) -> bool:
        if index < len(rows):
            return _always_solvable(rows[index], wire)
        template, shift, *_ = computing[index - len(rows)]
        return all(len(uses[output + shift]) == 1 for output in template.outputs)

    loose = [wire for wire, at in uses.items() if len(at) == 1 and wire not in fixed]
    while loose:
        wire = loose.pop()
        if len(uses[wire]) != 1:
            continue
        (index,) = uses[wire]
        for other in live.pop(index) if is_free(wire, index) else ():
            uses[other].discard(index)
            if len(uses[other]) == 1 and other not in fixed:
                loose.append(other)
    kept = [block for i, block in enumerate(computing, len(rows)) if i in live]
    constant = [ONE] if found or kept else []  # every block has a constant term
    found.update(constant, *live.values(), *map(_wires, kept))
    return found


def _wires(block: Block) -> range:
    wires = block.template.wires
    return range(wires.start + block.shift, wires.stop + block.shift)


def _always_solvable(constraint: Constraint, wire: int) -> bool:
    """Return whether this wire can satisfy the constraint for any values of the other wires."""
    a, b, c = constraint
    if wire in c:
        return wire not in a and wire not in b
    factor, other = (a, b) if wire in a else (b, a)
    return wire in factor and wire not in other and set(other) == {ONE}
