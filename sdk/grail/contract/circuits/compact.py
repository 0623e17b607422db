"""A compact encoding (short form) of circuits, for descriptions of apps with a journal.

All hashes of one width have the same constraints and operations, on other wires. This form counts
wires and registers from a nearby place, so that those hashes become the same bytes.
"""

from __future__ import annotations

import io
import struct
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager
from functools import lru_cache
from itertools import accumulate, chain, compress, islice, pairwise
from operator import sub
from typing import NamedTuple

from grail.errors import DecodeError, TooLarge
from grail.zk.blocks import R1csFile, Template, TemplateInstance
from grail.zk.program import OPERATION, ORIGIN, Op, ProgramFile, Routine, encode_operations
from grail.zk.r1cs import TERM_BYTES
from grail.zk.slices import ProgramReader

MAX_EXPANDED = 1_280_000_000
"""Maximum number of bytes in all constraint systems of an app."""

MAX_SUMS = 4_500_000
"""Maximum number of sums in all constraint systems of an app. A constraint has three."""

MAX_PROGRAMS = 320_000_000
"""Maximum number of bytes in all witness programs of an app."""

MAX_SYSTEM, MAX_PROGRAM = 512_000_000, 128_000_000
"""Maximum numbers of bytes in one circuit. Circuits are expanded one at a time."""

ShortCircuit = tuple[list[bytes], list[bytes]]
"""A constraint system as head, distinct sums, their uses and tail; and the program in pieces."""

CircuitFiles = tuple[R1csFile, ProgramFile]

_WIRE_INCREMENT = (1).to_bytes(TERM_BYTES, "little")
_ONE_TERM = struct.pack("<II", 1, 1)
"""The start of a sum that has only the wire 1."""

_BATCH_SIZE = 1_024
"""Number of operations that `_make_operands_absolute` takes in one step."""

_MAX_RUNS, _MAX_TEMPLATE_BYTES = 100_000, 8_000_000
"""Most runs into which `expand_r1cs` cuts a circuit, and most bytes in their templates."""

_RELATIVE = 3 << 30
"""An operation `i` reads the result in register `a` as `_RELATIVE + i - a`, which is above 2^31."""


_SQUARE = OPERATION.pack(Op.MUL, _RELATIVE + 1, _RELATIVE + 1, 0)
"""The operation that squares the result before it, as each fifth power of a hash does."""


def describe_exceeded_limit(
    circuit_sizes: tuple[int, int], total_sizes: tuple[int, int], sums: int
) -> str:
    """Describe the limit that one circuit, or all so far, exceed; or return an empty string."""
    for label, size, limit in (
        ("its circuits take", total_sizes[0], MAX_EXPANDED),
        ("its witness programs take", total_sizes[1], MAX_PROGRAMS),
        ("one circuit takes", circuit_sizes[0], MAX_SYSTEM),
        ("one witness program takes", circuit_sizes[1], MAX_PROGRAM),
    ):
        if size > limit:
            return f"{label} more than {limit // 10**6:,} MB"
    return f"its circuits have more than {MAX_SUMS // 3:,} constraints" if sums > MAX_SUMS else ""


class Folded(NamedTuple):
    """A program in short form, cut at each `_SQUARE`: the distinct pieces, and a u32 for each use.

    All hashes of one width have the same pieces. `distinct` has a `_SQUARE` between two pieces.
    """

    distinct: bytes
    uses: bytes

    @classmethod
    def of(cls, program: bytes) -> Folded:
        """Fold a program in short form."""
        pieces = program.split(_SQUARE)
        numbers = {piece: number for number, piece in enumerate(dict.fromkeys(pieces))}
        return cls(_SQUARE.join(numbers), _pack_int32s(list(map(numbers.__getitem__, pieces))))

    def pieces(self) -> list[bytes]:
        """Return the parts of the program. Equal parts share their memory."""
        distinct = [piece + _SQUARE for piece in self.distinct.split(_SQUARE)]
        pieces = [distinct[number] for (number,) in struct.iter_unpack("<I", self.uses)]
        pieces[-1] = pieces[-1].removesuffix(_SQUARE)
        return pieces


