"""Finds the wires of a circuit that no constraint really restricts (threat Z5)."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Collection
from itertools import chain

from grail.zk.blocks import TemplateInstance
from grail.zk.r1cs import ONE, Constraint


def find_restricted_wires(
    rows: list[Constraint], blocks: list[TemplateInstance], input_wires: Collection[int]
) -> tuple[set[int], list[TemplateInstance]]:
    """Return the wires and the blocks of constraints that no free choice can satisfy.

    A constraint is dropped if it can always be solved for a wire that is not `input_wires`, and
    that no other constraint has. That may free more wires. A block with outputs is dropped as a
    whole.
    """
    output_blocks = [block for block in blocks if block.template.outputs]
    live_blocks = [block for block in blocks if not block.template.outputs]
    fixed_wires = {ONE, *input_wires}.union(*(block.wires for block in live_blocks))
    live_rows = dict(enumerate([{*a, *b, *c} for a, b, c in rows]))
    for i, (template, shift, *_) in enumerate(output_blocks, len(rows)):
        live_rows[i] = {wire + shift for wire in (*template.inputs, *template.outputs)}
    # For each wire: how many live constraints have it, and the sum of their indices.
    uses = Counter(chain.from_iterable(live_rows.values()))
    index_sums = defaultdict[int, int](int)
    for index, wires in live_rows.items():
        for wire in wires - fixed_wires:
            index_sums[wire] += index

    def is_free(wire: int, index: int) -> bool:
        if index < len(rows):
            return _is_always_solvable(rows[index], wire)
        template, shift, *_ = output_blocks[index - len(rows)]
        return all(uses[output + shift] == 1 for output in template.outputs)

    candidates = [wire for wire in index_sums if uses[wire] == 1]
    while candidates:
        wire = candidates.pop()
        if uses[wire] == 1 and is_free(wire, index := index_sums[wire]):
            for other in live_rows.pop(index):
                uses[other] -= 1
                if other not in fixed_wires:
                    index_sums[other] -= index
                    candidates.append(other)
    live_blocks += [block for i, block in enumerate(output_blocks, len(rows)) if i in live_rows]
    return {wire for wire, count in uses.items() if count}, live_blocks


def _is_always_solvable(constraint: Constraint, wire: int) -> bool:
    """Return whether this wire can satisfy the constraint for any values of the other wires."""
    a, b, c = constraint
    if wire in c:
        return wire not in a and wire not in b
    factor, other = (a, b) if wire in a else (b, a)
    return wire in factor and wire not in other and set(other) == {ONE}
