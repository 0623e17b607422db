"""Finds the wires of a circuit that no constraint really restricts (threat Z5)."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Collection
from itertools import chain

from grail.zk.blocks import Block
from grail.zk.r1cs import ONE, Constraint


def restricted(
    rows: list[Constraint], blocks: list[Block], given: Collection[int]
) -> tuple[set[int], list[Block]]:
    """Return the wires of the constraints that no free choice satisfies, and such blocks.

    A constraint is dropped if it can always be solved for a wire that is not `given`, and that no
    other constraint has. That may free more wires. A block with outputs is dropped as a whole.
    """
    computing = [block for block in blocks if block.template.outputs]
    kept = [block for block in blocks if not block.template.outputs]
    fixed = {ONE, *given}.union(*(block.wires for block in kept))
    live = dict(enumerate([{*a, *b, *c} for a, b, c in rows]))
    for i, (template, shift, *_) in enumerate(computing, len(rows)):
        live[i] = {wire + shift for wire in (*template.inputs, *template.outputs)}
    # For each wire: how many live constraints have it, and the sum of their indices.
    uses, where = Counter(chain.from_iterable(live.values())), defaultdict[int, int](int)
    for index, wires in live.items():
        for wire in wires - fixed:
            where[wire] += index

    def is_free(wire: int, index: int) -> bool:
        if index < len(rows):
            return _always_solvable(rows[index], wire)
        template, shift, *_ = computing[index - len(rows)]
        return all(uses[output + shift] == 1 for output in template.outputs)

    loose = [wire for wire in where if uses[wire] == 1]
    while loose:
        wire = loose.pop()
        if uses[wire] == 1 and is_free(wire, index := where[wire]):
            for other in live.pop(index):
                uses[other] -= 1
                if other not in fixed:
                    where[other] -= index
                    loose.append(other)
    kept += [block for i, block in enumerate(computing, len(rows)) if i in live]
    return {wire for wire, count in uses.items() if count}, kept


def _always_solvable(constraint: Constraint, wire: int) -> bool:
    """Return whether this wire can satisfy the constraint for any values of the other wires."""
    a, b, c = constraint
    if wire in c:
        return wire not in a and wire not in b
    factor, other = (a, b) if wire in a else (b, a)
    return wire in factor and wire not in other and set(other) == {ONE}
