"""Downloads files from the operators' hosts by their SHA-256, and uploads apps' proving keys.

One honest host is enough: the hash of each file is checked, and a host that is dead, slow or wrong
is passed over.
"""

from __future__ import annotations

import contextlib
import hashlib
import secrets
from collections.abc import Callable
from dataclasses import dataclass, field
from random import SystemRandom
from time import monotonic

import anyio

from grail.display.progress import TransferCallback, show_transfer_progress
from grail.errors import GrailError, Incorrect, TooLarge, Unavailable
from grail.protocol.requests import files
from grail.protocol.requests.files import MAX_FILE, PIECE, UPLOAD_ID, Upload
from grail.quorum.transport import HostTransport
from grail.storage.hashed_files import HashedFiles, open_download_cache

PIECE_TIMEOUTS = (3.0, 30.0)
"""Timeout for a host's piece, at first and after it has timed out once. The second serves a user
whose own connection is slow."""

GUESSED_PIECES = 3
"""A host that has sent nothing yet is expected to take this many timeouts for the whole file."""


@dataclass
class _Download:
    """What one host has sent of a file. Pieces of different hosts are never mixed."""

    host: int
    size: int | None = None
    data: bytearray = field(default_factory=bytearray)
    seconds: float = 0.0
    timeouts: int = 0

    @property
    def seconds_left(self) -> float:
        """The time that the rest of the file is expected to take, at this host's speed so far."""
        if self.size is None:
            return GUESSED_PIECES * PIECE_TIMEOUTS[self.timeouts]
        return self.seconds * (self.size - len(self.data)) / len(self.data)


async def download_file(
    digest: bytes,
    hosts: HostTransport,
    *,
    most: int = MAX_FILE,
    what: str = "a file",
    shown: bool = False,
    cache: HashedFiles | None = None,
) -> bytes:
    """Return the file with this SHA-256, from the cache or from any host that has it.

    A host is passed over if it announces more than `most` bytes. `what` names the file in errors
    and in the progress bar, which `shown` turns on. The file is stored in `cache`, by default the
    user's, unless that cannot be written. Raises `Unavailable` with each host's fault.
    """
    cache = cache or open_download_cache()
    if (raw := await anyio.to_thread.run_sync(cache.get, digest)) is not None:
        return raw
    downloads = [_Download(host) for host in range(len(hosts.hosts))]
    SystemRandom().shuffle(downloads)  # spreads the load
    errors: dict[int, str] = {}
    with show_transfer_progress(what, visible=shown) as progress:
        while downloads:
            # Chosen anew for each piece, since a host may send every piece just in time.
            download = min(downloads, key=lambda candidate: candidate.seconds_left)
            try:
                raw = await _download_next_piece(
                    download, digest, hosts, max_bytes=most, progress=progress
                )
            except TimeoutError:
                errors[download.host] = (
                    f"no data received within {PIECE_TIMEOUTS[download.timeouts]:g} s"
                )
                download.timeouts += 1
                if download.timeouts == len(PIECE_TIMEOUTS):
                    downloads.remove(download)
            except GrailError as exc:
                errors[download.host] = str(exc)
                downloads.remove(download)
            else:
                if raw is not None:
                    with contextlib.suppress(GrailError):
                        await anyio.to_thread.run_sync(cache.put, raw)
                    return raw
    error = Unavailable(
        f"no operator's host delivers {what} (SHA-256 {digest.hex()}): "
        f"{format_host_errors(hosts, errors)}",
        hint="try again later",
    )
    error.faults = format_host_errors(hosts, errors)
    raise error


async def _download_next_piece(
    download: _Download,
    digest: bytes,
    hosts: HostTransport,
    *,
    max_bytes: int,
    progress: TransferCallback,
) -> bytes | None:
    """Get one more piece from a host. Returns the checked file once it is complete."""
    data = download.data
    started = monotonic()
    try:
        with anyio.fail_after(PIECE_TIMEOUTS[download.timeouts]):
            body = await hosts.post(download.host, files.ASK, files.ask(digest, len(data)))
    finally:
        download.seconds += monotonic() - started
    piece = files.read_answer(body, len(data))
    if piece is None:
        raise Unavailable("it does not have the file")
    if piece.size > max_bytes:
        raise TooLarge(f"it announces {piece.size:,} bytes, expected at most {max_bytes:,}")
    if download.size not in (None, piece.size):
        raise Incorrect(f"it announces {download.size:,} bytes, and then {piece.size:,}")
    download.size = piece.size
    data += piece.data
    progress(len(data), piece.size)
    if len(data) < piece.size:
        return None
    if hashlib.sha256(data).digest() != digest:
        raise Incorrect("the file's hash does not match")
    return bytes(data)


def format_host_errors(hosts: HostTransport, errors: dict[int, str]) -> str:
    """Return the hosts' errors as one line. Hosts with the same error are named together."""
    urls: dict[str, list[str]] = {}
    for host, error in sorted(errors.items()):
        url = hosts.hosts[host].url
        urls.setdefault(error.removeprefix(f"host {url}: "), []).append(url)
    return (
        "; ".join(f"{', '.join(host_urls)}: {error}" for error, host_urls in urls.items())
        or "no host"
    )


async def has_file(digest: bytes, hosts: HostTransport, host: int) -> bool:
    """Whether a host says that it has a file. Raises `GrailError` and `TimeoutError`."""
    with anyio.fail_after(PIECE_TIMEOUTS[-1]):
        body = await hosts.post(host, files.ASK, files.ask(digest, MAX_FILE))
    return files.read_answer(body, MAX_FILE) is not None


async def upload_proving_key(
    vk: bytes, raw: bytes, hosts: HostTransport, host: int, on_piece_sent: Callable[[int], None]
) -> None:
    """Upload a proving key of the app with this vk to a host that has the app's bundle.

    `on_piece_sent` gets the length of each piece. Raises `GrailError` and `TimeoutError`.
    """
    id_ = secrets.token_bytes(UPLOAD_ID)
    digest = hashlib.sha256(raw).digest()
    for offset in range(0, len(raw), PIECE):
        upload = Upload(id_, vk, digest, len(raw), offset, raw[offset : offset + PIECE])
        with anyio.fail_after(PIECE_TIMEOUTS[-1]):
            await hosts.post(host, files.KEEP, files.keep(upload))
        on_piece_sent(len(upload.data))
