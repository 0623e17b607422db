"""Lengths that lie cost no memory, in any format; and every codec refuses every cut of its bytes."""

from __future__ import annotations

import importlib
import inspect
import os
import pkgutil
import subprocess
import sys
from collections.abc import Callable
from dataclasses import is_dataclass
from pathlib import Path
from typing import Any, get_args, get_type_hints

import pytest
from fuzz import seeds
from generators.made_objects import MADE
from harness.scale import scale_count
from hypothesis import given, settings
from hypothesis import strategies as st
from sample_apps.sample_circuit import R1CS, WTNS, keys

import grail
from grail.bitcoin import psbt_v2
from grail.bitcoin.psbt import Psbt
from grail.errors import GrailError, InvalidInput, SpellIncorrect
from grail.protocol.charms.bundle import Bundle
from grail.protocol.requests.frames import Frame, Reply
from grail.protocol.rounds import messages as signed
from grail.protocol.rounds.closing import Close
from grail.zk import groth16, snarkjs

BOUNDED = Path(__file__).parent / "campaigns" / "fuzz" / "bounded.py"


def test_A14_A10_Z22_lengths_of_four_gibibytes_and_2_28_constraints() -> None:
    """Each length and count of every format lies, in a process with 64 MiB to spare."""
    # One thread and one arena: each more of them sets address space aside, which is no memory.
    plain = {**os.environ, "RAYON_NUM_THREADS": "1", "MALLOC_ARENA_MAX": "1"}
    done = subprocess.run(
        [sys.executable, BOUNDED], capture_output=True, text=True, check=False, env=plain
    )
    assert done.returncode == 0, done.stderr[-2_000:]
    told, refused = map(int, done.stdout.split())
    assert told > 5_000
    assert refused > 2_000


@pytest.mark.parametrize(
    "examples", [10, pytest.param(scale_count(1_000, minimum=20), marks=pytest.mark.nightly)]
)
@pytest.mark.parametrize("name", MADE)
def test_what_is_made_is_read_again_and_no_cut_of_it(name: str, examples: int) -> None:
    """A round trip of any object and of its bytes; these less some, or more, are no object."""
    objects, read, write = MADE[name]

    @settings(max_examples=examples)
    @given(objects, st.data())
    def holds(made: object, data: st.DataObject) -> None:
        raw = write(made)
        again = read(raw)
        assert again == made
        assert write(again) == raw
        cut = data.draw(st.integers(0, len(raw) - 1))
        for other in (raw[:cut], raw + b"\x00", b"\x00" + raw):
            with pytest.raises((InvalidInput, SpellIncorrect)):
                read(other)

    holds()


WRITERS = ("charm", "fields", "save", "serialize", "to_cbor", "to_json", "write")
"""What the methods are called by which objects of `grail` are written."""

NOT_MADE = {
    "ActionSpec": "an action of a bundle, beside the method that declares it",
    "DiskStore": "what it writes is others' bytes, as they are",
    "MemoryStore": "the same",
    "Store": "the same",
    "Outbox": "a folder of `Sent` records, which are made",
    "OutgoingFolder": "a folder of `Outgoing` records, which are made",
    "MultipartFolder": "a folder of `MultipartRecord`s, which are made",
    "PreparedStore": "a folder of `Unsigned` and `FirstLimits` records, which are made",
    "VisitorStore": "what it writes is others' bytes, as they are",
    "Health": "its JSON is a report for monitors, and nothing here reads it",
    "Bank": "its `save` is what people do at the course's bank",
    "MendedBank": "the same",
    "NoiseSession": "what it writes is sealed, and another session's to read",
    "Connection": "its `save` asks a devnet to copy its folder",
    "NetworkControl": "the same",
    "PageHandler": "Tornado's `write`, which sends others' bytes as they are",
    "Recorder": "its `fields` are wires of a circuit",
    "Views": "its `fields` are values for a reader",
    "StateViews": "the same",
    "SpellCache": "its file has a round trip and damaged forms in wallet/test_spell_cache.py",
    "Stored": "it writes a simulated map's entries, in memory",
    "RecordReferences": "it writes records into the state of a proof, in memory",
    "Simulation": "its `save` keeps a snapshot in memory",
    "Tree": "its file has a round trip and damaged forms in maps/test_tree.py",
    "Coverage": "it goes only from pytest's workers to their parent",
    "ClassNames": "its file has round trips in grail_devnet/test_class_register.py",
    "Manifest": "its file has a round trip and damaged forms in the ceremony's tests",
    "KeeperProgress": "its file has a round trip and damaged forms in keeper/test_keeper.py",
    "ProgressFile": "the same",
    "ServedProgressFile": "its file has a round trip and damaged forms in market/test_served_progress.py",
    "TimedLines": "it writes a program's lines to a log",
    "Program": "the crate alone reads it, whose provers run it",
}
"""Classes with such a method that have no place in MADE, and why."""


