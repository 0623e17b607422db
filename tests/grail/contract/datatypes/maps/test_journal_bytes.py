"""Descriptions with maps come from strangers: each gives an app or an error, within limits."""

from __future__ import annotations

import hashlib
import struct
import tracemalloc
from dataclasses import replace
from functools import cache
from random import Random

import pytest
from harness.scale import scale_count

from grail import U64, Map, PooledApp, action, codec
from grail.contract.circuits import compact
from grail.contract.compiled import app_bytes
from grail.contract.compiled.compression import MAX_UNPACKED
from grail.contract.datatypes.maps.tree import Tree
from grail.contract.datatypes.maps.witness import Access, solve_map_inputs
from grail.contract.pipeline.pooled_compiler import describe
from grail.errors import DecodeError, GrailError, InvalidInput, TooLarge


class Small(PooledApp):
    m: Map[U64, U64] = Map(capacity=7)

    @action
    def look(self, tx, key: U64):
        tx.emit("Seen", value=self.m[key])


@cache
def serialized():
    return app_bytes.serialize(describe(Small))


def parsed(raw):
    bundle = replace(describe(Small).compiled.bundle, about=hashlib.sha256(raw).digest())
    return app_bytes.parse(raw, bundle)


def test_a_description_reads_back_with_the_same_circuits():
    read, made = parsed(serialized()), describe(Small)
    assert read.journal == made.journal
    for name, method in made.methods.items():
        for one, other in zip(method.paths, read.methods[name].paths, strict=True):
            assert (one.r1cs, one.program, one.accesses) == (
                other.r1cs,
                other.program,
                other.accesses,
            )


def test_paths_cannot_share_a_circuit_to_multiply_its_memory():
    value = codec.decode(serialized(), max_bytes=MAX_UNPACKED)
    value[1][5][0][5] *= 2  # the first method's only path, and then its accesses
    value[3].insert(0, value[3][0])
    with pytest.raises(DecodeError, match="circuit"):
        parsed(codec.encode(value))


def test_a_description_past_its_budget_is_refused_before_any_circuit_is_expanded(monkeypatch):
    raw, described = serialized(), describe(Small)
    total = sum(way.raw.sizes[0] for way in app_bytes.list_execution_paths(described))
    monkeypatch.setattr(compact, "MAX_EXPANDED", total - 1)
    monkeypatch.setattr(compact, "expand_r1cs", lambda *_: pytest.fail("expanded"))
    with pytest.raises(DecodeError) as refused:
        app_bytes.parse(raw, described.compiled.bundle)
    assert isinstance(refused.value.__cause__, TooLarge)


@pytest.mark.parametrize(
    "uses", [bytes(4 * 200), bytes(4 * 10**6), b"", b"\0", b"\1\0\0\0"], ids=len
)
def test_a_folded_program_that_is_huge_or_malformed_is_refused(uses):
    parts = [b"", bytes(4), bytes(8 * 300), b""]
    assert (
        compact.ExpansionBudget().measure_circuit(parts, compact.Folded(bytes(10**6), bytes(4)))[1]
        == 10**6
    )
    with pytest.raises(DecodeError):
        compact.ExpansionBudget().measure_circuit(parts, compact.Folded(bytes(10**6), uses))


def places(value):
    for at, part in enumerate(value):
        yield value, at
        if isinstance(part, list):
            yield from places(part)


@pytest.mark.parametrize(
    "changes", [25, pytest.param(scale_count(1_500, minimum=25), marks=pytest.mark.nightly)]
)
def test_a_changed_journal_gives_an_error_or_an_app_that_can_be_asked(changes):
    random, refused = Random(1), 0
    odd = (0, 1, -1, 9, 255, 2**64, 2**300, True, None, "id", "a b", b"", bytes(64), [], [[]])
    for _ in range(changes):
        value = codec.decode(serialized(), max_bytes=MAX_UNPACKED)
        within, at = random.choice([*places(value[2]), *places(value[3])])
        within[at] = random.choice(odd)
        try:
            read = parsed(codec.encode(value))
            read.get_method("look").follow({}, {"key": 1}, trees=[*map(Tree, read.maps)])
        except DecodeError:
            refused += 1
        except GrailError:
            pass
    assert refused > changes // 2


@pytest.mark.parametrize(("terms", "uses"), [(1_000, 20_000), (0, compact.MAX_SUMS + 1)])
def test_a_small_file_that_expands_to_a_huge_circuit_is_refused_before_it_grows(terms, uses):
    parts = [b"", struct.pack("<I", terms) + b"\1" * 36 * terms, bytes(8 * uses), b""]
    tracemalloc.start()
    try:
        with pytest.raises(TooLarge):
            compact.ExpansionBudget().measure_circuit(parts, b"")
        assert tracemalloc.get_traced_memory()[1] < 1_000_000
    finally:
        tracemalloc.stop()


@pytest.mark.parametrize("at", [0, 1, 2], ids="abc")
def test_a_short_program_that_reads_before_its_first_register_is_refused(at):
    def expanded(operand: int) -> bytes:
        operands = [operand if i == at else 0 for i in range(3)]
        program = b"GWP1" + struct.pack("<IIIB3II", 2, 0, 1, 0, *operands, 0)
        return compact.expand_program(compact.Folded.of(program))

    own = (3 << 30) + 2
    assert struct.unpack_from("<3I", expanded(own - 1), 17)[at] == 1
    with pytest.raises(DecodeError):
        expanded(own + 1)


def test_changed_bytes_of_a_short_circuit_give_bytes_or_an_error():
    way, random = describe(Small).get_method("state").paths[0], Random(2)
    parts, [program] = compact.shorten_circuit(way.r1cs, way.program)
    refused = 0
    for _ in range(300):
        changed = [*map(bytearray, (parts[1], parts[2], program))]
        part = random.choice(changed)
        part[random.randrange(len(part))] = random.choice((0, 1, 127, 255))
        del part[random.choice((len(part), random.randrange(len(part)))) :]
        sums, uses, turned = map(bytes, changed)
        try:
            short, folded = [parts[0], sums, uses, parts[3]], compact.Folded.of(turned)
            sizes = compact.ExpansionBudget().measure_circuit(short, folded)
            assert sizes == (len(compact.expand_r1cs(short)), len(compact.expand_program(folded)))
        except DecodeError:
            refused += 1
    assert 50 < refused < 300


def test_a_key_that_depends_on_its_own_read_ends():
    tree, runs = Tree(describe(Small).maps[0]), []

    def run(_):
        runs.append(None)
        return [len(runs)], None

    with pytest.raises(InvalidInput):
        solve_map_inputs([Access(0, False, (((0, 1),),))], [tree], run, proven=True)
    assert len(runs) == 3
