"""A host's shelf of apps: only what its enclave signed for, and only what the hashes say."""

from __future__ import annotations

import asyncio
import contextlib
import shutil
import threading
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from generators.spellbook import bundle
from hypothesis import given
from hypothesis import strategies as st
from scenarios.enclave_world import ALICE, World, zkbtc_app

from grail.contract.compiled import app_bytes, compression
from grail.errors import DecodeError, InvalidInput, Refused
from grail.protocol.charms.bundle import Bundle
from grail.protocol.requests import apps
from grail.protocol.requests.apps import Sizes
from grail.types import Txid
from grail_host.serving.files import FileService
from grail_host.storage import app_store, storage_area
from grail_host.storage.app_store import AppStore
from grail_host.storage.file_store import FileStore
from grail_host.storage.storage_area import StorageArea, StorageClaim

ABOUT = b"how to use it" * 100


def app(about: bytes = ABOUT, kind: int = 0) -> Bundle:
    found = bundle({kind: [True, ["n", "u64"]]}, {0: {"changes": ["t"], "facts": [[6]]}})
    return replace(found, about=compression.hashlib.sha256(about).digest())


def test_it_keeps_descriptions_of_apps_that_were_signed_for(tmp_path: Path) -> None:
    shelf, mine = AppStore(tmp_path / "apps"), app()
    assert shelf.read_part(mine.vk, "bundle") is None
    with pytest.raises(Refused, match="no bundle of the app"):
        shelf.put_description(mine.vk, compression.pack(ABOUT))
    shelf.try_put_bundles([mine.serialize()])
    with pytest.raises(InvalidInput, match="not the one that its bundle names"):
        shelf.put_description(mine.vk, compression.pack(b"other"))
    shelf.put_description(mine.vk, compression.pack(ABOUT))
    again = AppStore(tmp_path / "apps")  # after a restart
    for each in (shelf, again):
        assert each.read_part(mine.vk, "bundle") == mine.serialize()
        assert compression.unpack(each.read_part(mine.vk, "description") or b"") == ABOUT


def test_a_host_takes_an_app_that_a_transaction_names(host: Any, world: World) -> None:
    """Whoever deployed it brings it; nobody keeps what is on no chain."""
    known, paid = zkbtc_app().bundle, world.give(ALICE, 5_000)

    async def main() -> None:
        async with host() as running, running.client() as client:

            async def refusal(txid: Txid, bundle: Bundle) -> str:
                body = apps.keep(txid, bundle.serialize(), compression.pack(ABOUT))
                answer = await client.post("/v1/app/keep", content=body)
                assert answer.status_code == 409, answer.content
                return str(answer.json()["message"])

            async def there(bundle: Bundle) -> bool:
                answer = await client.post("/v1/app", content=apps.ask(bundle.vk, "bundle"))
                return apps.read_answer(answer.content) == bundle.serialize()

            for txid in (paid.outpoint.txid, Txid(bytes(32))):
                assert "no transaction" in await refusal(txid, known)
            assert "no transaction" in await refusal(world.deploy.txid, app())
            assert not await there(known)
            assert not await there(app())
            await refusal(world.deploy.txid, known)  # it has no description, so that is refused
            assert await there(known)

    asyncio.run(main())


