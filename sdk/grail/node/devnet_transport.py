"""Reaches a devnet's node at the URL in the devnet's file, which a restart may change."""

from __future__ import annotations

from contextlib import suppress

from grail.errors import GrailError, NodeUnfit, Unavailable
from grail.node.http_line import HttpNodeTransport
from grail.node.node import MAX_REPLY, TIMEOUT_SECONDS
from grail.storage import network_file
from grail.storage.devnet_problems import find_outage
from grail.storage.network_file import NetworkFile


class DevnetNodeTransport:
    """A `NodeTransport` that follows its devnet, and says in errors why the node is unreachable.

    It checks the file before each request, and not only after a failure: another program may listen
    at the old port, and only the hosts' ports may have changed.
    """

    def __init__(self, file: NetworkFile) -> None:
        self._file = file
        self._file_version = self._read_file_version()
        self._changed_file: NetworkFile | None = None
        self._http = self._open_http()

    @property
    def url(self) -> str:
        """The node's present address."""
        return self._http.url

    async def aclose(self) -> None:
        """Close the connections."""
        await self._http.aclose()

    async def ask(self, method: str, request: object, patience: float | None = None) -> object:
        """Return the node's answer to a request. Raises as `HttpNodeTransport.ask`."""
        await self._follow_file()
        try:
            return await self._http.ask(method, request, patience)
        except Unavailable as exc:
            if not isinstance(exc, NodeUnfit) and (outage := find_outage(self._file)):
                exc.hint = str(outage)
            raise

    def pop_changed_file(self) -> NetworkFile | None:
        """Return the devnet's file, if a request has found it changed since the last call."""
        file = self._changed_file
        self._changed_file = None
        return file

    def _open_http(self) -> HttpNodeTransport:
        file = self._file
        return HttpNodeTransport(
            file.node_url, file.node_cookie, timeout=TIMEOUT_SECONDS, max_reply=MAX_REPLY
        )

    def _read_file_version(self) -> tuple[int, int] | None:
        with suppress(OSError):
            status = (self._file.folder / network_file.FILE).stat()
            return status.st_ino, status.st_mtime_ns
        return None

    async def _follow_file(self) -> None:
        version = self._read_file_version()
        if version == self._file_version:
            return
        try:
            file = network_file.load(self._file.folder)
        except GrailError:  # the devnet is deleted, or a saved state is replacing it
            return
        self._file_version = version
        if file.token != self._file.token:
            return  # another devnet has taken the name
        has_moved = file.node_url != self._file.node_url
        self._file = file
        self._changed_file = file
        if has_moved:
            old_http = self._http
            self._http = self._open_http()
            await old_http.aclose()
