"""One requester cannot fill the keystore, and so cannot stop other users' backups."""

from __future__ import annotations

import asyncio
import secrets
from dataclasses import replace

import httpx
import pytest
from fakes.passkeys import Signer
from scenarios.enclave_world import World
from scenarios.host_world import HOSTS_TOKEN
from scenarios.quorum import group_key

from grail.errors import Refused
from grail.protocol.keystore.entry import (
    MAX_CIPHERTEXT,
    MAX_VALUE,
    Contents,
    Entry,
    Readers,
    written_entry,
)
from grail.protocol.requests import frames
from grail.protocol.requests.frames import Frame, Reply
from grail_devnet.local.operators import EnclaveHere
from grail_host.serving.keystore_quota import QUOTA_DAYS, KeystoreQuota

READERS = Readers(Signer.of().passkey)


def entry(world: World, size: int, secret: bytes | None = None, version: int = 0) -> Entry:
    contents = Contents(secret or secrets.token_bytes(32), "name", bytes(size), hardened=False)
    return written_entry(world.network.id, group_key(4, 3), contents, READERS, version)


async def put(client: httpx.AsyncClient, stored: Entry, kind: str = frames.KEYSTORE_PUT) -> str:
    answer = await client.post(f"/v1/{kind}", content=Frame(kind, stored.serialize()).raw)
    if answer.status_code != 200:
        return str(answer.status_code)
    refusal = Reply.parse(answer.content).refusal
    return "ok" if refusal is None else refusal.rule


def test_S33_a_requester_who_stores_all_he_can_stops_no_other_users_backup(
    host, world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("grail_enclave.group.keystore.MAX_BYTES", 2_100_000)

    async def main() -> None:
        async with host() as running, running.client() as mallory:
            for size in (MAX_VALUE, 1_000, 0):
                while (said := await put(mallory, entry(world, size))) == "ok":
                    pass
                assert said == "429"
            assert await put(mallory, entry(world, 0), frames.KEYSTORE_COPY) == "404"
            async with running.client(Authorization=f"Bearer {HOSTS_TOKEN}") as bob:
                backup = entry(world, 100)
                assert await put(bob, backup) == "ok"
                # Enclaves of earlier versions would store this, so the host itself refuses it.
                large = replace(backup.sealed, ciphertext=bytes(MAX_CIPHERTEXT + 1))
                assert await put(bob, replace(backup, sealed=large)) == "413"

    asyncio.run(main())


def test_only_growth_counts_and_the_quota_refills_in_a_month(world: World) -> None:
    now, line, secret = [0.0], EnclaveHere(world.enclave()), bytes([1]) * 32
    quota = KeystoreQuota(3_000, lambda: now[0])

    async def store(stored: Entry) -> None:
        frame = Frame(frames.KEYSTORE_PUT, stored.serialize())
        await quota.consume("alice", frame, line)
        (await line.ask(frame)).unwrap()

    for version in range(5):
        asyncio.run(store(entry(world, 2_000, secret, version)))
    now[0] = 86_400
    for refused in (entry(world, 2_000), entry(world, 4_000, secret, 5)):
        with pytest.raises(Refused) as caught:
            asyncio.run(store(refused))
        assert caught.value.rule == "QuotaExceeded"
    now[0] = QUOTA_DAYS * 86_400
    asyncio.run(store(entry(world, 2_000)))