class ExpansionBudget:
    """Counts the bytes and sums of untrusted circuits, before they are expanded."""

    def __init__(self) -> None:
        self._bytes = (0, 0)
        self._sums = 0

    def measure_circuit(self, parts: Sequence[bytes], program: bytes | Folded) -> tuple[int, int]:
        """Return the sizes of a circuit when expanded. Raises `TooLarge` and `DecodeError`."""
        head, raw, uses, tail = parts
        self._charge_sizes((0, 0), count := len(uses) // 8)
        distinct, piece_uses = program if isinstance(program, Folded) else (program, b"")
        if max(distinct.count(_SQUARE), len(piece_uses) // 4 - 1) > count:
            raise DecodeError("a circuit's program has more squares than the circuit has sums")
        with _translate_decode_errors():
            sizes = list(map(len, _iter_distinct_sums(raw, count)))
            body = sum(sizes[number] for (number,) in struct.iter_unpack("<I4x", uses))
            pieces = program.pieces() if isinstance(program, Folded) else [program]
        expanded_sizes = len(head) + body + len(tail), sum(map(len, pieces))
        self._charge_sizes(expanded_sizes, 0)
        return expanded_sizes

    def _charge_sizes(self, sizes: tuple[int, int], sums: int) -> None:
        self._bytes = self._bytes[0] + sizes[0], self._bytes[1] + sizes[1]
        self._sums += sums
        if exceeded := describe_exceeded_limit(sizes, self._bytes, self._sums):
            raise TooLarge(f"the app is too large: {exceeded}")


@contextmanager
def _translate_decode_errors() -> Iterator[None]:
    try:
        yield
    except (struct.error, OverflowError, IndexError) as exc:
        raise DecodeError(f"a circuit is malformed: {exc}") from exc


def _iter_distinct_sums(raw: bytes, max_count: int) -> Iterator[bytes]:
    """Yield the distinct sums of a short form that has `max_count` uses."""
    offset = 0
    while offset < len(raw):
        end = offset + 4 + TERM_BYTES * int.from_bytes(raw[offset : offset + 4], "little")
        if end > len(raw) or (max_count := max_count - 1) < 0:
            raise DecodeError(
                "a circuit's data is corrupt: its sums are truncated, or not all used"
            )
        yield raw[offset:end]
        offset = end


def _make_wire_increment(count: int, has_constant: bool) -> int:
    """Return the number that adds 1 to each wire of a sum, except the constant wire 0."""
    return (
        int.from_bytes(_WIRE_INCREMENT * (count - has_constant), "little")
        << 32 + 8 * TERM_BYTES * has_constant
    )


_cached_wire_increment = lru_cache(maxsize=256)(_make_wire_increment)


def join_chunks(chunks: Iterable[bytes]) -> bytes:
    """Join pieces without holding all of them, which would take twice the memory."""
    buffer = io.BytesIO()
    buffer.writelines(chunks)
    return buffer.getvalue()


class _SumTable:
    """The sums of a constraint system: the distinct ones, and two numbers for each use of one.

    A distinct sum has 1 as its least wire. A use has its number, and tells how much further its
    wires are moved than in the use before.
    """

    def __init__(self) -> None:
        self.distinct: dict[bytes, int] = {}
        self.uses: list[bytes] = []
        self.wire_shift = 0
        self._template_uses: dict[Template, tuple[int, int, bytes, int]] = {}

    def add(self, sums: Iterable[bytes]) -> None:
        """Add sums as they stand in an `.r1cs` file."""
        distinct = self.distinct
        uses = list[int]()
        shift = self.wire_shift
        seen: dict[bytes, tuple[int, int]] = {}
        for raw in sums:
            if raw not in seen:
                normalized, lowest_wire = _normalize_sum(raw)
                seen[raw] = distinct.setdefault(normalized, len(distinct)), lowest_wire
            number, lowest_wire = seen[raw]
            step = lowest_wire and lowest_wire - 1 - shift
            uses += number, step
            shift += step
        self.wire_shift = shift
        self.uses.append(_pack_int32s(uses))

    def add_block(self, block: TemplateInstance) -> None:
        """Add the sums of a block. Only its first use depends on where the block is."""
        if block.template not in self._template_uses:
            table = _build_template_table(block.template)
            numbers = [self.distinct.setdefault(raw, len(self.distinct)) for raw in table.distinct]
            uses = list(struct.unpack(f"<{len(table.uses[0]) // 4}i", table.uses[0]))
            uses[::2] = map(numbers.__getitem__, uses[::2])
            self._template_uses[block.template] = (
                uses[0],
                uses[1],
                _pack_int32s(uses[2:]),
                table.wire_shift,
            )
        number, first, rest, last = self._template_uses[block.template]
        self.uses += _pack_int32s([number, block.shift + first - self.wire_shift]), rest
        self.wire_shift = block.shift + last

    def parts(self, head: bytes, tail: bytes) -> list[bytes]:
        """Return the short form of the constraint system."""
        return [head, b"".join(self.distinct), b"".join(self.uses), tail]


@lru_cache(maxsize=512)
def _build_template_table(template: Template) -> _SumTable:
    sums = _SumTable()
    sums.add(template.sums)
    return sums


def _normalize_sum(raw: bytes) -> tuple[bytes, int]:
    """Shift a sum's wires to start at 1. Also returns its lowest wire, or 0 if it has none."""
    if len(raw) == 4 + TERM_BYTES:  # as most sums have one term
        lowest_wire = int.from_bytes(raw[4:8], "little")
        return _ONE_TERM + raw[8:] if lowest_wire else raw, lowest_wire
    has_constant = raw[4:8] == bytes(4)  # a sum's wires are sorted
    offset = 4 + TERM_BYTES * has_constant
    lowest_wire = int.from_bytes(raw[offset : offset + 4], "little")
    shifted = int.from_bytes(raw, "little") - (lowest_wire - 1) * _cached_wire_increment(
        len(raw) // TERM_BYTES, has_constant
    )
    return shifted.to_bytes(len(raw), "little"), lowest_wire


def _pack_int32s(numbers: Sequence[int]) -> bytes:
    return struct.pack(f"<{len(numbers)}i", *numbers)


def shorten_circuit(r1cs: bytes, program: bytes) -> ShortCircuit:
    """Return the short form of a circuit."""
    start = 24 + int.from_bytes(r1cs[16:24], "little") + 12  # the constraints are section 2
    end = start + int.from_bytes(r1cs[start - 8 : start], "little")
    sums = _SumTable()
    offset = start
    while offset < end:
        batch: list[bytes] = []
        while offset < end and len(batch) < 1_000:
            batch.append(
                r1cs[
                    offset : offset
                    + 4
                    + TERM_BYTES * int.from_bytes(r1cs[offset : offset + 4], "little")
                ]
            )
            offset += len(batch[-1])
        sums.add(batch)
    return sums.parts(r1cs[:start], r1cs[end:]), [_convert_registers(program, to_absolute=False)]


def shorten_blocks(r1cs: R1csFile, program: ProgramFile) -> ShortCircuit:
    """Return what `shorten_circuit` does for these files, without serializing them."""
    sums = _SumTable()
    for single, block in r1cs.runs():
        sums.add(single)
        if block is not None:
            sums.add_block(block)
    return sums.parts(r1cs.head, r1cs.tail), list(_iter_relative_program(program))


def _iter_relative_program(file: ProgramFile) -> Iterator[bytes]:
    """Yield the short form of a program."""
    program = file.program
    first_result = file.first
    routine_cache = dict[object, bytes]()
    runs = list(program.runs())
    bases = list[int]()
    start = _RELATIVE + first_result
    for span, call in runs:
        bases += range(start, start + span.stop - span.start)
        start += span.stop - span.start + (call.routine.length if call else 0)
    operands = list(file.operands)
    for i in range(3):
        operands[i::3] = [
            b - a if a >= first_result else a for a, b in zip(operands[i::3], bases, strict=True)
        ]
    plain_operations = encode_operations(program.codes, operands)
    yield file.head
    for span, call in runs:
        yield plain_operations[OPERATION.size * span.start : OPERATION.size * span.stop]
        if call is not None:
            if (key := (call.routine, call.distances)) not in routine_cache:
                mask, mirror = _make_operand_mirror(call.routine)
                placed = file.placed(call)
                routine_cache[key] = call.routine.written(placed + mirror - 2 * (placed & mask))
            yield routine_cache[key]
    yield _pack_int32s([len(file.wires), *map(sub, file.wires, [0, *file.wires])])


@lru_cache(maxsize=512)
def _make_operand_mirror(routine: Routine) -> tuple[int, int]:
    """Return a mask for the operands that are results, and the number to subtract them from."""
    mask = routine.ones * 0xFFFF_FFFF
    base = _RELATIVE + ORIGIN
    return mask, _pack_uniform_operands(range(base, base + routine.length)) & mask


def expand_r1cs(parts: Sequence[bytes], constraints: int | None = None) -> bytes:
    """Return the `.r1cs` file of a short form that was measured. Raises `DecodeError`.

    With `constraints`, the file breaks off after so many.
    """
    head, raw, uses, tail = parts
    if constraints is not None:
        uses = uses[: 24 * constraints]
        tail = b""
    with _translate_decode_errors():
        return join_chunks(chain([head], _expand_sums(raw, uses), [tail]))


def _expand_sums(raw: bytes, uses: bytes) -> Iterator[bytes]:
    """Yield the bytes of the constraints. A run of uses that repeats is written as a template.

    Runs begin at certain long sums, so all hashes of one width are cut at the same places.
    """
    numbers = [number for (number,) in struct.iter_unpack("<I4x", uses)]
    distinct = list(islice(_iter_distinct_sums(raw, len(raw)), max(numbers, default=-1) + 1))
    starts_run = [
        index % 16 == 0 and len(raw_sum) > 4 * TERM_BYTES for index, raw_sum in enumerate(distinct)
    ]
    cuts = compress(range(len(numbers)), map(starts_run.__getitem__, numbers))
    runs = list(pairwise([0, *islice(cuts, _MAX_RUNS), len(numbers)]))
    repeats = Counter(uses[8 * start : 8 * end] for start, end in runs)
    shiftable = list(map(_prepare_sum_for_shift, distinct))
    writers = dict[bytes, tuple[Callable[[int], bytes], int, int]]()
    base = 0
    capacity = _MAX_TEMPLATE_BYTES

    for start, end in runs:
        if (run := uses[8 * start : 8 * end]) in writers:
            write, first, length = writers[run]
            yield write(base - first)
            base += length
            continue
        first = base
        sums = list[bytes]()
        repeats_often = repeats[run] > 3
        for number, step in struct.iter_unpack("<Ii", run):
            base += step
            normalized, increment, size = shiftable[number]
            yield (shifted := (normalized + base * increment).to_bytes(size, "little"))
            if repeats_often and (capacity := capacity - size - TERM_BYTES) > 0:
                sums.append(shifted)
        if sums and capacity > 0:
            writers[run] = Template.of_sums(sums).writer(), first, base - first


def _prepare_sum_for_shift(raw: bytes) -> tuple[int, int, int]:
    """Return a sum as a number, the number that moves its wires by one, and its size in bytes."""
    count = len(raw) // TERM_BYTES
    increment = (_cached_wire_increment if count < 256 else _make_wire_increment)(
        count, count > 0 and raw[4:8] == bytes(4)
    )
    return int.from_bytes(raw, "little"), increment, len(raw)


class ShortSource(ProgramReader):
    """Reads single operations of a well-formed program in short form, without expanding it."""

    def __init__(self, program: Folded) -> None:
        super().__init__(b"".join(program.pieces()))
        steps = struct.unpack_from(f"<{self.wires}i", self._raw, self._end + 4)
        self._registers = list(accumulate(steps))

    def read_wire_register(self, wire: int) -> int:
        """Return the register that holds a wire."""
        return int(self._registers[wire])

    def _read_operation(self, register: int) -> tuple[int, list[int], list[int]]:
        code, *operands = super()._read_operation(register)
        base = _RELATIVE + register
        registers, plain = ([base - a if a >> 31 else a for a in group] for group in operands)
        return code, registers, plain


def expand_program(program: Folded) -> bytes:
    """Return the witness program of a short form. Raises `DecodeError`."""
    with _translate_decode_errors():
        return _convert_registers(b"".join(program.pieces()), to_absolute=True)


def _convert_registers(program: bytes, *, to_absolute: bool) -> bytes:
    """Make the registers of results relative to the operation that reads them, or absolute."""
    inputs, constants = struct.unpack_from("<II", program, 4)
    first_result = inputs + constants
    start = 16 + 32 * constants
    [count] = struct.unpack_from("<I", program, start - 4)
    end = start + OPERATION.size * count
    if end + 4 > len(program):
        raise DecodeError("truncated circuit: its witness program is cut short")
    converted = (_make_operands_absolute if to_absolute else _make_operands_relative)(
        memoryview(program)[start:end], first_result
    )
    wire_format = f"<{(len(program) - end) // 4 - 1}i"
    wires = struct.unpack(wire_format, program[end + 4 :])
    steps = accumulate(wires) if to_absolute else map(sub, wires, (0, *wires))
    tail = program[end : end + 4], struct.pack(wire_format, *steps)
    return join_chunks(chain([program[:start]], converted, tail))


def _make_operands_relative(raw: memoryview, first_result: int) -> Iterator[bytes]:
    for base, (code, *operands) in enumerate(OPERATION.iter_unpack(raw), _RELATIVE + first_result):
        yield OPERATION.pack(code, *[base - a if a >= first_result else a for a in operands])


def _make_operands_absolute(raw: memoryview, first_result: int) -> Iterator[bytes]:
    """Invert `_make_operands_relative`, for many operations at once as one large integer."""
    if _RELATIVE + first_result + len(raw) // OPERATION.size + _BATCH_SIZE >= 1 << 32:
        raise DecodeError("a circuit's program has too many registers")
    ones = _pack_uniform_operands([1] * _BATCH_SIZE)
    size = OPERATION.size * _BATCH_SIZE
    bases = _pack_uniform_operands(range(_BATCH_SIZE)) + (_RELATIVE + first_result) * ones
    sign_bits = ones << 31
    for offset in range(0, len(raw), size):
        number = int.from_bytes(piece := raw[offset : offset + size], "little")
        mask = ((number & sign_bits) >> 31) * 0xFFFF_FFFF
        number += (bases & mask) - 2 * (number & mask)
        if number & sign_bits:  # a difference was negative
            raise DecodeError("a circuit's program reads a register that does not exist")
        yield number.to_bytes(len(piece), "little")
        bases += _BATCH_SIZE * ones


def _pack_uniform_operands(values: Sequence[int]) -> int:
    """Return operations as a number. Operation i has the code 0 and the operands `values[i]`."""
    operands = [0] * (3 * len(values))
    operands[::3] = operands[1::3] = operands[2::3] = list(values)
    return int.from_bytes(encode_operations(bytes(len(values)), operands), "little")
