"""Small circuits and keys for the tests of ceremonies, and ways to change a key's sections."""

from __future__ import annotations

import random
from collections.abc import Callable
from functools import cache
from types import SimpleNamespace
from typing import Any

from sample_apps.sample_circuit import R1CS

from generators import ptau_file
from grail.native import R
from grail.zk import phase2
from grail.zk.r1cs import R1cs


def mixed_circuit(seed: int, rows: int = 12) -> bytes:
    """Rows with short, long and negative coefficients, empty sides, and sides that repeat."""
    chance = random.Random(seed)

    def side() -> dict[int, int]:
        numbers = [1, R - 1, 31, 32, 1 << 64, R - (1 << 70), chance.randrange(1, R)]
        return {
            wire: chance.choice(numbers) for wire in chance.sample(range(9), chance.randrange(6))
        }

    shared = {wire: chance.randrange(1, R) for wire in range(9)}
    made = [tuple(chance.choice([side(), side(), shared]) for _ in range(3)) for _ in range(rows)]
    return R1cs(n_wires=10, n_public=2, constraints=tuple(made)).serialize()


def small_app(name: str, **actions: bytes) -> Any:
    """As much of a compiled app as a ceremony reads."""
    circuits = {action: SimpleNamespace(r1cs=r1cs) for action, r1cs in actions.items()}
    return SimpleNamespace(name=name, circuits=circuits)


@cache
def powers() -> phase2.PowersOfTau:
    return phase2.PowersOfTau(ptau_file.quick(5), 5)


@cache
def chain() -> tuple[bytes, ...]:
    """The sample circuit's first key, and the keys after ann, ben and cat."""
    keys = [powers().create_initial_key(R1CS)]
    for name in ("ann", "ben", "cat"):
        keys.append(phase2.add_contribution(keys[-1], name))
    return tuple(keys)


def changed(zkey: bytes, kind: int, change: Callable[[bytes], bytes]) -> bytes:
    """The key with another section of this kind."""
    parts = ptau_file.sections(zkey)
    return ptau_file.joined({**parts, kind: change(parts.get(kind, b""))}, b"zkey")


def links(zkey: bytes) -> list[bytes]:
    """The bytes of each contribution."""
    rest, found = ptau_file.sections(zkey)[10][68:], []
    while rest:
        size = 392 + int.from_bytes(rest[388:392], "little")
        found.append(rest[:size])
        rest = rest[size:]
    return found


def with_links(zkey: bytes, listed: list[bytes]) -> bytes:
    """The key with another list of contributions."""
    count = len(listed).to_bytes(4, "little")
    return changed(zkey, 10, lambda old: old[:64] + count + b"".join(listed))
