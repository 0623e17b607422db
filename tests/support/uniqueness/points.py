"""Compares the polynomials of rows by their values at a random point.

Two different polynomials of a low degree agree there with a probability near 2^-250.
"""

import hashlib
from functools import lru_cache

from uniqueness.r1cs import P, inverse


@lru_cache(1 << 16)
def drawn(wire, seed=0):
    """Return a wire's value at the random point, the same in every run."""
    return int.from_bytes(hashlib.sha512(f"{seed} {wire}".encode()).digest()) % P


def spelled(bits):
    """Return the number that these wires spell at the random point, lowest bit first."""
    return sum(drawn(wire) << place for place, wire in enumerate(bits)) % P


class Point:
    """Evaluates sums in the case that the sum `guard` is 1.

    Wires above `floor` follow their definitions, and the others are drawn. With `known_part`, open
    wires are 0, so each result is a polynomial of known wires.
    """

    def __init__(self, proof, floor, guard=None, fixed=(), *, known_part=False, seed=0):
        self.proof, self.floor, self.guard = proof, floor, guard
        self.known_part, self.seed = known_part, seed
        self.values = {0: 1, **dict(fixed)}

    def __call__(self, total):
        return sum(factor * self.wire(wire) for wire, factor in total.items()) % P

    def residual(self, row):
        """Return a * b - c, which is 0 in every witness."""
        a, b, c = row
        return ((1 if a == self.guard else self(a)) * self(b) - self(c)) % P

    def wire(self, wire):
        if wire not in self.values:
            self.values[wire] = 0
            if wire > self.floor and (row := self.proof.definitions.get(wire)):
                self.values[wire] = self.residual(row) * inverse(row[2][wire]) % P
            elif wire in self.proof.known or not self.known_part:
                self.values[wire] = drawn(wire, self.seed)
        return self.values[wire]
