"""Connects the web UI's server to a devnet, and reconnects after the devnet restarts."""

from __future__ import annotations

import threading

from grail.connection.connection import Connection, connect
from grail.storage import network_file


class Reconnector:
    """The connection to the devnet with this name, or to the only devnet that runs."""

    def __init__(self, name: str | None) -> None:
        self._name = name
        self._connection: Connection | None = None
        self._manager = (0, 0)
        self._lock = threading.Lock()

    def __call__(self) -> Connection:
        """The connection, reopened if the devnet restarted. Raises `Unavailable` if none runs."""
        with self._lock:
            file = network_file.find(self._name)
            if self._connection is None or self._manager != file.manager:
                self._close_connection()
                self._connection = connect(file, progress=False)
                self._manager, self._name = file.manager, file.name
            return self._connection

    def close(self) -> None:
        """Close the connection."""
        with self._lock:
            self._close_connection()

    def _close_connection(self) -> None:
        if self._connection is not None:
            self._connection.close()
            self._connection = None
