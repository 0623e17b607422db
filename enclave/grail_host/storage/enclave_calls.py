"""Answers the calls of an enclave to its host.

The host is the untrusted process beside the enclave. It stores the enclave's encrypted records, and
connects the enclave to the key service (AWS KMS). On AWS Nitro, the host also gives the enclave its
configuration, and logs why the enclave ends. `grail_enclave.system.host_calls` defines the calls.
Calls to the store run in one separate thread, so that a slow disk does not block the host.
"""

from __future__ import annotations

import asyncio
import contextlib
import json
import logging
import socket
from collections.abc import AsyncIterator, Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime
from pathlib import Path
from typing import Any, Final

from grail.codec import decode, encode
from grail.errors import GrailError, InvalidInput, StoreTaken
from grail.protocol.requests.frames import announced
from grail.storage.private_files import ensure_private_folder, read_private
from grail.wire import U64, answered, read
from grail_enclave.system.host_calls import (
    ACCESS,
    COMMIT,
    CONFIGURATION,
    ENDED,
    MAX_CALL,
    OPEN,
    READ,
    STAGE,
    STAY,
    TUNNEL,
    TURN,
    WRITE,
    Changes,
    KeyAccess,
    Name,
    Text,
)
from grail_enclave.system.sockets import Address, bound
from grail_enclave.system.streams import is_other_side, send
from grail_host.runtime.settings import KeySettings
from grail_host.storage.record_store import RecordStore, open_store
from grail_host.storage.zone_lease import SingleMachineLease, ZoneLease

PAGE_BYTES: Final = 8_000_000
"""Approximate maximum number of bytes in one answer with records."""
CONNECT_SECONDS: Final = 10.0

log = logging.getLogger("grail_host")