def test_S33_wrong_descriptions_of_apps_leave_the_host_its_threads(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """A description of 20 kB takes a second to check: a user stopped all votes with some dozens."""
    shelf, mine, ends = AppStore(), app(), threading.Event()
    shelf.try_put_bundles([mine.serialize()])
    unused: Any = None
    service = FileService(FileStore(shelf), unused, unused)
    monkeypatch.setattr(app_store, "MAX_WAITING", 4)
    monkeypatch.setattr(compression, "hash_unpacked", lambda _: b"" if ends.wait(20) else b"late")
    body = apps.keep(Txid(bytes(32)), mine.serialize(), b"wrong")

    async def main() -> None:
        asyncio.get_running_loop().set_default_executor(ThreadPoolExecutor(2))
        asked = [asyncio.create_task(service.receive_app(body)) for _ in range(6)]
        try:
            assert await asyncio.wait_for(asyncio.to_thread(lambda: "a vote's check"), 10)
        finally:
            ends.set()
        said = await asyncio.gather(*asked, return_exceptions=True)
        assert [type(each) for each in said] == [InvalidInput] * 4 + [Refused] * 2
        assert "QueueFull" in str(said[-1])

    asyncio.run(main())


def test_S33_millions_of_empty_arrays_for_an_app_cost_nothing() -> None:
    """Neither a host that is given one, nor a wallet that asks for one, nor who opens it."""
    junk = b"\x9a" + (3_900_000).to_bytes(4, "big") + b"\x80" * 3_900_000
    about = replace(app(), about=compression.hashlib.sha256(junk).digest())
    for read in (apps.read_keep, apps.read_answer, lambda raw: app_bytes.parse(raw, about)):
        with pytest.raises(DecodeError, match="items"):
            read(junk)


def full():
    return pytest.raises(Refused, check=lambda exc: exc.rule == "StorageFull")


def stored(folder, mine):
    store = AppStore(folder)
    store.put_bundle(mine, StorageClaim.CONFIRMED)
    store.put_description(mine.vk, compression.pack(ABOUT))
    return store


def test_a_damaged_file_is_not_served_but_wanted_again(tmp_path):
    store = stored(tmp_path / "apps", mine := app())
    for where, part in ((store.descriptions, "description"), (store.bundles, "bundle")):
        assert store.read_part(mine.vk, part)
        (where.folder / mine.vk.hex()).write_bytes(b"damaged")
        assert store.read_part(mine.vk, part) is None
        assert store.list_missing_files(mine.vk) == [(where, mine.vk)]
        assert [*map(store.read_wanted_vks, store.wanted)] == [[mine.vk]]


CLAIMS = st.sampled_from(
    [StorageClaim.WAITING, StorageClaim.CONFIRMED, StorageClaim.URGENT, "keep", "reserve"]
)


@given(st.lists(st.tuples(CLAIMS, st.integers(0, 11)), max_size=40))
def test_S36_a_room_stays_within_its_size_and_loses_no_kept_file(steps):
    block, kept = 4_096, set()
    files = StorageArea("bundles", None, 12 * block, share=3 * block, reserve=2 * block)
    for claim, n in steps:
        name, raw = bytes([n]) * 32, bytes([n]) * (1 + 1_000 * n)
        if claim == "reserve":
            files.reserve_space(name, len(raw))
        elif claim == "keep":
            kept |= {name} & {*files}
            files.make_permanent(name)
        elif name in files or files.get_free_bytes(claim, name) >= apps.on_disk(len(raw)):
            files.put(name, raw, claim)
            kept |= set() if claim is StorageClaim.WAITING else {name}
            assert files.read(name) == raw
        else:
            with full():
                files.put(name, raw, claim)
        sizes = {each: apps.on_disk(files.get_size(each)) for each in files}
        assert kept == {*filter(files.is_permanent, sizes)}
        assert files.used_bytes == sum(sizes.values()) <= files.capacity
        assert sum(sizes[each] for each in sizes.keys() - kept) <= files.share


def test_S36_room_is_held_for_the_description_of_an_admitted_bundle(monkeypatch):
    store, mine, late = AppStore(None, Sizes(1, 1, 1)), app(), app(kind=1)
    store.try_put_bundles([mine.serialize(), late.serialize()])
    store.reserve_upload_space(mine)
    store.descriptions.put(
        bytes(32), bytes(store.get_free_bytes().descriptions - 4_095), StorageClaim.CONFIRMED
    )
    with full():
        store.put_description(late.vk, compression.pack(ABOUT))
    store.put_description(mine.vk, compression.pack(ABOUT))
    left = store.get_free_bytes()
    monkeypatch.setattr(storage_area, "RESERVED_SECONDS", 0)
    store.reserve_upload_space(late)
    assert store.get_free_bytes() == left, "a reservation lapses"


def test_S36_uploads_leave_disk_space_for_requests_and_these_for_the_sealed_store(
    tmp_path, monkeypatch
):
    store, usage, free = (
        AppStore(tmp_path / "apps"),
        shutil.disk_usage(tmp_path),
        storage_area.DISK_RESERVE,
    )
    monkeypatch.setattr(shutil, "disk_usage", lambda _: usage._replace(total=10**12, free=free))
    assert store.get_free_bytes() == (0, 0, 0)
    with full():
        store.put_bundle(app(), StorageClaim.CONFIRMED)
    store.put_bundle(app(), StorageClaim.URGENT)
    free -= free // storage_area.URGENT_SHARE
    with full():
        store.put_bundle(app(kind=1), StorageClaim.URGENT)


def test_an_old_folder_is_taken_over_and_a_downgrade_deletes_nothing(tmp_path):
    old, mine, other, key = tmp_path / "apps", app(), app(kind=1), bytes(32)
    for folder in (old, old / "keys"):
        folder.mkdir(mode=0o700)
    files = {
        f"{mine.vk.hex()}.bundle": mine.serialize(),
        f"{mine.vk.hex()}.about": compression.pack(ABOUT),
        f"{other.vk.hex()}.bundle": other.serialize(),
        f"{other.vk.hex()}.about": b"damaged",
        "00.bundle": b"damaged",
        f"keys/{key.hex()}": b"a key",
    }
    for name, raw in files.items():
        (old / name).write_bytes(raw)
    first = AppStore(old, Sizes(0, 0, 0))
    for name in files:  # a host of 0.6 finds its files again, and may evict them all
        (old / name).unlink()
    store = AppStore(old)
    assert {*store.bundles} == {mine.vk, other.vk}
    assert compression.unpack(store.read_part(mine.vk, "description")) == ABOUT
    assert ([*store.descriptions], store.keys.read(key)) == ([mine.vk], b"a key")
    assert [each.used_bytes for each in store.areas] == [each.used_bytes for each in first.areas]


def test_a_start_reads_no_stored_app(tmp_path, monkeypatch):
    stored(tmp_path / "apps", mine := app())
    monkeypatch.setattr(Path, "open", lambda *_: pytest.fail("a file is read"))
    assert mine.vk in AppStore(tmp_path / "apps").descriptions


def test_a_removed_app_keeps_its_bundle_and_its_description_does_not_come_back(tmp_path):
    stored(tmp_path / "apps", mine := app())
    store = AppStore(tmp_path / "apps", removed=[mine.vk])
    assert (
        store.load_bundle(mine.vk),
        store.descriptions.used_bytes,
        store.list_missing_files(mine.vk),
    ) == (mine, 0, [])
    with pytest.raises(Refused, check=lambda exc: exc.rule == "AppRemoved"):
        store.put_description(mine.vk, compression.pack(ABOUT))


FILES = st.frozensets(st.builds(apps.File, st.integers(0, 2), st.binary(min_size=32, max_size=32)))


@given(FILES, st.integers(0, 99), st.binary(max_size=3))
def test_a_stock_is_read_back_and_a_damaged_one_raises_only_decode_errors(files, at, junk):
    stock = apps.Stock(Sizes(1, 2, 3), files, (bytes(32),), 4)
    assert apps.Stock.parse(stock.serialize()) == stock
    assert {*apps.read_ask_stock(apps.ask_stock(files))} == files
    for read, raw in (
        (apps.Stock.parse, stock.serialize()),
        (apps.read_ask_stock, apps.ask_stock(files)),
    ):
        with contextlib.suppress(DecodeError):
            read(raw[:at] + junk + raw[at + len(junk) :])
