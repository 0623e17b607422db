"""Powers of tau in tests: files from known secrets, and files that are cut from one of snarkjs."""

from __future__ import annotations

from collections.abc import Mapping
from functools import cache
from itertools import accumulate

from adversaries.curve import Q
from harness.vectors import OWN_VECTORS

from grail.native import R, generator_multiples

CEREMONY = OWN_VECTORS / "pot5.ptau"
"""A ceremony that snarkjs ran for 2^12 constraints, cut to 2^5."""
G1, G2 = 64, 128
HEADER = 4 + 32
"""Where the power stands in section 1."""


def sections(raw: bytes) -> dict[int, bytes]:
    """The sections of a file by their kind."""
    found, at = {}, 12
    while at < len(raw):
        kind = int.from_bytes(raw[at : at + 4], "little")
        size = int.from_bytes(raw[at + 4 : at + 12], "little")
        found[kind] = raw[at + 12 : at + 12 + size]
        at += 12 + size
    return found


def joined(parts: Mapping[int, bytes], magic: bytes = b"ptau") -> bytes:
    """A file of these sections."""
    out = magic + (1).to_bytes(4, "little") + len(parts).to_bytes(4, "little")
    for kind, body in parts.items():
        out += kind.to_bytes(4, "little") + len(body).to_bytes(8, "little") + body
    return out


def cut(raw: bytes, power: int, *, prepared: bool = True) -> bytes:
    """The same ceremony for fewer constraints, as `snarkjs powersoftau truncate` cuts it."""
    parts, size = sections(raw), 1 << power
    kept = {2: (2 * size - 1) * G1, 3: size * G2, 4: size * G1, 5: size * G1}
    later = {
        12: (4 * size - 1) * G1,
        13: (2 * size - 1) * G2,
        14: (2 * size - 1) * G1,
        15: (2 * size - 1) * G1,
    }
    made = {
        1: parts[1][:HEADER] + power.to_bytes(4, "little") + parts[1][HEADER + 4 :],
        **{kind: parts[kind][:length] for kind, length in kept.items()},
        6: parts[6],
        7: parts[7],
    }
    if prepared:
        made |= {kind: parts[kind][:length] for kind, length in later.items()}
    return joined(made)


TAU, ALPHA, BETA = (pow(base, 200, R) for base in (3, 7, 11))
"""The secrets of `quick`."""


def _powers(base: int, count: int) -> list[int]:
    return list(accumulate([base] * (count - 1), lambda a, b: a * b % R, initial=1))


def lagrange(size: int) -> list[int]:
    """The Lagrange basis of `size` rows at TAU, by one inversion."""
    roots = _powers(pow(5, (R - 1) // size, R), size)
    before = list(accumulate((TAU - root for root in roots), lambda a, b: a * b % R, initial=1))
    rest = (pow(TAU, size, R) - 1) * pow(size * before.pop(), -1, R) % R
    values = []
    for root in reversed(roots):
        values.append(rest * before.pop() * root % R)
        rest = rest * (TAU - root) % R
    return values[::-1]


@cache
def quick(power: int) -> bytes:
    """Prepared powers of tau from known secrets. They list no contribution."""
    size = 1 << power
    powers = _powers(TAU, 2 * size - 1)
    basis = [value for block in range(power + 2) for value in lagrange(1 << block)]
    low = basis[: 2 * size - 1]

    def g1(numbers: list[int], times: int) -> bytes:
        return generator_multiples(1, [times * number % R for number in numbers])

    field = (32).to_bytes(4, "little") + Q.to_bytes(32, "little")
    return joined(
        {
            1: field + power.to_bytes(4, "little") * 2,
            2: generator_multiples(1, powers),
            3: generator_multiples(2, powers[:size]),
            4: g1(powers[:size], ALPHA),
            5: g1(powers[:size], BETA),
            6: generator_multiples(2, [BETA]),
            7: bytes(4),
            12: generator_multiples(1, basis),
            13: generator_multiples(2, low),
            14: g1(low, ALPHA),
            15: g1(low, BETA),
        }
    )
