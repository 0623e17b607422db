"""The circuits of the provers' race, each with a witness: actions of apps, and circomlib's.

The witnesses of apps are those of real calls on a network in this process. circom and circomlib
come from the lock file in `circom/`; they are not shipped.
"""

from __future__ import annotations

import hashlib
import json
import subprocess
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, NamedTuple
from unittest.mock import patch

from reference import CACHE, HERE, RUN_SECONDS, Failed, installed
from steps import chain

import grail
from grail import native
from grail.apps.lending.bank import Bank
from grail.contract.circuits.compiler import CompiledCircuit


class Circuit(NamedTuple):
    """A circuit and a witness, in iden3's formats."""

    r1cs: bytes
    wtns: bytes


@contextmanager
def recorded() -> Iterator[list[Circuit]]:
    """The circuits that are proven inside the block, with their witnesses."""
    found: list[Circuit] = []
    inputs = CompiledCircuit.inputs

    def record(circuit: CompiledCircuit, *given: Any) -> Sequence[int]:
        made = inputs(circuit, *given)
        found.append(Circuit(circuit.r1cs, native.program_run(circuit.program, made)))
        return made

    with patch.object(CompiledCircuit, "inputs", record):
        yield found


def pool_swap() -> Circuit:
    """A swap in the shipped pool."""
    with grail.local(4, 3) as net:
        alice = net.wallet("alice")
        one, two = (alice.issue(10**9, name).token for name in ("ONE", "TWO"))
        net.mine()
        pool = alice.create_pool(one, 150_000, two, 600_000_000).pool
        net.mine()
        with recorded() as found:
            alice.swap(pool, one, 10_000)
    return found[-1]


def bank_borrow() -> Circuit:
    """A loan from the shipped bank, which checks the signatures of its oracles."""
    with grail.local(4, 3) as net:
        alice = net.wallet("alice")
        usd, gold = (alice.issue(10**9, name).token for name in ("USD", "GOLD"))
        net.mine()
        oracles = grail.OracleGroup()
        given = {"asset": usd, "collateral": gold, "oracle": oracles}
        bank = alice.deploy(Bank, **given, price=10_000_000, least=100_000)
        net.mine()
        price = oracles.sign(bank, 10_000_000)
        alice.use(bank.supply, 100_000_000, price=price)
        with recorded() as found:
            alice.use(bank.borrow, 70_000, collateral=1_000_000, price=price)
    return found[-1]


def map_write() -> Circuit:
    """One write to a map."""
    from maps import Ledger

    with grail.local(4, 3) as net:
        alice = net.wallet("alice")
        ledger = alice.deploy(Ledger)
        net.mine()
        with recorded() as found:
            alice.use(ledger.write, 50_000)
    return found[-1]


def v3_swap() -> Circuit:
    """A swap within one range of the gallery's Uniswap v3."""
    from opening import load_class

    with grail.local(4, 3, proofs=False, automine=True) as net:
        alice = net.wallet("alice")
        gold, usd = (alice.issue(10**13, name).token for name in ("GOLD", "USD"))
        pool_class = load_class("uniswap_v3")
        pool = alice.deploy(pool_class(token0=gold, token1=usd, root=2**96, fee=3_000, spacing=60))
        alice.use(pool.mint(-6_000, 6_000, 10**11))
        with recorded() as found:
            alice.swap(pool, gold, 10**6)
    return found[-1]


def circom(name: str, inputs: dict[str, Any]) -> Circuit:
    """A circuit of `circom/`, compiled once. Raises: Missing, Failed."""
    kept = [CACHE / f"circom-{name}.{kind}" for kind in ("r1cs", "wtns")]
    if not all(path.is_file() for path in kept):
        modules = installed(HERE / "circom")
        with TemporaryDirectory(dir=modules.parent) as made:
            folder = Path(made)
            (folder / "c.circom").write_text((HERE / "circom" / f"{name}.circom").read_text())
            (folder / "input.json").write_text(json.dumps(inputs))
            source, program = f"{folder.name}/c.circom", folder / "c_js"
            flags = ["--O2", "--r1cs", "--wasm", "-l", modules.name, "-o", folder.name]
            for command in (
                [modules / "circom2" / "cli.js", source, *flags],
                [
                    *(program / "generate_witness.js", program / "c.wasm"),
                    *(folder / "input.json", folder / "c.wtns"),
                ],
            ):
                done = subprocess.run(
                    ["node", *command],
                    cwd=modules.parent,
                    capture_output=True,
                    text=True,
                    timeout=RUN_SECONDS,
                    check=False,
                )
                if done.returncode:
                    raise Failed(f"circom, {name}: {done.stderr.strip()[-300:]}")
            for path in kept:
                (folder / f"c{path.suffix}").replace(path)
    return Circuit(*(path.read_bytes() for path in kept))


def eddsa() -> Circuit:
    """The check of a signature, by circomlib."""
    secret, message = bytes(range(32)), 2026
    (x, y), (*nonce, s) = native.eddsa_public_key(secret), native.eddsa_sign(secret, message)
    values = {"Ax": x, "Ay": y, "R8x": nonce[0], "R8y": nonce[1], "S": s, "M": message}
    return circom("eddsa", {"enabled": 1} | {name: str(each) for name, each in values.items()})


def sha256(bits: int) -> Circuit:
    """SHA-256, by circomlib, of a message of so many bits."""
    message = [byte & 1 for byte in hashlib.shake_128().digest(bits)]
    return circom(f"sha256_{bits}", {"in": message})


def dense(power: int) -> Circuit:
    """The made-up chain x' = x^2 + i, which fills 2^power rows with random-looking numbers."""
    r1cs, program, inputs = chain(2**power - 2)  # the constant and the public wire take a row each
    return Circuit(r1cs, native.program_run(program, inputs))


CIRCUITS: dict[str, Callable[[], Circuit]] = {
    "swap": pool_swap,
    "eddsa": eddsa,
    "borrow": bank_borrow,
    "map": map_write,
    "sha256": partial(sha256, 512),
    "sha256x8": partial(sha256, 3584),
}
"""The real circuits, from the smallest to the largest."""

FURTHER_CIRCUITS: dict[str, Callable[[], Circuit]] = {"v3": v3_swap}
"""Circuits that are raced only if they are named, because they take long to compile."""
