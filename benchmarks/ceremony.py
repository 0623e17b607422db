"""What the steps of a ceremony cost for the network's apps, in CPU seconds, beside snarkjs.

    python benchmarks/ceremony.py FILE.ptau [APP/ACTION ...]

Both tools are timed inside their processes, once each. snarkjs verifies a key by making the first
key again, so that time is a part of its figure.
"""

from __future__ import annotations

import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path

import reference

from grail.apps.shipped import compile_network_apps
from grail.contract.circuits.ceremony.layout import list_circuits
from grail.zk import phase2


def timed[T](work: Callable[..., T], *arguments: object) -> tuple[T, float]:
    """The result, and the CPU seconds of all threads."""
    start = time.process_time()
    return work(*arguments), time.process_time() - start


def main(ptau: Path, chosen: list[str]) -> None:
    """Print a line for each action."""
    circuits = {
        f"{each.app}/{each.action}": each.r1cs for each in list_circuits(compile_network_apps())
    }
    powers = phase2.PowersOfTau(
        ptau.read_bytes(), max(map(phase2.compute_min_ptau_power, circuits.values()))
    )
    print(f"check of the powers of tau: {timed(powers.check)[1]:.2f}")
    print("action: new, contribute, verify (snarkjs)")
    with tempfile.TemporaryDirectory() as folder, reference.Snarkjs(Path(folder)) as node:
        for name in chosen or circuits:
            first, new = timed(powers.create_initial_key, circuits[name])
            last, contribute = timed(phase2.add_contribution, first, "ann")
            _, verify = timed(powers.verify, circuits[name], last)
            made = node.run("first", node.path("0.r1cs", circuits[name]), ptau, "0.zkey")["cpu"]
            added = node.run("contribute", "0.zkey", "1.zkey", "ben")["cpu"]
            checked = node.run("follows", "0.zkey", ptau, node.path("2.zkey", last))
            if node.path("0.zkey").read_bytes() != first or not checked["holds"]:
                sys.exit(f"{name}: snarkjs disagrees")
            pairs = ((new, made), (contribute, added), (verify, made + checked["cpu"]))
            print(f"{name}:", ", ".join(f"{a:.2f} ({b:.1f})" for a, b in pairs), flush=True)


if __name__ == "__main__":
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    main(Path(sys.argv[1]).resolve(), sys.argv[2:])