class EnclaveCallServer:
    """A server for the calls of the enclave.

    - `path`: the address at which the server listens
    - `store_location`: the store, which is a file or the address of a database
    - `read_keys`: returns the operator's keys at the key service. The first key protects new
      records. Older records may need the other keys.
    - `lease`: decides which machine works, if the operator has machines in several data centres
    - `configuration`: the path of the enclave's configuration, for an enclave that cannot read
      files
    """

    def __init__(
        self,
        path: Address,
        store_location: str,
        read_keys: Callable[[], Sequence[KeySettings]],
        lease: ZoneLease | None = None,
        configuration: Path | None = None,
    ) -> None:
        self._configuration = configuration
        self._lease: ZoneLease | SingleMachineLease = lease or SingleMachineLease()
        self._path = path
        self._store_location = store_location
        self._read_keys = read_keys
        self._store: RecordStore | None = None
        self._clients: dict[asyncio.Task[None], asyncio.StreamWriter] = {}
        self._thread = ThreadPoolExecutor(1, thread_name_prefix="grail-store")
        self._handlers: dict[str, Callable[..., Any]] = {
            CONFIGURATION: self._read_configuration,
            OPEN: lambda: self._get_or_open_store().open(),
            READ: self._read_records,
            WRITE: self._write_records,
            STAGE: self._stage_changes,
            COMMIT: self._commit_staged_changes,
            ACCESS: self._load_kms_credentials,
            ENDED: _log_enclave_exit,
        }

    @contextlib.asynccontextmanager
    async def serve(self) -> AsyncIterator[None]:
        """Answer calls inside the `with` block. Raises `InvalidInput`."""
        server = await asyncio.start_server(
            self._serve_connection, sock=_create_listener(self._path)
        )
        try:
            yield
        finally:
            server.close()
            for writer in self._clients.values():
                writer.close()  # this also ends the task that serves the connection
            await asyncio.gather(*self._clients, return_exceptions=True)
            if isinstance(self._path, Path):
                self._path.unlink(missing_ok=True)
            self._thread.shutdown(cancel_futures=True)
            if self._store is not None:
                self._store.close()

    async def _serve_connection(
        self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
    ) -> None:
        task = asyncio.current_task()
        assert task is not None
        self._clients[task] = writer
        try:
            while is_other_side(writer, self._path):
                size = announced(await reader.readexactly(4), MAX_CALL)
                kind, body = read(
                    tuple[Text, Any], decode(await reader.readexactly(size), max_bytes=size), "call"
                )
                if kind == TUNNEL:
                    await self._tunnel_to_kms(read(Text, body, "ARN"), reader, writer)
                    return
                if kind in (TURN, STAY):
                    await self._serve_lease_call(kind, reader, writer)
                    return
                loop = asyncio.get_running_loop()
                response = await loop.run_in_executor(self._thread, self._dispatch_call, kind, body)
                await _send_response(writer, response)
        except (OSError, EOFError, GrailError):
            pass  # the caller closed the connection, or is not an enclave
        finally:
            writer.close()
            with contextlib.suppress(OSError):
                await writer.wait_closed()
            del self._clients[task]

    def _dispatch_call(self, kind: str, body: Any) -> list[Any]:
        handler = self._handlers.get(kind)
        if handler is None:
            return ["failed", f"unknown call {kind[:40]!r}"]
        try:
            return ["ok", answered(handler, body, kind)]
        except StoreTaken as exc:
            log.warning("%s", exc)
            return ["taken", str(exc)]
        except Exception as exc:  # noqa: BLE001 -- the enclave retries, and the log has the cause
            log.warning("store: %s: %s", type(exc).__name__, exc)
            return ["failed", f"{type(exc).__name__}: {exc}"[:1_000]]

    # The following methods run in the store's thread.

    def _read_configuration(self) -> str:
        if self._configuration is None:
            raise InvalidInput("this host has no configuration for its enclave")
        return self._configuration.read_text()

    def _get_or_open_store(self) -> RecordStore:
        self._store = self._store or open_store(self._store_location)
        return self._store

    def _read_records(self, after: Name) -> list[tuple[bytes, bytes]]:
        return self._get_or_open_store().read_page(after, PAGE_BYTES)

    def _write_records(self, opening: U64, changes: Changes) -> None:
        self._get_or_open_store().write(opening, dict(changes))

    def _stage_changes(self, opening: U64, first: bool, changes: Changes) -> None:
        self._get_or_open_store().stage(opening, dict(changes), first=first)

    def _commit_staged_changes(self, opening: U64, count: U64) -> None:
        self._get_or_open_store().commit(opening, count)

    def _load_kms_credentials(self, arn: Text | None) -> KeyAccess:
        """The current credentials of the AWS account. They may change every hour."""
        key = self._find_kms_key(arn)
        path = Path(key.credentials)
        try:
            credentials = json.loads(read_private(path, secret=True) or b"")
            access_key_id, secret = (
                str(credentials["AccessKeyId"]),
                str(credentials["SecretAccessKey"]),
            )
            token = str(credentials.get("SessionToken") or "")
        except (ValueError, KeyError, TypeError, AttributeError) as exc:
            if isinstance(exc, InvalidInput):
                raise
            raise InvalidInput(
                f"credentials {path}: {type(exc).__name__}",
                hint="write the file with `aws configure export-credentials --format process`",
            ) from exc
        date = datetime.now(UTC).strftime("%Y%m%dT%H%M%SZ")
        root = Path(key.root).read_text() if key.root else ""
        return KeyAccess(key.arn, access_key_id, secret, token, date, root)

    def _find_kms_key(self, arn: str | None) -> KeySettings:
        for key in self._read_keys():
            if arn in (None, key.arn):
                return key
        raise InvalidInput(f"the records are encrypted with {arn}: add that key to `earlier_keys`")

    async def _serve_lease_call(
        self, kind: str, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
    ) -> None:
        """Tell the enclave when it may work, and when another zone's enclave has taken over.

        The enclave counts as alive while this connection is open.
        """
        lease = self._lease
        disconnect_task = asyncio.create_task(reader.read(1))
        acquire_task = asyncio.create_task(lease.acquire() if kind == TURN else lease.try_renew())
        loss_task = asyncio.create_task(lease.lost.wait())
        try:
            await asyncio.wait((acquire_task, disconnect_task), return_when=asyncio.FIRST_COMPLETED)
            if disconnect_task.done():
                return
            if await acquire_task:
                with lease.mark_enclave_active():
                    if kind == TURN:
                        await _send_response(writer, ["ok", None])
                    await asyncio.wait(
                        (loss_task, disconnect_task), return_when=asyncio.FIRST_COMPLETED
                    )
            if not disconnect_task.done():
                await _send_response(
                    writer, ["taken", "another zone's enclave works in place of this one"]
                )
        finally:
            for task in (disconnect_task, acquire_task, loss_task):
                task.cancel()

    async def _tunnel_to_kms(
        self, arn: str, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
    ) -> None:
        """Carry bytes between the enclave and a key service until one of them disconnects."""
        try:
            address, _, port = self._find_kms_key(arn).server.rpartition(":")
            async with asyncio.timeout(CONNECT_SECONDS):
                kms_streams = await asyncio.open_connection(address, int(port))
        except (OSError, TimeoutError, InvalidInput) as exc:
            await _send_response(writer, ["failed", f"the service of key {arn[:100]}: {exc}"])
            return
        await _send_response(writer, ["ok", None])
        try:
            directions = (
                _pipe_stream(reader, kms_streams[1]),
                _pipe_stream(kms_streams[0], writer),
            )
            tasks = [asyncio.create_task(direction) for direction in directions]
            await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)
        finally:
            kms_streams[1].close()
            with contextlib.suppress(OSError):
                await kms_streams[1].wait_closed()


async def _pipe_stream(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    while chunk := await reader.read(1 << 16):
        await send(writer, chunk)


async def _send_response(writer: asyncio.StreamWriter, response: list[Any]) -> None:
    raw = encode(response)
    await send(writer, len(raw).to_bytes(4, "little") + raw)


def _log_enclave_exit(why: Text) -> None:
    log.error("the enclave ends: %s", why)


def _create_listener(path: Address) -> socket.socket:
    if not isinstance(path, Path):
        return bound(path)
    ensure_private_folder(path.parent)
    temp_path = path.with_name(f"{path.name}~")
    temp_path.unlink(missing_ok=True)
    listener = bound(temp_path)
    try:
        listener.listen()
        temp_path.rename(path)  # callers only ever find a socket that accepts connections
    except OSError as exc:
        listener.close()
        raise InvalidInput(f"socket {path.name}: {exc.strerror}") from exc
    return listener
