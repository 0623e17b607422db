"""Races our prover with gnark's, rapidsnark's and arkworks', on real circuits in one run.

    python benchmarks/prover.py                      all circuits of real_circuits.py
    python benchmarks/prover.py swap sha256 v3       only these
    python benchmarks/prover.py --sizes 10 14        a made-up, dense chain of 2^10 and 2^14 rows
    python benchmarks/prover.py --before ../old      beside another checkout, too

Each prover has a process of its own. They take turns, so that other load on the machine affects all
of them. Times are medians in ms: wall time, and CPU time of all threads. Ratios are a prover's time
divided by ours. The rows of a circuit are:

- `setup`: a whole process that makes our key from a seed, once.
- `seed`: one proof with that key loaded, after a first one.
- `zkey`: the same with a key in a ceremony's form, in the same turns. gnark's time is in both rows.
- `verify`: the verification of a proof.
- `command`: a whole run of `grail zk prove` and of rapidsnark's command, from files to files.

All get the witness. Ours also reads it from its bytes, and verifies its proof before it returns it.
gnark checks the rows. This script verifies each proof. gnark has its own key; the others share the
zkey.
"""

from __future__ import annotations

import argparse
import json
import sys
from collections import defaultdict
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

import peers
from reference import HERE, Missing
from steps import Spent

from grail import native
from grail.zk import groth16, snarkjs

OURS, BEFORE, GNARK, ARK, RAPIDSNARK = "ours", "before", "gnark", "arkworks", "rapidsnark"

SEED, ZKEY = "seed", "zkey"
OWN_PROVER = HERE / "own_prover.py"

Command = Sequence[str | Path]
Entrant = tuple[str, str]
"""A kind of key, and a prover's name."""


@dataclass(frozen=True)
class Row:
    """The times of the provers for one step, by name."""

    what: str
    spent: dict[str, Spent]
    peaks: dict[str, float] = field(default_factory=dict)
    """Megabytes."""

    def ratio(self, name: str) -> Spent:
        """How many times longer than ours it takes, by wall and by CPU time."""
        theirs, ours = self.spent[name], self.spent[OURS]
        return Spent(theirs.wall / ours.wall, theirs.cpu / ours.cpu)

    def __str__(self) -> str:
        lines = []
        for name, spent in self.spent.items():
            ratio = self.ratio(name)
            line = f"  {self.what:8} {name:10} {spent} {ratio.wall:7.2f} {ratio.cpu:7.2f}"
            lines.append(f"{line} {self.peaks[name]:8.0f}" if name in self.peaks else line)
        return "\n".join(lines)


HEAD = f"  {'':19} {'wall ms':>9} {'CPU ms':>9} {'ratios':>7} {'CPU':>7} {'peak MB':>8}"


def repeats_for(power: int) -> int:
    """Runs of each prover: fewer where one takes seconds."""
    return max(3, 15 - 3 * max(0, power - 12))


def medians[Name](runs: dict[Name, list[Sequence[float]]]) -> dict[Name, Spent]:
    """The median wall and CPU time of each prover."""
    return {name: Spent.median([run[:2] for run in each]) for name, each in runs.items()}


def built(makers: dict[str, Callable[[], Command]]) -> dict[str, Command]:
    """The commands of the provers that can be built here. Prints why others are left out."""
    commands = {}
    for name, make in makers.items():
        try:
            commands[name] = make()
        except Missing as exc:
            print(f"  {name} is left out: {exc}")
    return commands


