"""A host serves its operator's files, and keeps only the proving keys that known apps name."""

from __future__ import annotations

import asyncio
import hashlib
from contextlib import closing
from dataclasses import replace
from unittest.mock import patch

import pytest
from public_world import public_host

from grail.apps.shipped import shipped
from grail.errors import GrailError, InvalidInput, Refused, TooLarge
from grail.protocol.charms.bundle import Setup
from grail.protocol.requests import files as wire
from grail.protocol.requests.files import MAX_FILE, PIECE, Upload
from grail.quorum import files
from grail.quorum.transport import HttpTransport
from grail.storage.hashed_files import HashedFiles
from grail.zk.snarkjs import Zkey
from grail_host.storage import app_store, file_store
from grail_host.storage.app_store import AppStore
from grail_host.storage.file_store import FileStore


def sha(raw):
    return hashlib.sha256(raw).digest()


@pytest.fixture(scope="module")
def zkey(vectors):
    return (vectors / "circom" / "multiplier" / "circuit.zkey").read_bytes()


def naming(raw, vk=b"vk"):
    """The bundle of an app with one action, which names this file."""
    bundle = shipped().token.bundle
    actions = {number: replace(action, vk=vk) for number, action in bundle.actions.items()}
    return replace(bundle, actions=actions, setup=Setup(bytes(32), (sha(raw),), False))


def upload(store, bundle, raw, *, named=None, id_=bytes(16), offsets=None):
    for at in offsets or range(0, len(raw), PIECE):
        piece = Upload(id_, bundle.vk, sha(named or raw), len(raw), at, raw[at : at + PIECE])
        asyncio.run(store.receive(wire.read_keep(wire.keep(piece))))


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
    apps.take(each.serialize() for each in (good, other, film))
    with pytest.raises(Refused, check=lambda exc: exc.rule == "FileUnnamed"):
        upload(store, good, junk)
    for bundle, raw, named in ((good, zkey[::-1], zkey), (other, zkey, zkey), (film, junk, junk)):
        with pytest.raises(InvalidInput):
            upload(store, bundle, raw, named=named)
    assert not store.keys.sizes()
    upload(store, good, zkey)
    assert FileStore(AppStore(tmp_path / "apps")).piece(sha(zkey), 0) == (len(zkey), zkey)


@pytest.mark.usefixtures("any_file_is_a_key")
def test_keys_stay_within_their_room_and_the_operator_s_files_stay(monkeypatch):
    apps, raws = AppStore(), [bytes([n]) * 250_000 for n in range(6)]
    store, large = FileStore(apps, megabytes=1), bytes(250_001)
    charter = store.own.put(b"charter")
    apps.take(naming(raw).serialize() for raw in (large, *raws))
    with pytest.raises(Refused, check=lambda exc: exc.rule == "KeysTooLarge"):
        upload(store, naming(large), large)
    for raw in raws[:5]:
        upload(store, naming(raw), raw)
        assert store.piece(sha(raws[0]), 0), "the first key is in use"
    assert set(store.keys.sizes()) == {sha(raws[n]) for n in (0, 2, 3, 4)}
    monkeypatch.setattr(app_store, "MAX_APPS", 1)
    apps.take([])
    upload(store, naming(raws[5]), raws[5])
    assert set(store.keys.sizes()) == {sha(raws[n]) for n in (0, 3, 4, 5)}
    assert store.piece(charter, 0).data == b"charter"
    with pytest.raises(TooLarge):
        wire.read_keep(wire.keep(Upload(bytes(16), charter, charter, MAX_FILE + 1, 0, b"")))


@pytest.mark.usefixtures("any_file_is_a_key")
def test_a_flood_of_bundles_and_small_keys_deletes_no_other_key(monkeypatch):
    monkeypatch.setattr(app_store, "MAX_APPS", 1)
    monkeypatch.setattr(file_store, "MAX_KEYS", 3)
    apps, key = AppStore(), bytes(1_000)
    store = FileStore(apps)
    for raw in (key, *(bytes([n]) for n in range(5))):
        apps.take([naming(raw).serialize()])
        upload(store, naming(raw), raw)
    assert store.keys.get(sha(key)) == key
    assert len(store.keys.sizes()) == 3


@pytest.mark.usefixtures("any_file_is_a_key")
def test_a_stranger_s_pieces_spoil_no_upload_and_unfinished_ones_are_limited(monkeypatch):
    monkeypatch.setattr(file_store, "MAX_UPLOADS", 4)
    apps, raw = AppStore(), bytes(PIECE + 1)
    apps.take([(bundle := naming(raw)).serialize()])
    with closing(FileStore(apps)) as store:
        for n in range(4):
            upload(store, bundle, b"x" * len(raw), named=raw, id_=bytes([n + 1]) * 16, offsets=[0])
            if n == 0:
                upload(store, bundle, raw, offsets=[0])
        with pytest.raises(Refused, check=lambda exc: exc.rule == "UploadLost"):
            upload(store, bundle, raw, id_=bytes([1]) * 16, offsets=[PIECE])
        upload(store, bundle, raw, offsets=[PIECE])
        assert store.keys.get(sha(raw)) == raw


@pytest.mark.usefixtures("any_file_is_a_key")
def test_a_wallet_without_a_token_sends_and_fetches_over_tls(world, tmp_path):
    raw = hashlib.shake_128(b"key").digest(PIECE + 9)

    async def main():
        async with public_host(world, tmp_path) as host, HttpTransport([host.seen_by()]) as hosts:
            with pytest.raises(GrailError):
                await files.send(naming(raw).vk, raw, hosts, 0, id)
            assert not await files.has(sha(raw), hosts, 0)
            host.process.host.service.apps.take([naming(raw).serialize()])
            await files.send(naming(raw).vk, raw, hosts, 0, id)
            assert await files.has(sha(raw), hosts, 0)
            assert await files.fetch(sha(raw), hosts, cache=HashedFiles()) == raw

    asyncio.run(main())
