"""Apps that ship with the project, read from what an earlier program kept."""

from __future__ import annotations

import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from sample_apps.sample_circuit import R1CS

from grail.apps.pool.rules import Pool
from grail.apps.shipped import compile_shipped_apps
from grail.apps.token.rules import Token
from grail.contract import shipped_cache
from grail.contract.circuits import compiler
from grail.contract.circuits.compiler import compile_app
from grail.contract.circuits.key_cache import Cache
from grail.contract.compiled import compression
from grail.contract.pipeline.pooled_compiler import describe
from grail.crypto.schnorr import tagged_hash


def test_an_app_that_was_kept_is_the_one_that_is_compiled(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """With its circuits and keys; damage on disk is no fault."""
    monkeypatch.setattr(shipped_cache, "Cache", lambda: Cache(tmp_path / "circuits"))
    made = shipped_cache.load_or_compile(Pool)
    [path] = (tmp_path / "circuits").iterdir()
    assert shipped_cache.load_or_compile(Pool) == made
    path.write_bytes(path.read_bytes()[:-1])
    assert shipped_cache.load_or_compile(Pool) == made
    bundle, about = made
    read, traced = (
        shipped_cache.parse_description(about, bundle.serialize()).compiled,
        describe(Pool).compiled,
    )
    assert read.vk == traced.vk
    assert read.circuits["swap"].pk == traced.circuits["swap"].pk


def test_a_cached_key_that_cannot_be_loaded_is_made_anew(tmp_path: Path) -> None:
    """Its checksum is right: it was wrong already when it was stored."""
    circuit, *_ = compile_app(Token, cache=tmp_path / "circuits").circuits.values()
    good = circuit.pk
    [path] = (tmp_path / "circuits").glob("*.pk")
    Cache(path.parent).store(path.name, good[:-40] + bytes([good[-40] ^ 1]) + good[-39:])
    assert circuit.pk != good
    assert circuit.prover
    assert circuit.pk == good


def test_a_key_of_0_15_0_in_the_cache_is_neither_read_nor_replaced(tmp_path: Path) -> None:
    cache = Cache(tmp_path / "circuits")
    files = compiler.Files(pytest.fail, b"seed", cache)
    preimage = compiler._hash_native_extension() + files.circuit_seed(R1CS)
    old_name = f"{tagged_hash('grail/keys', preimage).hex()}.pk"
    cache.store(old_name, b"a key in arkworks' form")
    assert files.pk(R1CS) == files.pk(R1CS, anew=True)
    assert cache.load(old_name) == b"a key in arkworks' form"
    assert len(list(cache.folder.glob("*.pk"))) == 2


def test_descriptions_that_are_too_large_together_do_not_all_stay_in_memory(monkeypatch) -> None:
    bundle, about = shipped_cache.load_or_compile(Pool)
    shipped_cache.parse_description(about, bundle.serialize())
    monkeypatch.setenv("GRAIL_CACHE_MB", "0")
    other = compression.zstd.compress(compression.unpack(about), 1)
    assert shipped_cache.parse_description(other, bundle.serialize()).name == "Pool"
    assert [*shipped_cache._parsed] == [(other, bundle.serialize())]


def test_threads_that_open_one_app_parse_it_once(monkeypatch):
    apps = compile_shipped_apps()
    key = apps.pool_about, apps.pool.serialize()
    description = shipped_cache.parse_description(*key)
    shipped_cache.clear_cache()
    parsed = []

    def parse_slowly(raw, _bundle):
        parsed.append(raw)
        time.sleep(0.1)
        return description

    monkeypatch.setattr(shipped_cache.parsed_cache, "load_or_parse", parse_slowly)
    with ThreadPoolExecutor(4) as threads:
        list(threads.map(lambda _: shipped_cache.parse_description(*key), range(4)))
    assert len(parsed) == 1
