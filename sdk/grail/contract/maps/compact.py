"""A short form of circuits, for the descriptions of apps with a journal.

All hashes of one width have the same constraints and operations, on other wires. This form counts
wires and registers from a nearby place, so that those hashes become the same bytes.
"""

from __future__ import annotations

import io
import struct
from collections.abc import Iterable, Iterator, Sequence
from functools import lru_cache
from itertools import accumulate
from operator import sub

from grail.errors import DecodeError, TooLarge
from grail.zk.blocks import Block, R1csFile, Template
from grail.zk.program import OPERATION, ProgramFile, operations
from grail.zk.r1cs import TERM

MAX_EXPANDED = 512_000_000
"""Maximum number of bytes in all constraint systems of an app."""

MAX_SUMS = 3_000_000
"""Maximum number of sums in all constraint systems of an app. A constraint has three."""

Short = tuple[list[bytes], bytes]
"""A constraint system as head, distinct sums, their uses and tail; and the program."""

Files = tuple[R1csFile, ProgramFile]

_STEP = (1).to_bytes(TERM, "little")
_ONE_TERM = struct.pack("<II", 1, 1)
"""The start of a sum that has only the wire 1."""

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
        size = 4 + TERM * int.from_bytes(r1cs[at : at + 4], "little")
        sums.add([r1cs[at : at + size]])
        at += size
    return sums.parts(r1cs[:start], r1cs[end:]), _turned(program, back=False)


def shorten_blocks(r1cs: R1csFile, program: ProgramFile) -> Short:
    """Return what `shorten` does for the bytes of these files, without making those bytes."""
    sums = _Sums()
    for single, block in r1cs.runs():
        sums.add(single)
        if block is not None:
            sums.add_block(block)
    return sums.parts(r1cs.head, r1cs.tail), b"".join(_relative_pieces(program))


def _relative_pieces(file: ProgramFile) -> Iterator[bytes]:
    known: dict[object, bytes] = {}
    program, at = file.program, 0
    yield file.head
    for own, call in program.runs():
        yield _relative(program.codes[own], file.operands[3 * own.start : 3 * own.stop], file, at)
        if call is not None:
            if (key := (call.part, call.distances)) not in known:
                known[key] = _relative(call.part.codes, file.operands_of(call), file, call.start)
            yield known[key]
            at = call.start + call.part.length
    yield _packed([len(file.wires), *map(sub, file.wires, [0, *file.wires])])


def _relative(codes: bytearray, operands: list[int], file: ProgramFile, start: int) -> bytes:
    """Return the short form of a program's operations from number `start` on."""
    first, own = file.first, _RELATIVE + file.first + start
    return operations(
        codes, [own + i // 3 - a if a >= first else a for i, a in enumerate(operands)]
    )


def expand(parts: Sequence[bytes], program: bytes, budget: Budget) -> tuple[bytes, bytes]:
    """The reverse of `shorten`. Raises `DecodeError` and `TooLarge`."""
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
        for number, step in struct.iter_unpack("<Ii", uses):
            moved, ones, size = sums[number]
            base += step
            whole.write((moved + base * ones).to_bytes(size, "little"))
        whole.write(tail)
        return whole.getvalue(), _turned(program, back=True)
    except (struct.error, OverflowError, IndexError) as exc:
        raise DecodeError(f"a circuit is malformed: {exc}") from exc


def _turned(program: bytes, *, back: bool) -> bytes:
    """Make the registers of results relative to the operation that reads them, or absolute."""
    inputs, constants = struct.unpack_from("<II", program, 4)
    first, start = inputs + constants, 16 + 32 * constants
    [count] = struct.unpack_from("<I", program, start - 4)
    end, least = start + OPERATION.size * count, 1 << 31 if back else first
    if end + 4 > len(program):
        raise DecodeError("a circuit's program is cut short")
    operations = bytearray(program[start:end])
    for operand in (1, 5, 9):
        column = bytearray(4 * count)
        for i in range(4):
            column[i::4] = operations[operand + i :: OPERATION.size]
        registers = enumerate(struct.unpack(f"<{count}I", column), _RELATIVE + first)
        turned = struct.pack(f"<{count}I", *[own - a if a >= least else a for own, a in registers])
        for i in range(4):
            operations[operand + i :: OPERATION.size] = turned[i::4]
    form = f"<{(len(program) - end) // 4 - 1}i"
    wires = struct.unpack(form, program[end + 4 :])
    steps = accumulate(wires) if back else map(sub, wires, (0, *wires))
    return b"".join(
        [program[:start], operations, program[end : end + 4], struct.pack(form, *steps)]
    )
