"""A short form of circuits, for the descriptions of apps with a journal.

All hashes of one width have the same constraints and operations, on other wires. This form counts
wires and registers from a nearby place, so that those hashes become the same bytes.
"""

from __future__ import annotations

import io
import struct
from collections.abc import Iterable, Iterator, Sequence
from functools import lru_cache
from itertools import accumulate, chain
from operator import sub

from grail.errors import DecodeError, TooLarge
from grail.zk.blocks import Block, R1csFile, Template
from grail.zk.program import OPERATION, ORIGIN, ProgramFile, Routine, operations
from grail.zk.r1cs import TERM

MAX_EXPANDED = 512_000_000
"""Maximum number of bytes in all constraint systems of an app."""

MAX_SUMS = 3_000_000
"""Maximum number of sums in all constraint systems of an app. A constraint has three."""

Short = tuple[list[bytes], list[bytes]]
"""A constraint system as head, distinct sums, their uses and tail; and the program in pieces."""

Files = tuple[R1csFile, ProgramFile]

_STEP = (1).to_bytes(TERM, "little")
_ONE_TERM = struct.pack("<II", 1, 1)
"""The start of a sum that has only the wire 1."""

_AT_ONCE = 1_024
"""Number of operations that `_absolute` takes in one step."""

_RELATIVE = 3 << 30
"""An operation `i` reads the result in register `a` as `_RELATIVE + i - a`, which is above 2^31."""


class Budget:
    """Counts the bytes and sums of an app's constraint systems, before they are made."""

    def __init__(self) -> None:
        self._bytes = self._sums = 0

    def spend(self, size: int, sums: int) -> None:
        """Raise `TooLarge` if the total is beyond `MAX_EXPANDED` or `MAX_SUMS`."""
        self._bytes, self._sums = self._bytes + size, self._sums + sums
        if self._bytes > MAX_EXPANDED or self._sums > MAX_SUMS:
            raise TooLarge(
                f"the app's circuits have more than {MAX_EXPANDED:,} bytes, or more than "
                f"{MAX_SUMS // 3:,} constraints"
            )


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


def expand(parts: Sequence[bytes], program: bytes, budget: Budget) -> tuple[bytes, bytes]:
    """The reverse of `shorten`, for the whole program. Raises `DecodeError` and `TooLarge`."""
    head, raw, uses, tail = parts
    budget.spend(0, len(uses) // 8)
    sums: list[tuple[int, int, int]] = []
    at = base = 0
    try:
        while at < len(raw):
            count = int.from_bytes(raw[at : at + 4], "little")
            size = 4 + TERM * count
            if at + size > len(raw) or len(sums) == len(uses) // 8:
                raise DecodeError("a circuit's sums are cut short, or not all used")
            ones = _ones(count, count > 0 and raw[at + 4 : at + 8] == bytes(4))
            sums.append((int.from_bytes(raw[at : at + size], "little"), ones, size))
            at += size
        budget.spend(sum(sums[number][2] for number, _ in struct.iter_unpack("<Ii", uses)), 0)
        whole = io.BytesIO()
        whole.write(head)
        last = -1, 0, b""  # a fifth power has a long sum three times, with short ones between
        for number, step in struct.iter_unpack("<Ii", uses):
            base += step
            if number == last[0] and base == last[1]:
                whole.write(last[2])
                continue
            moved, ones, size = sums[number]
            whole.write(written := (moved + base * ones).to_bytes(size, "little"))
            if size > 3 * TERM:
                last = number, base, written
        whole.write(tail)
        return whole.getvalue(), _turned(program, back=True)
    except (struct.error, OverflowError, IndexError) as exc:
        raise DecodeError(f"a circuit is malformed: {exc}") from exc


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
