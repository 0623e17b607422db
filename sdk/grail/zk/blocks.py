"""A circuit's constraints, in which each hash and each range check is one block.

All hashes of one width have the same constraints, on other wires. A template has these constraints
once, and a block is a template with its place in a circuit. So the time to trace and to check a
circuit grows with its blocks, not with their terms. Only the bytes of the `.r1cs` file are written
for each block, and they are copied from the template.
"""

from __future__ import annotations

import struct
from bisect import bisect_right
from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import cached_property
from itertools import accumulate, chain, pairwise
from typing import Any, NamedTuple

from grail.zk.r1cs import (
    ONE,
    TERM_BYTES,
    Constraint,
    Terms,
    encode_constraint_sums,
    encode_r1cs_head,
    encode_r1cs_tail,
    encode_sum,
)

_PADDING = bytes(TERM_BYTES - 4)
"""With this before it, a sum's count of terms takes as many bytes as a term."""


class Template:
    """The constraints of a gadget. Its `name` must differ from that of every other template.

    The gadget reads the wires `inputs`. If it has `outputs`, each of its constraints computes one
    new wire, and later constraints use all outputs or none. If it has none, it restricts its wires.
    """

    def __init__(
        self,
        name: str,
        rows: Sequence[Constraint],
        wires: range,
        inputs: Sequence[int] = (),
        outputs: Sequence[int] = (),
    ) -> None:
        self.name = name
        self.rows = rows
        self.wires = wires
        self.inputs = inputs
        self.outputs = outputs
        self.terms = sum(map(len, chain.from_iterable(rows)))

    @classmethod
    def of_sums(cls, sums: list[bytes]) -> Template:
        """Return a template that supports only `sums` and `writer`."""
        template = cls("", (), range(0))
        template.sums = sums
        return template

    def shifted(self, shift: int) -> list[Constraint]:
        """Return the constraints with `shift` added to each wire but the constant one."""
        shifted_sums = {
            key: {wire and wire + shift: factor for wire, factor in terms.items()}
            for key, terms in self._distinct.items()
        }
        return [
            (shifted_sums[id(a)], shifted_sums[id(b)], shifted_sums[id(c)]) for a, b, c in self.rows
        ]

    @cached_property
    def _distinct(self) -> dict[int, Terms]:
        return {id(terms): terms for terms in chain.from_iterable(self.rows)}

    @cached_property
    def sums(self) -> list[bytes]:
        """The bytes of each sum, three for a constraint."""
        return encode_constraint_sums(self.rows)

    @cached_property
    def constant_terms(self) -> bytes:
        """The bytes of the constraints without their wires, except the constant one."""
        parts = chain.from_iterable(self.rows)
        return b"".join([encode_sum({ONE: t[ONE]}) if ONE in t else bytes(4) for t in parts])

    @cached_property
    def _table(self) -> tuple[bytes, int, int, list[slice], list[int]]:
        """The distinct sums as a table with a term in each row, whose first column has the wires.

        With it come that column as a number, the number that adds 1 to each wire in it, the place
        of each distinct sum in the table, and the order in which the constraints use these sums.
        """
        distinct = {raw: index for index, raw in enumerate(dict.fromkeys(self.sums))}
        table = b"".join([_PADDING + raw for raw in distinct])
        wires = [wire for (wire,) in struct.iter_unpack("<I32x", table)]
        column, ones = (
            int.from_bytes(struct.pack(f"<{len(wires)}I", *values), "little")
            for values in (wires, map(bool, wires))
        )
        ends = accumulate((len(_PADDING) + len(raw) for raw in distinct), initial=0)
        spans = [slice(start + len(_PADDING), end) for start, end in pairwise(ends)]
        return table, column, ones, spans, [distinct[raw] for raw in self.sums]

    def writer(self) -> Callable[[int], bytes]:
        """Return a function that serializes the constraints at a shift. Not thread-safe."""
        unshifted_table, column, ones, spans, order = self._table
        table = bytearray(unshifted_table)
        distinct = [*map(memoryview(table).__getitem__, spans)]
        sums = [*map(distinct.__getitem__, order)]

        def serialize_shifted(shift: int) -> bytes:
            wires = (column + shift * ones).to_bytes(4 * len(table) // TERM_BYTES, "little")
            for i in range(4):
                table[i::TERM_BYTES] = wires[i::4]
            return b"".join(sums)

        return serialize_shifted


class TemplateInstance(NamedTuple):
    """A template in a circuit, where its wire w is the wire w + `shift`.

    `first` is the index of its first constraint, and `after` counts the single ones before it.
    """

    template: Template
    shift: int
    first: int
    after: int

    @property
    def wires(self) -> range:
        """The wires that the block adds."""
        return range(self.template.wires.start + self.shift, self.template.wires.stop + self.shift)


class Constraints(Sequence[Constraint]):
    """A circuit's constraints in order. Reading them copies the constraints of each block.

    `single` has the constraints that are in no block.
    """

    def __init__(self) -> None:
        self.single: list[Constraint] = []
        self.blocks: list[TemplateInstance] = []
        self.in_blocks = 0
        self.terms = 0
        self._read: tuple[TemplateInstance | None, list[Constraint]] = None, []

    def add_block(self, template: Template, shift: int) -> None:
        """Add the constraints of a template."""
        self.blocks.append(TemplateInstance(template, shift, len(self), len(self.single)))
        self.in_blocks += len(template.rows)
        self.terms += template.terms

    @property
    def size(self) -> int:
        """The number of bytes that the constraints take in an `.r1cs` file."""
        return 12 * len(self) + TERM_BYTES * self.terms

    def sizes_before(self) -> list[int]:
        """Return each constraint's byte offset, then the total. Exact only outside blocks."""
        sizes = []
        for singles, block in self.runs():
            sizes += [12 + TERM_BYTES * sum(map(len, row)) for row in self.single[singles]]
            if block is not None:
                sizes += [12] * len(block.template.rows)
                sizes[-1] += TERM_BYTES * block.template.terms
        return [*accumulate(sizes, initial=0)]

    def runs(self) -> Iterator[tuple[slice, TemplateInstance | None]]:
        """Yield each block with the part of `single` before it, and at last the rest with None."""
        start = 0
        for block in self.blocks:
            yield slice(start, block.after), block
            start = block.after
        yield slice(start, len(self.single)), None

    def singles_before(self, index: int) -> int:
        """Return how many of the first `index` constraints are in no block."""
        if (block := self._find_preceding_block(index)) is None:
            return index
        return block.after + max(0, index - block.first - len(block.template.rows))

    def _find_preceding_block(self, index: int) -> TemplateInstance | None:
        """Return the last block that starts at or before a constraint."""
        position = bisect_right(self.blocks, index, key=lambda block: block.first)
        return self.blocks[position - 1] if position else None

    def __len__(self) -> int:
        return len(self.single) + self.in_blocks

    def __iter__(self) -> Iterator[Constraint]:
        for singles, block in self.runs():
            yield from self.single[singles]
            yield from block.template.shifted(block.shift) if block else ()

    def __getitem__(self, index: Any) -> Any:
        if isinstance(index, slice):
            return [*self][index]
        index = range(len(self))[index]
        block = self._find_preceding_block(index)
        cached_block, rows = self._read
        if block is None or index >= block.first + len(block.template.rows):
            return self.single[self.singles_before(index)]
        if block is not cached_block:
            _, rows = self._read = block, block.template.shifted(block.shift)
        return rows[index - block.first]

    def __eq__(self, other: object) -> bool:
        if isinstance(other, Constraints) and self.blocks == other.blocks:
            return self.single == other.single
        has_same_length = isinstance(other, Constraints | list) and len(self) == len(other)
        return has_same_length and [*self] == [*other]  # type: ignore[misc]

    __hash__ = None  # type: ignore[assignment]


class R1csFile:
    """The `.r1cs` file of finished constraints, piece by piece. It may have hundreds of megabytes.

    `head` and `tail` are the bytes before and after the constraints.
    """

    def __init__(self, constraints: Constraints, n_wires: int, n_public: int) -> None:
        self._constraints = constraints
        self._counts = (n_wires, n_public, len(constraints))
        self._sums = encode_constraint_sums(constraints.single)
        self.head = encode_r1cs_head(*self._counts, constraints.size)
        self.tail = encode_r1cs_tail(n_wires)

    def runs(self) -> Iterator[tuple[list[bytes], TemplateInstance | None]]:
        """Like `Constraints.iter_segments`, with the single constraints' serialized sums."""
        for singles, block in self._constraints.runs():
            yield self._sums[3 * singles.start : 3 * singles.stop], block

    def __iter__(self) -> Iterator[bytes]:
        templates = {block.template for block in self._constraints.blocks}
        writers = {template: template.writer() for template in templates}
        yield self.head
        yield from self._iter_body_chunks(lambda block: writers[block.template](block.shift))
        yield self.tail

    def public_part(self) -> bytes:
        """Return a small file with the same terms of the constant wire and of the public wires.

        A verifying key depends only on these terms, and on the hash of the whole file.
        """
        body = [*self._iter_body_chunks(lambda block: block.template.constant_terms)]
        head = encode_r1cs_head(*self._counts, sum(map(len, body)))
        return b"".join([head, *body, self.tail])

    def _iter_body_chunks(
        self, serialize_block: Callable[[TemplateInstance], bytes]
    ) -> Iterable[bytes]:
        for sums, block in self.runs():
            yield b"".join(sums)
            if block is not None:
                yield serialize_block(block)
