"""Our prover in a process of its own, as `peers.Peer` expects it.

own_prover.py setup R1CS KEY         write a key from a seed
own_prover.py seed R1CS KEY WTNS     prove with that key
own_prover.py zkey ZKEY WTNS         prove with a key in a ceremony's form
"""

from __future__ import annotations

import json
import struct
import sys
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any

from grail import native
from grail.zk import groth16, snarkjs

SEED = b"benchmark of the prover".ljust(32, b".")


def timed(work: Callable[[], Any]) -> tuple[Any, tuple[float, float]]:
    """A result, and the wall and CPU seconds that it took this process."""
    wall, cpu = time.perf_counter(), time.process_time()
    result = work()
    return result, (time.perf_counter() - wall, time.process_time() - cpu)


def load_prover(r1cs: bytes, pk: bytes) -> groth16.Prover:
    """Load a prover for given witnesses. Its program only has the right number of wires."""
    wires = native.r1cs_info(r1cs).wires
    idle_program = (
        b"GWP1"
        + struct.pack("<II", 0, 1)
        + (1).to_bytes(32, "little")
        + struct.pack(f"<II{wires}I", 0, wires, *bytes(wires))
    )
    return groth16.Prover(r1cs, pk, idle_program)


def serve_proofs(prove: Callable[[bytes], groth16.Proved], vk: bytes, wtns: bytes) -> None:
    """Make and verify one proof for each line on standard input."""
    print(json.dumps({"vk": vk.hex()}), flush=True)
    for _ in sys.stdin:
        (proof, publics), run = timed(partial(prove, wtns))
        _, verified = timed(partial(groth16.verify, vk, publics, proof))
        print(json.dumps({"run": run, "verified": verified, "proof": proof.hex()}), flush=True)


def main() -> None:
    """Run one of the three commands."""
    match sys.argv[1], *map(Path, sys.argv[2:]):
        case "setup", Path() as circuit, Path() as key:
            key.write_bytes(groth16.setup(circuit.read_bytes(), SEED).pk)
        case "seed", Path() as circuit, Path() as key, Path() as witness:
            vk = groth16.verifying_key(circuit.read_bytes(), SEED)
            prover = load_prover(circuit.read_bytes(), key.read_bytes())
            serve_proofs(prover.prove_witness, vk, witness.read_bytes())
        case "zkey", Path() as key, Path() as witness:
            zkey = snarkjs.Zkey(key.read_bytes())
            serve_proofs(zkey.prove, zkey.vk, witness.read_bytes())
        case _:
            sys.exit(__doc__)


if __name__ == "__main__":
    main()
