"""Rules for hints: inverses, square roots and quotients, which a circuit checks but does not compute.

A hint under a guard is 0 unless the guard is 1. So a rule needs a known guard, and looks only at
the case that it is 1.
"""

from typing import NamedTuple

from uniqueness.points import Point, drawn, spelled
from uniqueness.r1cs import P, inverse

GADGET_ROWS = 70
"""The rows of a hint's gadget are among so many from its first use on."""

LIMB = 84

MAX_BITS = 3 * LIMB
"""The sum of two numbers of so many bits is below P."""


class Range(NamedTuple):
    """A sum that is spelled by `bits`, with its value at the random point."""

    total: dict
    bits: list
    value: int
    known_part: int


def solve_hint(proof, wire):
    """Add the wire to the known ones, if its rows are those of a gadget with one solution."""
    guard = proof.guards.get(wire)
    if wire not in proof.uses or proof.open(guard or {}):
        return
    gadget = _Gadget(proof, wire, guard)
    if gadget.is_inverse() or gadget.is_square_root():
        proof.learn([wire])
        return
    for other in (wire + 1, wire + 2):
        if proof.guards.get(other) == guard and (
            gadget.is_division(wire, other) or gadget.is_division(other, wire)
        ):
            proof.learn([wire, other])
            return


class _Gadget:
    def __init__(self, proof, wire, guard):
        self.proof, self.wire, self.guard = proof, wire, guard
        self.rows, ranges = proof.following(proof.uses[wire][0] - 1, GADGET_ROWS)
        self.value, self.known_part = self.point(), self.point(known_part=True)
        self.ranges = [
            Range(total, bits, self.value(total), self.known_part(total))
            for total, bits in ranges
            if len(bits) <= MAX_BITS
        ]
        self.bits = {each.value: each.bits for each in reversed(self.ranges)}

    def point(self, **options):
        return Point(self.proof, self.wire, self.guard, **options)

    def is_inverse(self):
        """A row is wire * k = 1, for a known k."""
        at_one = self.point(fixed={self.wire: 1}, known_part=True)
        return any(
            self.value.residual(row) == (drawn(self.wire) * (at_one.residual(row) + 1) - 1) % P
            for row in self.rows[:5]
        )

    def is_square_root(self):
        """0 <= n - root^2 <= 2 * root for a known n, and the square does not wrap around."""
        root = drawn(self.wire)
        return 0 < len(self.bits.get(root, ())) <= MAX_BITS // 2 and any(
            rest.value == (rest.known_part - root * root) % P
            and (2 * root - rest.value) % P in self.bits
            for rest in self.ranges
        )

    def is_division(self, quotient, remainder):
        """q * b + r is known as an integer, with 0 <= r < b for a known b."""
        q, r = drawn(quotient), drawn(remainder)
        if q not in self.bits or r not in self.bits:
            return False
        for gap in self.ranges:  # b - r - 1
            b = gap.known_part + 1
            if gap.value != (b - r - 1) % P or not self.is_known(q * b + r):
                continue
            is_constant = gap.known_part == self.point(known_part=True, seed=1)(gap.total)
            largest = b if is_constant else (1 << len(gap.bits)) + (1 << len(self.bits[r]))
            if largest << len(self.bits[q]) <= P:
                return True
            if is_constant and b < 1 << MAX_BITS:
                limbs = [(b >> n * LIMB) % (1 << LIMB) for n in range(3)]
            elif b in self.bits and not self.proof.open(self.bits[b]):
                limbs = self.limbs(b)
            else:
                continue
            if self.has_carries(self.limbs(q), limbs, self.limbs(r)):
                return True
        return False

    def is_known(self, value):
        """Whether a row equates this polynomial with one of known wires."""
        parts = (self.value.residual(row) - self.known_part.residual(row) for row in self.rows)
        return any(value % P in (part % P, -part % P) for part in parts)

    def limbs(self, value):
        return [spelled(self.bits[value][n * LIMB : (n + 1) * LIMB]) for n in range(3)]

    def has_carries(self, q, b, r):
        """Three small carries fix q * b + r modulo 2^252. With P, that fixes the integer."""
        small = {(each.value - each.known_part) % P for each in self.ranges if len(each.bits) < 160}
        carry = 0
        for n in range(3):
            column = r[n] + sum(q[i] * b[n - i] for i in range(n + 1))
            carry = (carry - column) * inverse(1 << LIMB) % P
            if carry not in small:
                return False
        return True
