"""Measures the time of a circuit's proof, without a call that the app accepts.

A prover refuses a witness that breaks a constraint. So this module runs the circuit on arbitrary
inputs, and replaces the result of each broken constraint by the constant that makes it hold. That
circuit has the same wires and products, which determine the prover's work.
"""

from __future__ import annotations

import struct
import time
from collections.abc import Sequence

from grail import native
from grail.zk import groth16
from grail.zk.r1cs import MODULUS

RUNS = 3

_TERM = struct.Struct("<I32s")


def measure_proof_seconds(r1cs: bytes, program: bytes) -> float:
    """Return the shortest time of a few proofs on this machine. Making the keys is not included."""
    [count] = struct.unpack_from("<I", program, 4)
    inputs = [1_000_003 * (i + 1) for i in range(count)]
    wires, _ = native.Circuit(r1cs, program).run(inputs)
    relaxed_r1cs = _relax_constraints(r1cs, list(wires))
    prover = groth16.Prover(relaxed_r1cs, groth16.setup(relaxed_r1cs, bytes(32)).pk, program)
    times = []
    for _ in range(RUNS):
        start = time.perf_counter()
        prover.prove(inputs)
        times.append(time.perf_counter() - start)
    return min(times)


def _relax_constraints(r1cs: bytes, wires: Sequence[int]) -> bytes:
    """Return an `.r1cs` file in which a * b = c holds for these wires, by changing some c."""
    start = 24 + int.from_bytes(r1cs[16:24], "little") + 12  # the constraints are section 2
    offset = start
    end = start + int.from_bytes(r1cs[start - 8 : start], "little")
    parts = []
    while offset < end:
        values = []
        for _ in "abc":
            size = 4 + _TERM.size * int.from_bytes(r1cs[offset : offset + 4], "little")
            parts.append(r1cs[offset : offset + size])
            terms = _TERM.iter_unpack(parts[-1][4:])
            values.append(
                sum(
                    wires[wire] * int.from_bytes(coefficient, "little")
                    for wire, coefficient in terms
                )
            )
            offset += size
        a, b, c = values
        if (product := a * b % MODULUS) != c % MODULUS:
            constant = _TERM.pack(0, product.to_bytes(32, "little")) if product else b""
            parts[-1] = struct.pack("<I", bool(product)) + constant
    body = b"".join(parts)
    return r1cs[: start - 8] + struct.pack("<Q", len(body)) + body + r1cs[end:]
