"""SHA-256 (FIPS 180-4) in a circuit, with about 17,500 constraints for each block of 64 bytes.

Each constraint has one solution for its new wire, given the wires before it, or is part of a split
into bits. So a prover has no choice. All messages of one shape share one `Gadget`: a block of
constraints that is traced once. A shape has a message's constant bytes, and None for each input.
"""

from __future__ import annotations

import hashlib
import math
from collections.abc import Sequence
from functools import lru_cache

from grail.zk.circuit import Circuit, Field, Gadget, find_circuit
from grail.zk.program import Op
from grail.zk.r1cs import MODULUS, ONE, Terms

PART_BYTES = 16
"""The number of bytes for which a `Field` stands, in a message and in the digest."""

WRONG_HASH_MESSAGE = "is not the SHA-256 hash of its inputs"

_Word = Sequence[Terms]
"""32 bits, lowest first. Each is one wire, or a constant."""

_CONSTANT_BITS: tuple[Terms, Terms] = {}, {ONE: 1}

_PRIMES = [n for n in range(2, 312) if all(n % d for d in range(2, n))]


def sha256(message: Sequence[Field | bytes]) -> tuple[Field, Field]:
    """Return the first and the last 16 bytes of the hash of the joined parts, as numbers.

    A `Field` stands for 16 bytes, big-endian. The constraints refuse a larger number.
    """
    parts = [
        part.value.to_bytes(PART_BYTES) if isinstance(part, Field) and part.is_constant else part
        for part in message
    ]
    variable_parts = [part for part in parts if isinstance(part, Field)]
    shape = tuple(None if isinstance(part, Field) else bytes(part) for part in parts)
    if not variable_parts or (circuit := find_circuit(*variable_parts)) is None:
        digest = int.from_bytes(hashlib.sha256(b"".join(filter(None, shape))).digest())
        high, low = map(Field.constant, divmod(digest, 1 << 128))
        return high, low
    gadget = _build_gadget(shape)
    secret = any(part.secret for part in variable_parts)
    with circuit.open_statement(WRONG_HASH_MESSAGE):
        # The gadget reads the circuit's last wires, so each product is made only for its new wire.
        # The guard is 0 in a branch that is not taken, which makes the input 0: always in range.
        for part in variable_parts:
            circuit.multiply(part, Field.constant(1) if circuit.guard is None else circuit.guard)
        shift = circuit.apply(gadget)  # the offset from its wires' numbers to this circuit's
    high, low = (Field({wire + shift: 1}, circuit, secret=secret) for [wire] in gadget.outputs)
    return high, low


@lru_cache(maxsize=8)
def _build_gadget(shape: tuple[bytes | None, ...]) -> Gadget:
    """Record the hash of a message. None stands for 16 bytes that are an input."""
    circuit = Circuit()
    inputs = [circuit.private(str(index)) for index in range(shape.count(None))]
    with circuit.open_statement(""):
        rounds, remaining_inputs, bits = _Rounds(circuit), iter(inputs), list[Terms]()
        for part in shape:
            bits += (
                _bytes_to_bits(part)
                if part is not None
                else rounds.split_into_bits(next(remaining_inputs).terms, 128)[::-1]
            )
        size = len(bits) // 8
        bits += _bytes_to_bits(b"\x80" + bytes((55 - size) % 64) + len(bits).to_bytes(8))
        words = [bits[index : index + 32][::-1] for index in range(0, len(bits), 32)]
        state = [_int_to_word(math.isqrt(prime << 64)) for prime in _PRIMES[:8]]
        for index in range(0, len(words), 16):
            state = rounds.compress_block(state, [*words[index : index + 16]])
        halves = (
            _pack_bits([bit for word in reversed(half_words) for bit in word])
            for half_words in (state[:4], state[4:])
        )
        outputs = [circuit.materialise(Field(half, circuit)) for half in halves]
    return Gadget(f"SHA-256 of {shape}", outputs, len(inputs))


def _bytes_to_bits(raw: bytes) -> list[Terms]:
    """Return the bits of these bytes, highest first."""
    return [_CONSTANT_BITS[byte >> position & 1] for byte in raw for position in range(7, -1, -1)]


def _int_to_word(number: int) -> _Word:
    return [_CONSTANT_BITS[number >> position & 1] for position in range(32)]


def _compute_round_constant(prime: int) -> int:
    """Return the first 32 bits of the fraction of a cube root. The float only gives a start."""
    estimate = int(math.cbrt(prime) * 2**32)
    return max(n for n in range(estimate - 2, estimate + 3) if n**3 <= prime << 96) % 2**32


def _sum_scaled_terms(*scaled: tuple[int, Terms], constant: int = 0) -> Terms:
    """Return the sum of factor times terms. `Field` would take several times as long."""
    total = {ONE: constant}
    for scale, terms in scaled:
        for wire, factor in terms.items():
            total[wire] = total.get(wire, 0) + scale * factor
    return {wire: residue for wire, factor in total.items() if (residue := factor % MODULUS)}


def _pack_bits(bits: Sequence[Terms]) -> Terms:
    return _sum_scaled_terms(*((1 << position, bit) for position, bit in enumerate(bits)))


def _is_constant(*bits: Terms) -> bool:
    return all(not bit or (len(bit) == 1 and ONE in bit) for bit in bits)


