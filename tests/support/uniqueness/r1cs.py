"""Reads iden3's `.r1cs` format, and replaces each Poseidon hash by its inputs and one wire.

A *sum* is a dict from wires to coefficients, and wire 0 is the constant 1. A *row* is three sums
with a * b = c.
"""

import struct
from functools import cache
from itertools import islice
from typing import NamedTuple

P = 21888242871839275222246405745257275088548364400416034343698204186575808495617
ONE = {0: 1}

PARTIAL_ROUNDS = dict(
    enumerate((56, 57, 56, 60, 60, 63, 64, 63, 60, 66, 60, 65, 70, 60, 64, 68), 2)
)
"""By the width of the state, as in circomlib. There are always eight full rounds."""

TERM = 9
"""Words of 32 bits in a term: a wire and its coefficient."""


class Circuit(NamedTuple):
    """The wires and rows outside hashes, and by each hash's wire the sums that it hashes.

    A constant input of a hash is an empty sum.
    """

    wires: set
    rows: list
    hashes: dict


@cache
def inverse(number):
    return pow(number, -1, P)


def plus(a, b, times=1):
    """Return the sum a + times * b."""
    return {w: n for w in a.keys() | b.keys() if (n := (a.get(w, 0) + times * b.get(w, 0)) % P)}


def minus(a, b):
    return plus(a, b, -1)


def read(raw):
    """Return the circuit of a file. Raises ValueError for another format or field."""
    if raw[:8] != b"r1cs\1\0\0\0":
        raise ValueError("expected version 1 of the r1cs format")
    sections, at = {}, 12
    while at < len(raw):
        kind, size = struct.unpack_from("<IQ", raw, at)
        sections[kind], at = at + 12, at + 12 + size
    size, prime, wires, *_, rows = struct.unpack_from("<I32sIIIIQI", raw, sections[1])
    if size != 32 or int.from_bytes(prime, "little") != P:
        raise ValueError("expected the scalar field of BN254")
    return _Reader(raw, sections[2] // 4, wires, rows).circuit()


@cache
def first_round_constants(width):
    """Draw them from the Grain LFSR, as the authors of Poseidon do."""
    seed = f"01{0:04b}{254:012b}{width:012b}{8:010b}{PARTIAL_ROUNDS[width]:010b}" + "1" * 30
    state = [*map(int, seed)]

    def step():
        state.append(state[62] ^ state[51] ^ state[38] ^ state[23] ^ state[13] ^ state.pop(0))
        return state[-1]

    stream = islice(iter(step, None), 160, None)
    bits = (str(bit) for keep, bit in zip(stream, stream, strict=True) if keep)
    numbers = iter(lambda: int("".join(islice(bits, 254)), 2), None)
    return [*islice((number for number in numbers if number < P), width)]


class _Reader:
    """Sums are numbered: row n has the sums 3n to 3n + 2. Most of them are never decoded."""

    def __init__(self, raw, at, wires, rows):
        self.raw, self.words, self.starts = raw, memoryview(raw).cast("I"), [at]
        for _ in range(3 * rows):
            self.starts.append(at := at + 1 + TERM * self.words[at])
        self.wires, self.hashes, self.outputs = set(range(wires)), {}, {}

    def circuit(self):
        rows, i = [], 0
        while i < len(self.starts) - 1:
            if powers := self.take_hash(i):
                i += 9 * powers
            else:
                rows.append((self.sum(i), self.sum(i + 1), self.sum(i + 2)))
                i += 3
        return Circuit(self.wires, rows, self.hashes)

    def encoded(self, i, count=1):
        return self.raw[4 * self.starts[i] : 4 * self.starts[i + count]]

    def wires_of(self, i):
        return sorted(self.words[self.starts[i] + 1 : self.starts[i + 1] : TERM])

    def sum(self, i):
        """Decode a sum. By a change of variables, a hash's last wire stands for its value."""
        total = {}
        for at in range(self.starts[i] + 1, self.starts[i + 1], TERM):
            factor = int.from_bytes(self.raw[4 * (at + 1) : 4 * (at + TERM)], "little")
            if not 0 < factor < P or self.words[at] in total:
                raise ValueError(f"row {i // 3} has a repeated wire or a coefficient out of range")
            total[self.words[at]] = factor
        for wire in total.keys() & self.outputs.keys():
            times = total[wire] * inverse(self.outputs[wire][wire]) % P
            total = plus(total, self.outputs[wire], -times) | {wire: times}
        return total

    def base_of_power(self, i, wire):
        """If three rows make x^2, x^4 and x^5 from `wire` on, return the wires of x."""
        if i + 9 >= len(self.starts) or (x := self.encoded(i)) != self.encoded(i + 1):
            return []
        x2, x4, x5 = (struct.pack("<IIB31x", 1, wire + n, 1) for n in range(3))
        return self.wires_of(i) if self.encoded(i + 2, 7) == x2 * 3 + x4 * 2 + x + x5 else []

    def take_hash(self, i):
        """If a hash begins at sum i, record it, and return the number of its fifth powers."""
        if self.encoded(i) != self.encoded(i + 1) or not self.wires_of(i + 2):
            return 0
        first, inputs, width = self.wires_of(i + 2)[0], 0, 0

        def base(n):
            return self.base_of_power(i + 9 * n, first + 3 * n)

        while max(base(inputs), default=first) < first:  # round 0 has no power of a constant
            inputs += 1
        powers = range(first + 2, first + 3 * inputs, 3)
        while inputs and base(inputs + width) == [0, *powers]:
            width += 1
        if width not in PARTIAL_ROUNDS:
            return 0
        count = inputs + 7 * width + PARTIAL_ROUNDS[width]
        for n in range(inputs + width, count):  # later rounds read only earlier ones
            read = base(n)
            if len(read) < 2 or read[0] != 0 or read[1] <= first or read[-1] >= first + 3 * n:
                return 0
        # The first row of the MDS matrix gives the output. In round 1 it shows each input's place.
        last_round, round_one = self.sum(i + 9 * (count - width)), self.sum(i + 9 * inputs)
        output = {wire + 3 * width: factor for wire, factor in sorted(last_round.items()) if wire}
        bases = {round_one[wire]: self.sum(i + 9 * n) for n, wire in enumerate(powers)}
        factors, last = [*output.values()][1:], first + 3 * count - 1
        if len(output) != width or last not in output or sum(f in bases for f in factors) != inputs:
            return 0
        self.outputs[last] = output
        self.hashes[last] = [
            minus(bases[factor], {0: constant}) if factor in bases else {}
            for factor, constant in zip(factors, first_round_constants(width)[1:], strict=True)
        ]
        self.wires.difference_update(range(first, last))
        return count
