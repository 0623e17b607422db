"""Proves from the bytes of an `.r1cs` file that its given wires determine all other wires.

This package imports only the standard library, so it shares no code with the compiler.

A wire is *known* if any two witnesses that agree on the given wires also agree on it. Rules add
known wires until none applies. A wire that stays open is a choice of the prover, or belongs to a
gadget that needs a new rule here. The proof shows that there is one outcome, not that it is right.

It assumes three things:

- Fifth powers that are wired as Poseidon's rounds have no collision, even in their low 253 bits.
- The leaves under a map's root are one sorted list, with ranks below 2^251.
- The inputs of a sum of curve points are on the curve, so the sum divides by no zero.
"""

from uniqueness.deduction import Deduction
from uniqueness.hints import solve_hint
from uniqueness.merkle import Paths
from uniqueness.r1cs import Circuit, read

__all__ = ["Circuit", "open_wires", "read"]


def open_wires(circuit, given, claimed):
    """Return the wires that no rule determines.

    `claimed` are the prover's other inputs, such as the state after the call and Merkle paths.
    """
    proof = Deduction(circuit, given, claimed)
    paths, count = Paths(proof), None
    while count != len(proof.known):
        count = len(proof.known)
        proof.propagate()
        for wire in sorted(circuit.wires - proof.known - proof.bits - proof.definitions.keys()):
            if wire in proof.known or wire in proof.unread:
                continue
            if wire in proof.claimed:
                paths.solve(wire)
            else:
                solve_hint(proof, wire)
            proof.propagate()
    return sorted(circuit.wires.union(proof.uses) - proof.known - proof.unread)
