"""Downloads a package from Debian's snapshot service, which keeps the versions that mirrors drop.

The service is slow and limits its clients, so it is asked only for files that apt cannot fetch.
It is not trusted: the caller checks each file against the lock file.
"""

from __future__ import annotations

import ssl
import time
from collections.abc import Callable
from dataclasses import dataclass
from typing import Annotated, Final
from urllib.parse import quote

import httpx
import msgspec

from grail.errors import Unavailable

MAX_ANSWER: Final = 500_000_000
"""Maximum size of an answer in bytes. The largest package, the kernel's source, has 150 MB."""

MAX_PAUSE: Final = 300
"""Maximum number of seconds that the service's `Retry-After` header can make a download wait."""


class _File(msgspec.Struct):
    architecture: str
    hash: Annotated[str, msgspec.Meta(pattern=r"\A[0-9a-f]+\Z")]


class _FileList(msgspec.Struct):
    result: list[_File]


@dataclass(frozen=True, slots=True)
class SnapshotService:
    """The service's address, the timeout of each read, and the pause before each retry.

    Times are in seconds. Requests use the proxy in `https_proxy`, and this machine's certificates.
    """

    url: str = "https://snapshot.debian.org"
    timeout: float = 60
    pauses: tuple[float, ...] = (2, 6, 20, 60, 120)

    def download(
        self, name: str, version: str, architecture: str, progress: Callable[[str], None]
    ) -> bytes:
        """Return the file of a binary package. Raises `Unavailable`."""

        def show_status(status: str) -> None:
            progress(f"fetching {name} from Debian's snapshot service: {status}")

        show_status("looking for the file")
        with self._open_client() as client:
            path = f"/mr/binary/{quote(name, safe='')}/{quote(version, safe='')}/binfiles"
            listing = self._get_with_retries(client, path, show_status)
            file_hash = _find_file_hash(listing, architecture)
            return self._get_with_retries(client, f"/file/{file_hash}", show_status)

    def _open_client(self) -> httpx.Client:
        try:
            return httpx.Client(
                base_url=self.url,
                timeout=self.timeout,
                follow_redirects=True,
                verify=ssl.create_default_context(),  # a company's proxy is not in certifi's list
            )
        except (ImportError, ValueError, httpx.InvalidURL) as exc:
            # The cause would show the proxy's address, which can contain a password.
            raise Unavailable(
                f"this machine's proxy is not an HTTP proxy ({type(exc).__name__}): "
                "check https_proxy and all_proxy"
            ) from None

    def _get_with_retries(
        self, client: httpx.Client, path: str, show_status: Callable[[str], None]
    ) -> bytes:
        pauses = list(self.pauses)
        while True:
            try:
                return _get(client, path, show_status)
            except httpx.HTTPError as exc:
                reason = _describe_failure(exc)
                if not _is_temporary(exc):
                    raise Unavailable(reason) from exc
                if not pauses:
                    raise Unavailable(f"{reason}, in {len(self.pauses) + 1} attempts") from exc
                pause = max(pauses.pop(0), _get_requested_pause(exc))
            show_status(f"{reason}; trying again in {pause:g} s")
            time.sleep(pause)


DEBIAN_SNAPSHOTS: Final = SnapshotService()


def _find_file_hash(listing: bytes, architecture: str) -> str:
    """Return the hash by which the service names the file for this architecture."""
    try:
        files = msgspec.json.decode(listing, type=_FileList).result
    except (msgspec.DecodeError, UnicodeDecodeError) as exc:
        raise Unavailable(f"got {listing[:40]!r}, expected a list of files") from exc
    for file in files:
        if file.architecture == architecture:
            return file.hash
    raise Unavailable(f"it has no file for the architecture {architecture}")


def _get(client: httpx.Client, path: str, show_status: Callable[[str], None]) -> bytes:
    body = bytearray()
    with client.stream("GET", path) as response:
        response.raise_for_status()
        length = response.headers.get("Content-Length", "")
        total = f" of {int(length) / 1e6:.1f}" if length.isdecimal() else ""
        for chunk in response.iter_bytes(100_000):
            body += chunk
            if len(body) > MAX_ANSWER:
                raise Unavailable(f"got more than {MAX_ANSWER:,} bytes")
            show_status(f"{len(body) / 1e6:.1f}{total} MB")
    return bytes(body)


def _is_temporary(error: httpx.HTTPError) -> bool:
    if isinstance(error, httpx.HTTPStatusError):
        return error.response.is_server_error or error.response.status_code in (408, 429)
    return isinstance(error, httpx.TransportError)


def _get_requested_pause(error: httpx.HTTPError) -> int:
    """The seconds that the answer's `Retry-After` asks for, or 0."""
    if not isinstance(error, httpx.HTTPStatusError):
        return 0
    seconds = error.response.headers.get("Retry-After", "")
    return min(int(seconds), MAX_PAUSE) if seconds.isdecimal() else 0


def _describe_failure(error: httpx.HTTPError) -> str:
    if isinstance(error, httpx.HTTPStatusError):
        return f"HTTP {error.response.status_code} {error.response.reason_phrase}"
    return str(error) or type(error).__name__  # a timeout may have no text