def race(r1cs: bytes, wtns: bytes, folder: Path, before: Path | None) -> Iterator[Row]:
    """The times of our setup, of proving, of verifying and of the command, for one circuit."""
    circuit, witness = folder / "circuit.r1cs", folder / "witness.wtns"
    proof, public = folder / "proof.json", folder / "public.json"
    circuit.write_bytes(r1cs)
    witness.write_bytes(wtns)
    key = peers.key(peers.arkworks(), r1cs)
    own = snarkjs.Zkey(key.read_bytes())
    vk, publics, repeats = own.vk, own.prove(wtns).publics, repeats_for(own.domain.bit_length() - 1)
    pythons: dict[str, Command] = {OURS: [sys.executable]}
    if before:
        path = ":".join(str(before / folder) for folder in ("sdk", "enclave", "devnet"))
        pythons[BEFORE] = ["env", f"PYTHONPATH={path}", sys.executable]

    def gnark() -> Command:
        return [peers.gnark(), "prove", circuit, peers.key(peers.gnark(), r1cs), witness]

    seed_keys = {name: folder / f"{name}.pk" for name in pythons}
    setups = {
        name: peers.whole_run(*python, OWN_PROVER, "setup", circuit, seed_keys[name])
        for name, python in pythons.items()
    }
    yield Row(
        "setup",
        medians({name: [run] for name, run in setups.items()}),
        {name: peak for name, (*_, peak) in setups.items()},
    )
    entrants: dict[Entrant, Command] = {}
    for name, python in pythons.items():
        entrants[SEED, name] = [*python, OWN_PROVER, SEED, circuit, seed_keys[name], witness]
        entrants[ZKEY, name] = [*python, OWN_PROVER, ZKEY, key, witness]
    others = {
        GNARK: gnark,
        RAPIDSNARK: lambda: [peers.rapidsnark(), key, witness],
        ARK: lambda: [peers.arkworks(), "prove", key, witness],
    }
    entrants |= {(ZKEY, name): command for name, command in built(others).items()}
    yield from in_turns(entrants, repeats, partial(check, vk=vk, publics=publics))
    files: Command = ["--zkey", key, "--wtns", witness, "--out", proof, "--public", public]
    grail = [Path(sys.executable).with_name("grail"), "zk", "prove", *files]
    theirs = {RAPIDSNARK: lambda: [peers.rapidsnark(command=True), key, witness, proof, public]}
    commands = {**{name: [*run, *grail] for name, run in pythons.items()}, **built(theirs)}
    runs: dict[str, list[Sequence[float]]] = defaultdict(list)
    for _ in range(repeats):
        for name, command in commands.items():
            runs[name].append(peers.whole_run(*command))
            check(RAPIDSNARK, json.loads(proof.read_bytes().rstrip(b"\0")), {}, vk, publics)
    yield Row("command", medians(runs), {name: each[-1][2] for name, each in runs.items()})


def in_turns(
    commands: dict[Entrant, Command], repeats: int, verify: Callable[..., None]
) -> tuple[Row, Row, Row]:
    """The times of proving with each kind of key, and of verifying, with the keys loaded."""
    proving: dict[Entrant, list[Sequence[float]]] = defaultdict(list)
    verifying: dict[str, list[Sequence[float]]] = defaultdict(list)
    with ExitStack() as stack:
        provers = {each: stack.enter_context(peers.running(*run)) for each, run in commands.items()}
        for turn in range(repeats + 1):
            for (kind, name), prover in provers.items():
                answer = prover.prove()
                verify(name, answer["proof"], prover.about)
                if turn:
                    proving[kind, name].append(answer["run"])
                if turn and kind == ZKEY and "verified" in answer:
                    verifying[name].append(answer["verified"])
        peaks = {entrant: prover.peak for entrant, prover in provers.items()}
    spent = medians(proving)

    def make_row(kind: str) -> Row:
        entrants = {name: (key, name) for key, name in spent if key == kind or name == GNARK}
        return Row(
            kind,
            {name: spent[entrant] for name, entrant in entrants.items()},
            {name: peaks[entrant] for name, entrant in entrants.items()},
        )

    return make_row(SEED), make_row(ZKEY), Row("verify", medians(verifying))


def check(name: str, proof: Any, about: dict[str, Any], vk: bytes, publics: Sequence[int]) -> None:
    """Verify a prover's proof, by its own key if it names one. Raises: ProofInvalid."""
    if "vk" in about:
        vk = bytes.fromhex(about["vk"])
    if name == GNARK:
        values = [public.to_bytes(32, "big") for public in publics]
        native.gnark_verify(vk, values, bytes.fromhex(proof))
    elif name != RAPIDSNARK:
        groth16.verify(vk, publics, bytes.fromhex(proof))
    else:
        # rapidsnark does not name the curve: it knows only bn128
        named = json.dumps({"curve": "bn128", **proof})
        groth16.verify(vk, publics, snarkjs.proof_from_json(named))


def main() -> None:
    """Print a table, circuit by circuit."""
    from real_circuits import CIRCUITS, FURTHER_CIRCUITS, dense

    known = CIRCUITS | FURTHER_CIRCUITS
    parser = argparse.ArgumentParser(description=(__doc__ or "").splitlines()[0])
    parser.add_argument("circuits", nargs="*", help=f"some of {', '.join(known)}")
    parser.add_argument("--sizes", type=int, nargs="+", default=(), help="powers of two")
    parser.add_argument("--before", type=Path, help="another checkout, with its crate built")
    given = parser.parse_args()
    if unknown := set(given.circuits) - set(known):
        parser.error(f"got {', '.join(sorted(unknown))}, expected some of {', '.join(known)}")
    names = given.circuits or ([] if given.sizes else CIRCUITS)
    makers = {name: known[name] for name in names}
    makers |= {f"dense 2^{power}": partial(dense, power) for power in given.sizes}
    print(HEAD, flush=True)
    for name, make in makers.items():
        try:
            r1cs, wtns = make()
            print(f"{name}: {native.r1cs_info(r1cs).constraints:,} constraints", flush=True)
            with TemporaryDirectory() as folder:
                for row in race(r1cs, wtns, Path(folder), given.before):
                    print(row, flush=True)
        except Missing as exc:
            print(f"{name}: not finished: {exc}")


if __name__ == "__main__":
    main()
