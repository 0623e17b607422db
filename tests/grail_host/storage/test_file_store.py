"""A host serves its operator's files, and keeps only the proving keys that known apps name."""

from __future__ import annotations

import asyncio
import hashlib
from contextlib import closing
from dataclasses import replace
from unittest.mock import patch

import pytest
from scenarios.public_host import public_host

from grail.apps.shipped import compile_shipped_apps
from grail.errors import GrailError, InvalidInput, Refused, TooLarge
from grail.protocol.charms.bundle import Setup
from grail.protocol.requests import files as wire
from grail.protocol.requests.apps import Sizes
from grail.protocol.requests.files import MAX_FILE, PIECE, Upload
from grail.quorum import files
from grail.quorum.transport import HttpTransport
from grail.storage.hashed_files import HashedFiles
from grail.zk.snarkjs import Zkey
from grail_host.storage import file_store
from grail_host.storage.app_store import AppStore
from grail_host.storage.file_store import FileStore
from grail_host.storage.storage_area import StorageClaim


def sha(raw):
    return hashlib.sha256(raw).digest()


@pytest.fixture(scope="module")
def zkey(vectors):
    return (vectors / "circom" / "multiplier" / "circuit.zkey").read_bytes()


def naming(raw, vk=b"vk"):
    """The bundle of an app with one action, which names this file."""
    bundle = compile_shipped_apps().token.bundle
    actions = {number: replace(action, vk=vk) for number, action in bundle.actions.items()}
    return replace(bundle, actions=actions, setup=Setup(bytes(32), (sha(raw),), False))


def upload(store, bundle, raw, *, named=None, id_=bytes(16), offsets=None):
    for at in offsets or range(0, len(raw), PIECE):
        piece = Upload(id_, bundle.vk, sha(named or raw), len(raw), at, raw[at : at + PIECE])
        asyncio.run(store.receive_piece(wire.read_keep(wire.keep(piece))))


@pytest.fixture
def any_file_is_a_key():
    with patch.object(file_store, "Zkey") as parsed:
        parsed.return_value.vk = b"vk"
        yield


def test_only_the_key_that_a_known_bundle_names_is_kept(zkey, tmp_path):
    apps, junk = AppStore(tmp_path / "apps"), b"a film"
    good, other, film = naming(zkey, Zkey(zkey).vk), naming(zkey), naming(junk)
    store = FileStore(apps)
    with pytest.raises(Refused, check=lambda exc: exc.rule == "AppUnknown"):
        upload(store, good, zkey)
    apps.try_put_bundles(each.serialize() for each in (good, other, film))
    with pytest.raises(Refused, check=lambda exc: exc.rule == "FileUnnamed"):
        upload(store, good, junk)
    for bundle, raw, named in ((good, zkey[::-1], zkey), (other, zkey, zkey), (film, junk, junk)):
        with pytest.raises(InvalidInput):
            upload(store, bundle, raw, named=named)
    assert not [*store.keys]
    upload(store, good, zkey)
    assert FileStore(AppStore(tmp_path / "apps")).read_piece(sha(zkey), 0) == (len(zkey), zkey)


@pytest.mark.usefixtures("any_file_is_a_key")
def test_S36_a_full_room_refuses_new_keys_and_deletes_none():
    apps, raws = AppStore(None, Sizes(1, 1, 1)), [bytes([n]) * 240_000 for n in range(5)]
    store, large = FileStore(apps), bytes(250_001)
    apps.try_put_bundles(naming(raw).serialize() for raw in (large, *raws))
    with pytest.raises(Refused, check=lambda exc: exc.rule == "KeysTooLarge"):
        upload(store, naming(large), large)
    for raw in raws[:4]:
        upload(store, naming(raw), raw)
    with pytest.raises(Refused, check=lambda exc: exc.rule == "StorageFull"):
        upload(store, naming(raws[4]), raws[4])
    assert {*store.keys} == {*map(sha, raws[:4])}
    with pytest.raises(TooLarge):
        wire.read_keep(wire.keep(Upload(bytes(16), sha(b""), sha(b""), MAX_FILE + 1, 0, b"")))


@pytest.mark.usefixtures("any_file_is_a_key")
def test_S36_a_twin_that_is_evicted_or_removed_takes_no_key_of_another_app_along(tmp_path):
    apps, (key, *flood) = (
        AppStore(tmp_path / "a", Sizes(1, 1, 1)),
        [bytes([n]) * 200_000 for n in range(3)],
    )
    store, twin = FileStore(apps), replace(naming(key), about=bytes(32))
    apps.put_bundle(twin, StorageClaim.WAITING)
    upload(store, twin, key)
    apps.put_bundle(naming(key), StorageClaim.CONFIRMED)
    for raw in flood:
        apps.put_bundle(naming(raw), StorageClaim.WAITING)
        upload(store, naming(raw), raw)
    assert {*apps.keys} == {sha(key), sha(flood[1])}
    assert {*AppStore(tmp_path / "a", removed=[twin.vk, naming(flood[1]).vk]).keys} == {sha(key)}


@pytest.mark.usefixtures("any_file_is_a_key")
def test_a_damaged_key_is_replaced_by_an_upload(tmp_path):
    store, key = FileStore(AppStore(tmp_path / "apps")), b"a key"
    store.apps.put_bundle(naming(key), StorageClaim.CONFIRMED)
    upload(store, naming(key), key)
    (store.keys.folder / sha(key).hex()).write_bytes(b"a kez")
    upload(store, naming(key), key)
    assert store.read_piece(sha(key), 0).data == key


@pytest.mark.usefixtures("any_file_is_a_key")
def test_a_stranger_s_pieces_spoil_no_upload_and_unfinished_ones_are_limited(monkeypatch):
    monkeypatch.setattr(file_store, "MAX_UPLOADS", 4)
    apps, raw = AppStore(), bytes(PIECE + 1)
    apps.try_put_bundles([(bundle := naming(raw)).serialize()])
    with closing(FileStore(apps)) as store:
        for n in range(4):
            upload(store, bundle, b"x" * len(raw), named=raw, id_=bytes([n + 1]) * 16, offsets=[0])
            if n == 0:
                upload(store, bundle, raw, offsets=[0])
        with pytest.raises(Refused, check=lambda exc: exc.rule == "UploadLost"):
            upload(store, bundle, raw, id_=bytes([1]) * 16, offsets=[PIECE])
        upload(store, bundle, raw, offsets=[PIECE])
        assert store.keys.read(sha(raw)) == raw


@pytest.mark.usefixtures("any_file_is_a_key")
def test_a_wallet_without_a_token_sends_and_fetches_over_tls(world, tmp_path):
    raw = hashlib.shake_128(b"key").digest(PIECE + 9)

    async def main():
        async with public_host(world, tmp_path) as host, HttpTransport([host.seen_by()]) as hosts:
            with pytest.raises(GrailError):
                await files.upload_proving_key(naming(raw).vk, raw, hosts, 0, id)
            assert not await files.has_file(sha(raw), hosts, 0)
            host.process.host.service.apps.try_put_bundles([naming(raw).serialize()])
            await files.upload_proving_key(naming(raw).vk, raw, hosts, 0, id)
            assert await files.has_file(sha(raw), hosts, 0)
            assert await files.download_file(sha(raw), hosts, cache=HashedFiles()) == raw

    asyncio.run(main())
