"""The shipped circuits are the frozen ones: counts, digests, keys (threat Z20).

A vk names a contract for ever, so a circuit never changes by accident. After a change that is meant,
`python tests/test_regression.py write` makes the file anew, and the commit says why.
"""

from __future__ import annotations

import hashlib
import json
import os
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest

# When run as a script: the packages first, or `tests/grail` would stand for `grail`.
TESTS = Path(__file__).resolve().parent
sys.path[:0] = [str(TESTS.parent / "sdk"), str(TESTS / "support")]

from drivers.circuits import SHIPPED, compiled

from grail.apps.pool.rules import Pool
from grail.apps.token.rules import Token
from grail.contract.circuits.compiler import compile_app
from grail.contract.circuits.zkapp import trace
from grail.contract.pipeline.pooled_compiler import describe

FROZEN = TESTS / "vectors" / "circuits.json"


def digests() -> dict[str, dict[str, str]]:
    """The hash of each action's constraints and witness program, traced anew."""
    found: dict[str, dict[str, str]] = {}
    for app in SHIPPED:
        found[app.__name__] = {}
        for spec in app.actions():
            circuit = trace(app, spec).circuit
            found[app.__name__][spec.name] = digest(circuit.r1cs().serialize(), circuit.program())
    return found


def digest(*parts: bytes) -> str:
    """What stands for a circuit in the file."""
    return hashlib.sha256(b"".join(hashlib.sha256(part).digest() for part in parts)).hexdigest()


def figures() -> dict[str, Any]:
    """What the file holds."""
    traced, pool = digests(), describe(Pool).compiled
    traced["Pool"] = {name: digest(c.r1cs, c.program) for name, c in pool.circuits.items()}
    return {
        app.__name__: {
            "vk": compiled(app).vk.hex(),
            "actions": {
                name: {
                    "constraints": circuit.constraints,
                    "wires": circuit.wires,
                    "facts": len(circuit.facts),
                    "circuit": traced[app.__name__][name],
                    "key": hashlib.sha256(circuit.vk).hexdigest(),
                }
                for name, circuit in compiled(app).circuits.items()
            },
        }
        for app in (*SHIPPED, Pool)
    }


@pytest.fixture(scope="module")
def frozen() -> dict[str, Any]:
    found: dict[str, Any] = json.loads(FROZEN.read_text())
    return found


def test_Z20_circuits_keys_and_bundles_are_the_frozen_ones(frozen: dict[str, Any]) -> None:
    assert figures() == frozen


def test_Z20_the_hash_seed_of_python_changes_nothing(frozen: dict[str, Any]) -> None:
    """Another seed than the test above has, in a process without assert statements."""
    seed = "1" if os.environ.get("PYTHONHASHSEED") == "0" else "0"
    run = subprocess.run(
        [sys.executable, "-O", __file__, "digests"],
        env={**os.environ, "PYTHONHASHSEED": seed},
        capture_output=True,
        text=True,
        check=True,
    )
    expected = {
        app.__name__: {
            name: circuit["circuit"] for name, circuit in frozen[app.__name__]["actions"].items()
        }
        for app in SHIPPED
    }
    assert json.loads(run.stdout) == expected


def test_Z20_the_setup_gives_the_same_key_each_time(frozen: dict[str, Any], tmp_path: Path) -> None:
    again = compile_app(Token, cache=tmp_path)
    assert again.vk.hex() == frozen["Token"]["vk"]


def main(argument: str) -> None:
    if argument == "write":
        FROZEN.write_text(json.dumps(figures(), indent=1) + "\n")
    else:
        print(json.dumps(digests()))


if __name__ == "__main__":
    main(sys.argv[1])
