"""What stays of circuits in memory and on disk is small, bounded, and can be made again."""

import gc
import os
import weakref

import pytest

import grail
from grail import U64, Map, PooledApp, action
from grail.contract.checks import size_limits
from grail.contract.circuits import memory
from grail.contract.circuits.key_cache import Cache
from grail.contract.compiled import app_bytes, compression
from grail.contract.pipeline import pooled_compiler
from grail.contract.pipeline.pooled_compiler import describe, pack_description
from grail.zk.circuit import Circuit


@pytest.fixture(autouse=True)
def _nothing_compiled(monkeypatch):
    monkeypatch.setattr(pooled_compiler, "_compiled_apps", {})


def bank(bonus):
    class Bank(PooledApp):
        counts: Map[U64, U64] = Map(capacity=63)

        @action
        def give(self, _tx, key: U64):
            self.counts[key] += bonus

        def count(self, key: U64):
            return self.counts[key]

    return Bank


def test_a_compiled_app_keeps_no_traced_circuit_and_no_whole_bytes(monkeypatch):
    describe(bank(1))  # the circuits of gadgets stay
    traced, init = weakref.WeakSet(), Circuit.__init__
    monkeypatch.setattr(Circuit, "__init__", lambda self: (init(self), traced.add(self))[0])
    raw = describe(bank(2)).compiled.circuits["give"].raw
    assert raw.loaded
    gc.collect()
    assert not traced
    assert raw.kept_size < sum(raw.sizes) / 4
    assert all(len(each) <= 32 for each in vars(raw).values() if isinstance(each, bytes))


def test_an_edit_unloads_only_the_circuits_that_it_replaces():
    old = describe(bank(1)).compiled.circuits
    loaded = {name: weakref.ref(each.raw.loaded) for name, each in old.items()}
    describe(bank(2))
    assert [name for name, each in loaded.items() if each()] == ["deploy"]


def test_the_forms_that_were_used_least_recently_make_room(monkeypatch):
    monkeypatch.setattr(memory, "_lru_sizes", type(memory._lru_sizes)())
    monkeypatch.setenv("GRAIL_CACHE_MB", str(4.5 / memory.LOADED_SHARE))
    forms = memory.Forms()
    for key in "abcdae":
        forms.get(key, object, 10**6)
    assert [key for key in "abcde" if key in forms] == [*"acde"]


def test_a_loaded_prover_counts_with_its_key(monkeypatch):
    circuit = describe(bank(1)).compiled.circuits["give"]
    monkeypatch.setattr(memory, "_lru_sizes", type(memory._lru_sizes)())
    assert circuit.prover
    [size] = memory._lru_sizes.values()
    assert size > circuit.raw.loaded_size + len(circuit.pk)


def test_evicted_forms_are_given_back_before_a_large_form_is_loaded(monkeypatch):
    steps = []
    monkeypatch.setattr(memory, "release_free_memory", lambda: steps.append("release"))
    memory.Forms().get("large", lambda: steps.append("load"), 10**7)
    assert steps == ["release", "load", "release"]


def test_the_cache_on_disk_loses_only_old_files_that_can_be_made_again(monkeypatch, tmp_path):
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    monkeypatch.setenv("GRAIL_CACHE_MB", str(0.36 / memory.DISK_FACTOR))
    cache, names = Cache(), ["ceremony.zkey", *(f"{digit * 64}.pk" for digit in "abcd")]
    for age, name in enumerate(names):
        cache.store(name, bytes(100_000))
        os.utime(cache.folder / name, (age, age))
        cache.load(names[1])
    assert [name for name in names if cache.load(name) is None] == [names[2]]


def test_the_limit_on_disk_covers_all_files_of_a_compilation(monkeypatch, tmp_path):
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    pooled_compiler._compiled_apps.clear()
    pack_description(bank(3))
    assert [*Cache().folder.iterdir()]
    monkeypatch.setenv("GRAIL_CACHE_MB", "0")
    Cache()._evict_old_files()
    assert [*Cache().folder.iterdir()] == []


def test_only_a_description_that_is_otherwise_too_large_is_folded(monkeypatch):
    plain = describe(app := bank(3))
    size = len(app_bytes.serialize(plain))
    for room, is_same in ((size, True), (size - 1, False)):
        pooled_compiler._compiled_apps.clear()
        monkeypatch.setattr(compression, "MAX_UNPACKED", room)
        assert (describe(app).compiled.vk == plain.compiled.vk) == is_same
    folded = describe(app).compiled
    read = app_bytes.parse(compression.unpack(pack_description(app)), folded.bundle)
    assert [w.raw for w in app_bytes.list_execution_paths(read)] == [
        w.raw for w in app_bytes.list_execution_paths(plain)
    ]
    pooled_compiler._compiled_apps.clear()
    assert grail.compile_app(app).vk == folded.vk  # from the cache on disk


@pytest.mark.parametrize("limit", ["MERGE_BYTES", "MERGE_CONSTRAINTS"])
def test_the_released_limits_decide_on_merging_and_refuse_nothing(monkeypatch, limit):
    class Forks(PooledApp):
        @action
        def go(self, tx, n: U64):
            tx.emit("Went", n=n if n > 5 else n + 1)

    assert (size_limits.MERGE_BYTES, size_limits.MERGE_CONSTRAINTS) == (512 * 10**6, 10**6)
    monkeypatch.setattr(size_limits, limit, 1_000)
    assert [*describe(Forks).compiled.circuits] == ["deploy", "go"]
