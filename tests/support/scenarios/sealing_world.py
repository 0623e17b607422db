"""An operator's host that stores what its enclaves seal, beside a key service of the test's own."""

from __future__ import annotations

import asyncio
import threading
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager, contextmanager
from dataclasses import dataclass, replace
from functools import cache
from pathlib import Path
from unittest.mock import patch

from adversaries.forged_documents import PCRS

from grail.crypto.schnorr import KeyPair
from grail.protocol.requests.configuration import Configuration
from grail_devnet.aws import kms_service
from grail_devnet.aws.kms_keys import KmsKey
from grail_enclave.kms.key_service import new_recipient
from grail_enclave.sealed import sealed_start
from grail_enclave.sealed.sealed_start import Start, started
from grail_enclave.system import entropy
from grail_enclave.system.host_calls import HostClient
from grail_host.runtime.settings import KeySettings
from grail_host.storage.enclave_calls import EnclaveCallServer
from scenarios.enclave_world import World
from scenarios.link_world import AUTHORITY
from scenarios.peers_world import IMAGE, attesting, module

RECIPIENT = cache(new_recipient)
"""One key for what the service tells all enclaves of a run: to draw it takes most of a start."""


@contextmanager
def key_service(folder: Path) -> Iterator[kms_service.KmsServer]:
    """A devnet's key service, under the root that the tests' documents have."""
    kms_service.create_settings(folder, AUTHORITY, 0)  # the system chooses the port
    (folder / "root.pem").write_bytes(AUTHORITY.root_pem)
    server = kms_service.KmsServer(folder)
    server.start()
    yield server
    server.shutdown()
    server.server_close()


@dataclass
class Operator:
    """One operator: its account, its host's folder, and its enclaves, one after another."""

    folder: Path
    settings: KeySettings
    configuration: Configuration
    earlier: tuple[KeySettings, ...] = ()

    @classmethod
    def of(cls, folder: Path, served: kms_service.KmsServer, key: KmsKey | None = None) -> Operator:
        """An operator with this key in the key service; a good one if it is None."""
        key = key or KmsKey.generate("operator-01", [IMAGE[0].hex()])
        key.save(served.folder)
        credentials = folder / f"{key.id}.credentials"
        credentials.write_bytes(key.export_credentials())
        credentials.chmod(0o600)
        settings = KeySettings(
            key.arn,
            str(credentials),
            f"{kms_service.LOOPBACK}:{served.server_port}",
            str(served.folder / "root.pem"),
        )
        configuration = replace(World.begun().configuration, attesting=attesting())
        return cls(folder, settings, configuration)

    def moved(self, served: kms_service.KmsServer, name: str, *images: bytes) -> Operator:
        """The same with another key, for builds with these PCR0s."""
        key = KmsKey.generate(name, [image.hex() for image in images])
        return replace(Operator.of(self.folder, served, key), earlier=(self.settings,))

    @property
    def store(self) -> Path:
        return self.folder / "records.sqlite"

    @contextmanager
    def host(self, place: str = "") -> Iterator[EnclaveCallServer]:
        """The host, in a thread of its own: an enclave waits for it while it starts."""
        text = self.folder / "configuration.json"
        text.write_text(self.configuration.to_json())
        store, keys = place or str(self.store), lambda: (self.settings, *self.earlier)
        calls = EnclaveCallServer(self.folder / "h", store, keys, None, text)
        ready, loop = threading.Event(), asyncio.new_event_loop()

        async def listen() -> None:
            async with calls.serve():
                ready.set()
                await asyncio.Event().wait()

        task = loop.create_task(listen())

        def run() -> None:
            with loop_errors_ignored(task):
                loop.run_until_complete(task)

        thread = threading.Thread(target=run)
        thread.start()
        ready.wait(5)
        try:
            yield calls
        finally:
            loop.call_soon_threadsafe(task.cancel)
            thread.join()
            loop.close()

    @asynccontextmanager
    async def enclave(
        self, configuration: Configuration | None = None, pcrs: dict[int, bytes] = PCRS
    ) -> AsyncIterator[Start]:
        """A process of its enclave, from its start to its end; `pcrs` are its build's."""
        settings = configuration or self.configuration
        own, line = module(settings, pcrs), HostClient(self.folder / "h")
        try:
            with patch.object(sealed_start, "new_recipient", RECIPIENT):
                start = await started(line, settings, own, lambda: entropy.seed(own.random))
            yield start
        finally:
            await line.aclose()


@contextmanager
def loop_errors_ignored(task: asyncio.Task[None]) -> Iterator[None]:
    try:
        yield
    except asyncio.CancelledError:
        assert task.cancelled()


def seated(start: Start) -> None:
    """As if its enclave had a share of a group key."""
    start.records.put(b"share/1", b"a share")
    assert isinstance(start.key, KeyPair)