class _Rounds:
    """Adds the compression function to a circuit. Operations on constants need no constraint."""

    def __init__(self, circuit: Circuit) -> None:
        self._circuit = circuit
        self._emit = circuit.operations.emit
        self._two = circuit.operations.constant(2)

    def _compute_register(self, terms: Terms) -> int:
        return self._circuit.register(Field(terms))

    def _divide_by_two(self, op: Op, register: int) -> Terms:
        """Add a wire for the quotient or the remainder of a division by 2."""
        return self._circuit.allocate(self._emit(op, register, self._two)).terms

    def _enforce_product(self, a: Terms, b: Terms, c: Terms) -> None:
        self._circuit.enforce(Field(a), Field(b), Field(c))

    def split_into_bits(self, value: Terms, count: int) -> list[Terms]:
        """Return the bits of a value below 2^count, lowest first."""
        if _is_constant(value):
            return [_CONSTANT_BITS[value.get(ONE, 0) >> position & 1] for position in range(count)]
        quotient = self._compute_register(value)
        bits = []
        for _ in range(count):
            bits.append(bit := self._divide_by_two(Op.IMOD, quotient))
            self._enforce_product(bit, _sum_scaled_terms((1, bit), constant=-1), {})
            quotient = self._emit(Op.IDIV, quotient, self._two)
        self._enforce_product(_pack_bits(bits), _CONSTANT_BITS[1], value)
        return bits

    def _add_words(self, *words: _Word) -> _Word:
        """Return the sum modulo 2^32."""
        total = _sum_scaled_terms(
            *((1 << position, bit) for word in words for position, bit in enumerate(word))
        )
        return self.split_into_bits(total, 32 + (len(words) - 1).bit_length())[:32]

    def _xor_bits(self, a: Terms, b: Terms, c: Terms) -> Terms:
        """(x + 2a + 2b + 7c)(a + b - 4c + 1) = 6a + 6b - 24c. The second factor is never 0."""
        total = _sum_scaled_terms((1, a), (1, b), (1, c))
        if _is_constant(total):
            return _CONSTANT_BITS[total.get(ONE, 0) % 2]
        x = self._divide_by_two(Op.IMOD, self._compute_register(total))
        self._enforce_product(
            _sum_scaled_terms((1, x), (2, a), (2, b), (7, c)),
            _sum_scaled_terms((1, a), (1, b), (-4, c), constant=1),
            _sum_scaled_terms((6, a), (6, b), (-24, c)),
        )
        return x

    def _compute_majority(self, a: Terms, b: Terms, c: Terms) -> Terms:
        """(x + a + b - 9c + 3)(a + b + 6c - 4) = -12. The second factor is never 0."""
        total = _sum_scaled_terms((1, a), (1, b), (1, c))
        if _is_constant(total):
            return _CONSTANT_BITS[total.get(ONE, 0) // 2]
        x = self._divide_by_two(Op.IDIV, self._compute_register(total))
        self._enforce_product(
            _sum_scaled_terms((1, x), (1, a), (1, b), (-9, c), constant=3),
            _sum_scaled_terms((1, a), (1, b), (6, c), constant=-4),
            _sum_scaled_terms(constant=-12),
        )
        return x

    def _select_bit(self, selector: Terms, if_one: Terms, if_zero: Terms) -> Terms:
        """Return x with selector * (if_one - if_zero) = x - if_zero."""
        if _is_constant(selector):
            return if_one if selector else if_zero
        x = self._circuit.allocate(
            self._emit(Op.SELECT, *map(self._compute_register, (selector, if_one, if_zero)))
        )
        self._enforce_product(
            selector,
            _sum_scaled_terms((1, if_one), (-1, if_zero)),
            _sum_scaled_terms((1, x.terms), (-1, if_zero)),
        )
        return x.terms

    def _xor_rotations(self, word: _Word, a: int, b: int, c: int, *, shifts: bool = False) -> _Word:
        """Return the xor of three rotations to the right. With `shifts`, the last is a shift."""
        last = [*word[c:], *(_int_to_word(0) if shifts else word)[:c]]
        return [*map(self._xor_bits, [*word[a:], *word[:a]], [*word[b:], *word[:b]], last)]

    def compress_block(self, state: Sequence[_Word], w: list[_Word]) -> list[_Word]:
        """Return the state after a block of 16 words."""
        sigma = self._xor_rotations
        add = self._add_words
        for t in range(16, 64):
            s0 = sigma(w[t - 15], 7, 18, 3, shifts=True)
            w.append(add(w[t - 16], s0, w[t - 7], sigma(w[t - 2], 17, 19, 10, shifts=True)))
        a, b, c, d, e, f, g, h = state
        for prime, word in zip(_PRIMES, w, strict=True):
            choice = [*map(self._select_bit, e, f, g)]
            majority = [*map(self._compute_majority, a, b, c)]
            t1_terms = (
                h,
                sigma(e, 6, 11, 25),
                choice,
                _int_to_word(_compute_round_constant(prime)),
                word,
            )
            h = g
            g = f
            f = e
            e = add(d, *t1_terms)
            d = c
            c = b
            b = a
            a = add(*t1_terms, sigma(a, 2, 13, 22), majority)
        return [*map(add, state, (a, b, c, d, e, f, g, h))]
