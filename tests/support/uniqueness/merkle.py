"""Rules for the Merkle paths of maps. A path is not given: it must follow from the root.

A leaf hashes its rank, the next leaf's rank, and its values. So a path is known if its slot is,
if its leaf lies around a known rank, or if its leaf's next rank is known.
"""

from bisect import bisect_left
from functools import reduce
from typing import NamedTuple

from uniqueness.points import Point, drawn
from uniqueness.r1cs import ONE, P, inverse, minus, plus

LEVEL_BITS = 3
ARITY = 1 << LEVEL_BITS
RANK_BITS = 251


class Level(NamedTuple):
    """selector * (child - node) = 0 for each child, and the selectors add up to 1.

    So `node` is one of the children, whose hash is `parent`.
    """

    node: dict
    selectors: list
    children: list
    parent: int


def single_wire(total):
    """Return the wire that a sum consists of, or None."""
    return min(total) if [*total.values()] == [1] else None


class Paths:
    """The paths of a circuit, each a list of levels from the leaf up."""

    def __init__(self, proof):
        self.proof, self.range_rows, self.by_input = proof, [*proof.ranges], {}
        by_root = {}
        for parent in proof.hashes:
            if level := self._level(parent):
                by_root[parent] = [*by_root.pop(single_wire(level.node), []), level]
        for levels in by_root.values():  # the inputs beside the nodes are parts of the leaf
            first, last = levels[0].children[0], levels[-1].children[-1]
            self.by_input |= dict.fromkeys((first - 1, first, last + 1, last + 2), levels)

    def _level(self, parent):
        proof = self.proof
        children = [single_wire(each) for each in proof.hashes[parent]]
        if len(children) != ARITY or any(child not in proof.uses for child in children):
            return None
        rows = [proof.rows[proof.uses[child][0]] for child in children]
        node, selectors = minus({children[0]: 1}, rows[0][1]), [a for a, _, _ in rows]
        expected = [(minus({child: 1}, node), {}) for child in children]
        if [row[1:] for row in rows] != expected or reduce(plus, selectors) != ONE:
            return None
        return Level(node, selectors, children, parent)

    def solve(self, wire):
        """Learn what follows from the root of the path that this input belongs to."""
        proof, levels = self.proof, self.by_input.get(wire)
        if levels is None or levels[-1].parent not in proof.known:
            return
        if any(proof.open(*level.selectors) for level in levels):
            self._solve_slot(levels)
            proof.propagate()
        for level in reversed(levels):
            if not proof.open(*level.selectors, level.children):
                proof.learn_sum(level.node)
                proof.propagate()

    def _solve_slot(self, levels):
        proof, leaf = self.proof, levels[0].node
        first, last = levels[0].children[0], levels[-1].children[-1]
        if not (earlier := bisect_left(self.range_rows, proof.uses[first][0])):
            return
        at, value = self.range_rows[earlier - 1], Point(proof, last)
        slot, bits = proof.rows[at][2], proof.ranges[at]
        selected = [
            sum(value(each) for i, each in enumerate(level.selectors) if i >> n & 1) % P
            for level in levels
            for n in range(LEVEL_BITS)
        ]
        if selected != [drawn(bit) for bit in bits]:
            return
        if self._lies_around_a_rank(single_wire(leaf), proof.uses[last][0]):
            proof.learn(bits)
        elif parts := self._leaf_before_a_rank(leaf, slot, last):
            proof.learn([*bits, *proof.open(*parts)])

    def _lies_around_a_rank(self, leaf, at):
        """Only one leaf has its own rank <= a known rank < its next rank."""
        proof = self.proof
        if len(parts := proof.hashes.get(leaf, ())) < 3 or not all(parts[:2]):
            return False
        value, known_part = Point(proof, leaf), Point(proof, leaf, known_part=True)
        own, following = map(value, parts[:2])
        ranges = proof.following(at, 20)[1]
        small = {
            value(total): known_part(total) for total, bits in ranges if len(bits) <= RANK_BITS
        }
        return any(
            gap == (rank - own) % P and (following - rank - 1) % P in small
            for gap, rank in small.items()
        )

    def _leaf_before_a_rank(self, leaf, slot, floor):
        """Return the parts of the leaf before a removed key. Without a removal, they must be 0."""
        proof = self.proof
        for wire in proof.open(leaf) & proof.definitions.keys():
            removes, hashed, _ = proof.definitions[wire]
            parts = proof.hashes.get(output := single_wire(hashed), ())
            if len(parts) < 3 or proof.open(removes, parts[1]):
                continue
            if any(proof.open(part) and single_wire(part) is None for part in parts):
                continue  # a known sum would not make each of its wires known
            if any(proof.guards.get(each) != removes for each in proof.open(*parts, slot)):
                continue
            if (fixed := self._where_one(removes, floor)) is None:
                continue
            value = Point(proof, floor, fixed=fixed)
            fixed |= {w: 0 for w in leaf if w in proof.guards and not value(proof.guards[w])}
            if Point(proof, floor, fixed=fixed)(leaf) == drawn(output):
                return parts
        return None

    def _where_one(self, removes, floor):
        """Return the values of wires that follow if `exists` or `exists - exists * stays` is 1."""
        exists, both = min(removes), max(removes)
        if removes == {exists: 1}:
            return {exists: 1}
        a, stays, c = self.proof.definitions.get(both, ({}, {}, {}))
        if (removes, a, c) != ({exists: 1, both: P - 1}, {exists: 1}, {both: 1}):
            return None
        if exists not in self.proof.zero_tests or (last := max(stays)) in (0, exists):
            return None
        rest = Point(self.proof, floor, fixed={exists: 1, last: 0})(stays)
        return {exists: 1, both: 0, last: -rest * inverse(stays[last]) % P}
