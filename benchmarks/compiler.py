"""The time to compile a Merkle path and SHA-256, beside circom.

    python benchmarks/compiler.py
    python benchmarks/compiler.py --circom /usr/local/bin/circom

Both sides start a process, and write a constraint system and a program that computes its witness.
Times are CPU seconds of that process, with its start. Without `--circom`, the peer is the npm
package circom2 from the lock file in `circom/`: circom's compiler built for WebAssembly, which is
slower than a native build. `--O2` makes circom remove linear constraints, as this compiler does.
"""

from __future__ import annotations

import argparse
import hashlib
import json
import math
import resource
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path
from tempfile import TemporaryDirectory

from reference import HERE, RUN_SECONDS, Failed, installed

from grail import native
from grail.zk.circuit import Circuit, Field
from grail.zk.gadgets.bits import Bool, from_bits, select, to_bits
from grail.zk.gadgets.merkle import merkle_root

DEPTH = 32

Word = Sequence[Bool]
"""32 bits, lowest first."""


def merkle_32(circuit: Circuit) -> Field:
    """The root above a leaf, in a tree of 32 levels."""
    siblings = [circuit.private(f"sibling {i}") for i in range(DEPTH)]
    rights = [Bool.checked(circuit.private(f"right {i}")) for i in range(DEPTH)]
    return merkle_root(circuit.private("value"), siblings, rights)


def sha256_512(circuit: Circuit) -> Field:
    """The first 248 bits of the SHA-256 of 64 bytes (FIPS 180-4), written with `Bool`."""
    message = [to_bits(circuit.private(f"word {i}"), 32) for i in range(16)]
    padding = [_word(each) for each in (1 << 31, *[0] * 14, 512)]
    primes = [n for n in range(2, 312) if all(n % d for d in range(2, n))]
    state = [_word(math.isqrt(prime << 64)) for prime in primes[:8]]
    constants = [_word(int(math.cbrt(prime) * 2**32)) for prime in primes]
    for block in (message, padding):
        state = _compressed(state, [*block], constants)
    return from_bits(tuple(bit for word in reversed(state) for bit in word)[8:])


def _word(number: int) -> Word:
    return to_bits(Field.constant(number % 2**32), 32)


def _sum(*words: Word) -> Word:
    total = sum((from_bits(tuple(word)) for word in words[1:]), from_bits(tuple(words[0])))
    return to_bits(total, 32 + (len(words) - 1).bit_length())[:32]


def _mixed(word: Word, a: int, b: int, c: int, *, shifts: bool = False) -> Word:
    """Return the xor of three rotations to the right. With `shifts`, the last one is a shift."""
    last = [*word[c:], *(_word(0) if shifts else word)[:c]]
    return [word[(i + a) % 32] ^ word[(i + b) % 32] ^ last[i] for i in range(32)]


def _chosen(by: Word, ones: Word, zeros: Word) -> Word:
    bits = zip(by, ones, zeros, strict=True)
    return [Bool(select(bit, one.field, zero.field)) for bit, one, zero in bits]


def _compressed(state: list[Word], w: list[Word], constants: Sequence[Word]) -> list[Word]:
    while len(w) < 64:
        low, high = _mixed(w[-15], 7, 18, 3, shifts=True), _mixed(w[-2], 17, 19, 10, shifts=True)
        w.append(_sum(w[-16], low, w[-7], high))
    a, b, c, d, e, f, g, h = state
    for constant, word in zip(constants, w, strict=True):
        first = _sum(h, _mixed(e, 6, 11, 25), _chosen(e, f, g), constant, word)
        majority = _chosen([x ^ y for x, y in zip(a, b, strict=True)], c, a)
        new = _sum(first, _mixed(a, 2, 13, 22), majority)
        a, b, c, d, e, f, g, h = new, a, b, c, _sum(d, first), e, f, g
    return [_sum(*pair) for pair in zip(state, (a, b, c, d, e, f, g, h), strict=True)]


CIRCUITS = {"merkle_32": merkle_32, "sha256_512": sha256_512}


def write(name: str, folder: Path) -> None:
    """Compile a circuit, whose result is wire 1, into `c.r1cs` and `c.gwp`."""
    circuit = Circuit()
    circuit.bind(circuit.reserve_public("result"), CIRCUITS[name](circuit))
    for kind, pieces in (("r1cs", circuit.r1cs_file()), ("gwp", circuit.program_file())):
        with (folder / f"c.{kind}").open("wb") as file:
            file.writelines(pieces)


def check(name: str, folder: Path) -> None:
    """Compare the result of a written circuit with hashlib's or the crate's. Raises: Failed."""
    if name == "sha256_512":
        message = bytes(range(64))
        inputs = [int.from_bytes(message[at : at + 4]) for at in range(0, 64, 4)]
        expected = int.from_bytes(hashlib.sha256(message).digest()[:31])
    else:
        inputs, expected = [*range(DEPTH), *[0, 1] * (DEPTH // 2), 7], native.poseidon([7])
        for at in range(DEPTH):
            expected = native.poseidon([at, expected] if at % 2 else [expected, at])
    loaded = native.Circuit(*((folder / f"c.{kind}").read_bytes() for kind in ("r1cs", "gwp")))
    wires, failed = loaded.run(inputs)
    if failed is not None or wires[1] != expected:
        raise Failed(f"{name} computes another result")


def _run(command: Sequence[str | Path], folder: Path) -> tuple[float, str]:
    """Return a command's CPU seconds and its output. Raises: Failed."""
    before = resource.getrusage(resource.RUSAGE_CHILDREN)
    done = subprocess.run(
        command, cwd=folder, capture_output=True, text=True, timeout=RUN_SECONDS, check=False
    )
    if done.returncode:
        raise Failed(f"{command[0]}: {done.stderr.strip()[-300:]}")
    after = resource.getrusage(resource.RUSAGE_CHILDREN)
    return after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime, done.stdout


def compare(program: Path | None) -> None:
    """Print both compilers' times for each circuit."""
    modules = installed(HERE / "circom")
    home, package = modules.parent, modules / "circom2"
    circom: list[str | Path] = [program.resolve()] if program else ["node", package / "cli.js"]
    build = " ".join(_run([*circom, "--version"], home)[1].split())
    version = json.loads((modules / "circomlib" / "package.json").read_text())["version"]
    print(f"{build}, {'native' if program else 'WebAssembly'}; circomlib {version}")
    print("circuit     constraints   CPU s   circom's   CPU s  circom / grail")
    for name in CIRCUITS:
        with TemporaryDirectory(dir=home) as made:
            folder = Path(made)
            ours, _ = _run([sys.executable, Path(__file__).resolve(), "--write", name], folder)
            check(name, folder)
            count = native.r1cs_info((folder / "c.r1cs").read_bytes()).constraints
            (folder / "c.circom").write_text((HERE / "circom" / f"{name}.circom").read_text())
            flags = ["--O2", "--r1cs", "--wasm", "-l", modules.name, "-o", folder.name]
            theirs, _ = _run([*circom, f"{folder.name}/c.circom", *flags], home)
            other = native.r1cs_info((folder / "c.r1cs").read_bytes()).constraints
        print(f"{name:11} {count:11,} {ours:7.2f} {other:10,} {theirs:7.2f} {theirs / ours:15.1f}")


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--circom", type=Path, help="a native build of circom")
    parser.add_argument("--write", choices=CIRCUITS, help="only compile, into this folder")
    given = parser.parse_args()
    if given.write:
        write(given.write, Path())
    else:
        compare(given.circom)