def classes(kind: Any, met: set[Any]) -> set[Any]:
    """Those met before, with this one, its bases, and all that its fields may hold."""
    if kind not in met:
        met.add(kind)
        fields = get_type_hints(kind).values() if is_dataclass(kind) else ()
        for part in (*getattr(kind, "__mro__", ()), *get_args(kind), *fields):
            classes(part, met)
    return met


def test_every_class_that_writes_itself_is_made() -> None:
    """By a row of its own or inside of another's objects; but for those that have a reason."""
    made: set[Any] = set()

    @settings(max_examples=1)
    @given(st.tuples(*(codec.objects for codec in MADE.values())))
    def meets(drawn: tuple[object, ...]) -> None:
        for each in drawn:
            classes(type(each), made)

    meets()
    written = {
        kind
        for module in pkgutil.walk_packages(grail.__path__, "grail.")
        for kind in vars(importlib.import_module(module.name)).values()
        if inspect.isclass(kind) and kind.__module__.startswith("grail.")
        if not kind.__module__.startswith(
            "grail.contract.datatypes.abi."
        )  # types write values: test_readers
        if any(inspect.isfunction(getattr(kind, name, None)) for name in WRITERS)
    }
    assert sorted({kind.__name__ for kind in written - made}) == sorted(NOT_MADE)


def seeded() -> dict[str, tuple[Callable[[bytes], object], bytes]]:
    """Real objects, larger than those that are made: each is cut in many places."""
    vote, opened, promise, commit, close, refusal = seeds.messages()
    return {
        "psbt": (Psbt.parse, seeds.psbts()[0].serialize()),
        "psbt version 2": (psbt_v2.parse, seeds.psbts_2()[1]),
        "vote": (signed.Vote.parse, vote),
        "open": (signed.Open.parse, opened),
        "promise": (signed.Promise.parse, promise),
        "commit": (signed.Commit.parse, commit),
        "close": (Close.parse, close),
        "refusal": (signed.Refusal.parse, refusal),
        "frame": (Frame.parse, seeds.frames()[9].raw),
        "reply": (Reply.parse, seeds.replies()[-1]),
        "bundle": (Bundle.parse, seeds.bundles()[0]),
        ".r1cs": (snarkjs.read_r1cs, R1CS),
        ".wtns": (snarkjs.read_wtns, WTNS),
        "proof": (snarkjs.proof_json, seeds.proof()),
        "verifying key": (snarkjs.verification_key_json, keys().vk),
    }


def refused(read: Callable[[bytes], object], raw: bytes) -> bool:
    """Whether it is, by an error of ours."""
    try:
        read(raw)
    except GrailError:
        return True
    return False


def test_every_cut_of_every_format_is_refused() -> None:
    """And a byte more than the whole."""
    for name, (read, raw) in seeded().items():
        read(raw)
        step = max(1, len(raw) // 300)
        for cut in (*range(0, len(raw), step), len(raw) - 1):
            assert refused(read, raw[:cut]), f"{name}: {cut} of {len(raw)} bytes are taken"
        assert refused(read, raw + b"\x00"), f"{name}: a byte too many is taken"
    assert groth16.check_key(keys().vk, 3) is None
