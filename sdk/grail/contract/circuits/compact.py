"""A short form of circuits, for the descriptions of apps with a journal.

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
from grail.zk.blocks import Block, R1csFile, Template
from grail.zk.program import OPERATION, ORIGIN, Op, ProgramFile, Routine, operations
from grail.zk.r1cs import TERM
from grail.zk.slices import Source

MAX_EXPANDED = 1_280_000_000
"""Maximum number of bytes in all constraint systems of an app."""

MAX_SUMS = 4_500_000
"""Maximum number of sums in all constraint systems of an app. A constraint has three."""

MAX_PROGRAMS = 320_000_000
"""Maximum number of bytes in all witness programs of an app."""

MAX_SYSTEM, MAX_PROGRAM = 512_000_000, 128_000_000
"""Maximum numbers of bytes in one circuit. Circuits are expanded one at a time."""

Short = tuple[list[bytes], list[bytes]]
"""A constraint system as head, distinct sums, their uses and tail; and the program in pieces."""

Files = tuple[R1csFile, ProgramFile]

_STEP = (1).to_bytes(TERM, "little")
_ONE_TERM = struct.pack("<II", 1, 1)
"""The start of a sum that has only the wire 1."""

_AT_ONCE = 1_024
"""Number of operations that `_absolute` takes in one step."""

_MAX_RUNS, _TEMPLATES = 100_000, 8_000_000
"""Most runs into which `expand` cuts a circuit, and most bytes in their templates."""

_RELATIVE = 3 << 30
"""An operation `i` reads the result in register `a` as `_RELATIVE + i - a`, which is above 2^31."""


_SQUARE = OPERATION.pack(Op.MUL, _RELATIVE + 1, _RELATIVE + 1, 0)
"""The operation that squares the result before it, as each fifth power of a hash does."""


def excess(one: tuple[int, int], together: tuple[int, int], sums: int) -> str:
    """Return which limit these sizes of one circuit, and of all so far, pass; or an empty text."""
    for what, size, most in (
        ("its circuits take", together[0], MAX_EXPANDED),
        ("its witness programs take", together[1], MAX_PROGRAMS),
        ("one circuit takes", one[0], MAX_SYSTEM),
        ("one witness program takes", one[1], MAX_PROGRAM),
    ):
        if size > most:
            return f"{what} more than {most // 10**6:,} MB"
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
        return cls(_SQUARE.join(numbers), _packed([*map(numbers.__getitem__, pieces)]))

    def pieces(self) -> list[bytes]:
        """Return the parts of the program. Equal parts share their memory."""
        distinct = [piece + _SQUARE for piece in self.distinct.split(_SQUARE)]
        pieces = [distinct[number] for (number,) in struct.iter_unpack("<I", self.uses)]
        pieces[-1] = pieces[-1].removesuffix(_SQUARE)
        return pieces


class Budget:
    """Counts the bytes and sums of a stranger's circuits, before they are expanded."""

    def __init__(self) -> None:
        self._bytes, self._sums = (0, 0), 0

    def measure(self, parts: Sequence[bytes], program: bytes | Folded) -> tuple[int, int]:
        """Return the sizes of a circuit when expanded. Raises `TooLarge` and `DecodeError`."""
        head, raw, uses, tail = parts
        self._spend((0, 0), count := len(uses) // 8)
        distinct, used = program if isinstance(program, Folded) else (program, b"")
        if max(distinct.count(_SQUARE), len(used) // 4 - 1) > count:
            raise DecodeError("a circuit's program has more squares than the circuit has sums")
        with _reading():
            sizes = [*map(len, _distinct(raw, count))]
            body = sum(sizes[number] for (number,) in struct.iter_unpack("<I4x", uses))
            pieces = program.pieces() if isinstance(program, Folded) else [program]
        whole = len(head) + body + len(tail), sum(map(len, pieces))
        self._spend(whole, 0)
        return whole

    def _spend(self, sizes: tuple[int, int], sums: int) -> None:
        self._bytes = self._bytes[0] + sizes[0], self._bytes[1] + sizes[1]
        self._sums += sums
        if passed := excess(sizes, self._bytes, self._sums):
            raise TooLarge(f"the app is too large: {passed}")


@contextmanager
def _reading() -> Iterator[None]:
    try:
        yield
    except (struct.error, OverflowError, IndexError) as exc:
        raise DecodeError(f"a circuit is malformed: {exc}") from exc


def _distinct(raw: bytes, most: int) -> Iterator[bytes]:
    """Yield the distinct sums of a short form that has `most` uses."""
    at = 0
    while at < len(raw):
        end = at + 4 + TERM * int.from_bytes(raw[at : at + 4], "little")
        if end > len(raw) or (most := most - 1) < 0:
            raise DecodeError("a circuit's sums are cut short, or not all used")
        yield raw[at:end]
        at = end


def _ones(count: int, has_constant: bool) -> int:
    """Return the number that adds 1 to each wire of a sum, except the constant wire 0."""
    return int.from_bytes(_STEP * (count - has_constant), "little") << 32 + 8 * TERM * has_constant


_kept_ones = lru_cache(maxsize=256)(_ones)


def joined(pieces: Iterable[bytes]) -> bytes:
    """Join pieces without holding all of them, which would take twice the memory."""
    whole = io.BytesIO()
    whole.writelines(pieces)
    return whole.getvalue()


class _Sums:
    """The sums of a constraint system: the distinct ones, and two numbers for each use of one.

    A distinct sum has 1 as its least wire. A use has its number, and tells how much further its
    wires are moved than in the use before.
    """

    def __init__(self) -> None:
        self.distinct: dict[bytes, int] = {}
        self.uses: list[bytes] = []
        self.moved = 0
        self._of_template: dict[Template, tuple[int, int, bytes, int]] = {}

    def add(self, sums: Iterable[bytes]) -> None:
        """Add sums as they stand in an `.r1cs` file."""
        distinct, uses, last = self.distinct, list[int](), self.moved
        seen: dict[bytes, tuple[int, int]] = {}
        for raw in sums:
            if raw not in seen:
                plain, least = _from_one(raw)
                seen[raw] = distinct.setdefault(plain, len(distinct)), least
            number, least = seen[raw]
            step = least and least - 1 - last
            uses += number, step
            last += step
        self.moved = last
        self.uses.append(_packed(uses))

    def add_block(self, block: Block) -> None:
        """Add the sums of a block. Only its first use depends on where the block is."""
        if block.template not in self._of_template:
            own = _of_template(block.template)
            numbers = [self.distinct.setdefault(raw, len(self.distinct)) for raw in own.distinct]
            uses = [*struct.unpack(f"<{len(own.uses[0]) // 4}i", own.uses[0])]
            uses[::2] = map(numbers.__getitem__, uses[::2])
            self._of_template[block.template] = uses[0], uses[1], _packed(uses[2:]), own.moved
        number, first, rest, last = self._of_template[block.template]
        self.uses += _packed([number, block.shift + first - self.moved]), rest
        self.moved = block.shift + last

    def parts(self, head: bytes, tail: bytes) -> list[bytes]:
        """Return the short form of the constraint system."""
        return [head, b"".join(self.distinct), b"".join(self.uses), tail]


@lru_cache(maxsize=512)
def _of_template(template: Template) -> _Sums:
    sums = _Sums()
    sums.add(template.sums)
    return sums


def _from_one(raw: bytes) -> tuple[bytes, int]:
    """Return a sum whose wires are moved to start at 1, and its least wire, or 0 if it has none."""
    if len(raw) == 4 + TERM:  # as most sums have one term
        least = int.from_bytes(raw[4:8], "little")
        return _ONE_TERM + raw[8:] if least else raw, least
    has_constant = raw[4:8] == bytes(4)  # a sum's wires are sorted
    first = 4 + TERM * has_constant
    least = int.from_bytes(raw[first : first + 4], "little")
    moved = int.from_bytes(raw, "little") - (least - 1) * _kept_ones(len(raw) // TERM, has_constant)
    return moved.to_bytes(len(raw), "little"), least


def _packed(numbers: Sequence[int]) -> bytes:
    return struct.pack(f"<{len(numbers)}i", *numbers)


def shorten(r1cs: bytes, program: bytes) -> Short:
    """Return the short form of a circuit."""
    start = 24 + int.from_bytes(r1cs[16:24], "little") + 12  # the constraints are section 2
    end = start + int.from_bytes(r1cs[start - 8 : start], "little")
    sums, at = _Sums(), start
    while at < end:
        some: list[bytes] = []
        while at < end and len(some) < 1_000:
            some.append(r1cs[at : at + 4 + TERM * int.from_bytes(r1cs[at : at + 4], "little")])
            at += len(some[-1])
        sums.add(some)
    return sums.parts(r1cs[:start], r1cs[end:]), [_turned(program, back=False)]


def shorten_blocks(r1cs: R1csFile, program: ProgramFile) -> Short:
    """Return what `shorten` does for the bytes of these files, without making those bytes."""
    sums = _Sums()
    for single, block in r1cs.runs():
        sums.add(single)
        if block is not None:
            sums.add_block(block)
    return sums.parts(r1cs.head, r1cs.tail), [*_relative_pieces(program)]


def _relative_pieces(file: ProgramFile) -> Iterator[bytes]:
    """Yield the short form of a program."""
    program, first, known = file.program, file.first, dict[object, bytes]()
    runs, bases, start = [*program.runs()], list[int](), _RELATIVE + first
    for own, call in runs:
        bases += range(start, start + own.stop - own.start)
        start += own.stop - own.start + (call.routine.length if call else 0)
    operands = [*file.operands]
    for i in range(3):
        operands[i::3] = [
            b - a if a >= first else a for a, b in zip(operands[i::3], bases, strict=True)
        ]
    single = operations(program.codes, operands)
    yield file.head
    for own, call in runs:
        yield single[OPERATION.size * own.start : OPERATION.size * own.stop]
        if call is not None:
            if (key := (call.routine, call.distances)) not in known:
                (mask, mirror), placed = _mirror(call.routine), file.placed(call)
                known[key] = call.routine.written(placed + mirror - 2 * (placed & mask))
            yield known[key]
    yield _packed([len(file.wires), *map(sub, file.wires, [0, *file.wires])])


@lru_cache(maxsize=512)
def _mirror(routine: Routine) -> tuple[int, int]:
    """Return a mask for the operands that are results, and the number to subtract them from."""
    mask, own = routine.ones * 0xFFFF_FFFF, _RELATIVE + ORIGIN
    return mask, _each_operand(range(own, own + routine.length)) & mask


def expand(parts: Sequence[bytes], constraints: int | None = None) -> bytes:
    """Return the `.r1cs` file of a short form that `Budget` has measured. Raises `DecodeError`.

    With `constraints`, the file breaks off after so many.
    """
    head, raw, uses, tail = parts
    if constraints is not None:
        uses, tail = uses[: 24 * constraints], b""
    with _reading():
        return joined(chain([head], _sums_of(raw, uses), [tail]))


def _sums_of(raw: bytes, uses: bytes) -> Iterator[bytes]:
    """Yield the bytes of the constraints. A run of uses that repeats is written as a template.

    Runs begin at certain long sums, so all hashes of one width are cut at the same places.
    """
    numbers = [number for (number,) in struct.iter_unpack("<I4x", uses)]
    distinct = [*islice(_distinct(raw, len(raw)), max(numbers, default=-1) + 1)]
    begins = [at % 16 == 0 and len(each) > 4 * TERM for at, each in enumerate(distinct)]
    cuts = compress(range(len(numbers)), map(begins.__getitem__, numbers))
    runs = [*pairwise([0, *islice(cuts, _MAX_RUNS), len(numbers)])]
    repeats = Counter(uses[8 * start : 8 * end] for start, end in runs)
    movable = [*map(_movable, distinct)]
    writers, base, room = dict[bytes, tuple[Callable[[int], bytes], int, int]](), 0, _TEMPLATES

    for start, end in runs:
        if (run := uses[8 * start : 8 * end]) in writers:
            write, first, length = writers[run]
            yield write(base - first)
            base += length
            continue
        first, sums, repeats_often = base, list[bytes](), repeats[run] > 3
        for number, step in struct.iter_unpack("<Ii", run):
            base += step
            plain, ones, size = movable[number]
            yield (moved := (plain + base * ones).to_bytes(size, "little"))
            if repeats_often and (room := room - size - TERM) > 0:
                sums.append(moved)
        if sums and room > 0:
            writers[run] = Template.of_sums(sums).writer(), first, base - first


def _movable(raw: bytes) -> tuple[int, int, int]:
    """Return a sum as a number, the number that moves its wires by one, and its size in bytes."""
    count = len(raw) // TERM
    ones = (_kept_ones if count < 256 else _ones)(count, count > 0 and raw[4:8] == bytes(4))
    return int.from_bytes(raw, "little"), ones, len(raw)


class ShortSource(Source):
    """Reads single operations of a well-formed program in short form, without expanding it."""

    def __init__(self, program: Folded) -> None:
        super().__init__(b"".join(program.pieces()))
        steps = struct.unpack_from(f"<{self.wires}i", self._raw, self._end + 4)
        self._registers = [*accumulate(steps)]

    def register(self, wire: int) -> int:
        """Return the register that holds a wire."""
        return int(self._registers[wire])

    def _operation(self, register: int) -> tuple[int, list[int], list[int]]:
        code, *operands = super()._operation(register)
        own = _RELATIVE + register
        registers, plain = ([own - a if a >> 31 else a for a in each] for each in operands)
        return code, registers, plain


def expand_program(program: Folded) -> bytes:
    """Return the witness program of a short form. Raises `DecodeError`."""
    with _reading():
        return _turned(b"".join(program.pieces()), back=True)


def _turned(program: bytes, *, back: bool) -> bytes:
    """Make the registers of results relative to the operation that reads them, or absolute."""
    inputs, constants = struct.unpack_from("<II", program, 4)
    first, start = inputs + constants, 16 + 32 * constants
    [count] = struct.unpack_from("<I", program, start - 4)
    end = start + OPERATION.size * count
    if end + 4 > len(program):
        raise DecodeError("a circuit's program is cut short")
    turned = (_absolute if back else _relative)(memoryview(program)[start:end], first)
    form = f"<{(len(program) - end) // 4 - 1}i"
    wires = struct.unpack(form, program[end + 4 :])
    steps = accumulate(wires) if back else map(sub, wires, (0, *wires))
    tail = program[end : end + 4], struct.pack(form, *steps)
    return joined(chain([program[:start]], turned, tail))


def _relative(raw: memoryview, first: int) -> Iterator[bytes]:
    for own, (code, *operands) in enumerate(OPERATION.iter_unpack(raw), _RELATIVE + first):
        yield OPERATION.pack(code, *[own - a if a >= first else a for a in operands])


def _absolute(raw: memoryview, first: int) -> Iterator[bytes]:
    """The reverse of `_relative`. It computes with many operations at once, as one large number."""
    if _RELATIVE + first + len(raw) // OPERATION.size + _AT_ONCE >= 1 << 32:
        raise DecodeError("a circuit's program has too many registers")
    ones, size = _each_operand([1] * _AT_ONCE), OPERATION.size * _AT_ONCE
    own, highest = _each_operand(range(_AT_ONCE)) + (_RELATIVE + first) * ones, ones << 31
    for at in range(0, len(raw), size):
        number = int.from_bytes(piece := raw[at : at + size], "little")
        mask = ((number & highest) >> 31) * 0xFFFF_FFFF
        number += (own & mask) - 2 * (number & mask)
        if number & highest:  # a difference was negative
            raise DecodeError("a circuit's program reads a register that does not exist")
        yield number.to_bytes(len(piece), "little")
        own += _AT_ONCE * ones


def _each_operand(values: Sequence[int]) -> int:
    """Return operations as a number. Operation i has the code 0 and the operands `values[i]`."""
    operands = [0] * (3 * len(values))
    operands[::3] = operands[1::3] = operands[2::3] = [*values]
    return int.from_bytes(operations(bytes(len(values)), operands), "little")
