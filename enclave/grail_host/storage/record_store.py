"""Stores an enclave's encrypted records, in SQLite or in PostgreSQL.

The host, which runs outside the enclave, cannot read the names and values that it stores. Each
enclave opens and reads the store when it starts. From then on, the store refuses writes from
earlier enclaves. So if an operator has two enclaves, the older one can store no vote that the newer
one does not know.

If an operator has machines in several data centres (zones), the store also contains a lease. It
says which machine's enclave is active. That machine renews the lease regularly (`zone_lease`).
"""

from __future__ import annotations

import os
import secrets
import sqlite3
import time
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Any

from grail.errors import StoreTaken, TooNew, Unavailable

if TYPE_CHECKING:
    import psycopg

FORMAT = 1
"""The version of the tables."""

TABLES = (
    "CREATE TABLE IF NOT EXISTS grail_store (format INTEGER NOT NULL, opening BIGINT NOT NULL)",
    "CREATE TABLE IF NOT EXISTS grail_records (name {blob} PRIMARY KEY, value {blob} NOT NULL)",
    "CREATE TABLE IF NOT EXISTS grail_staged (name {blob} PRIMARY KEY, value {blob})",
    "CREATE TABLE IF NOT EXISTS grail_lease (holder TEXT NOT NULL, renewals BIGINT NOT NULL)",
    "CREATE TABLE IF NOT EXISTS grail_journal (name {blob} PRIMARY KEY, kept BIGINT, frame {blob})",
)

PAGE_ROWS = 4_096
"""Maximum number of records in one page."""

PAGE_QUERY = """
    SELECT name, value FROM (
        SELECT name, value, sum(length(name) + length(value)) OVER (ORDER BY name) AS total
        FROM grail_records WHERE name > ? ORDER BY name LIMIT ?
    ) AS ahead WHERE total - length(name) - length(value) < ? ORDER BY name
"""

ExecuteSql = Callable[[str, Sequence[Any]], list[tuple[Any, ...]]]
"""Runs one statement inside a transaction, and returns its rows."""


@dataclass(frozen=True, slots=True)
class Lease:
    """The machine that holds the lease, if there is one, and the number of renewals."""

    holder: str
    renewals: int

    @property
    def zone(self) -> str:
        """The zone of the machine that holds the lease."""
        return self.holder.partition("@")[0]


class RecordStore(ABC):
    """The records of one operator. The methods are not thread-safe, and raise `Unavailable`."""

    @abstractmethod
    def _transaction(self) -> AbstractContextManager[ExecuteSql]:
        """A transaction: at its end, all of its changes are on the disk, or none."""

    @abstractmethod
    def close(self) -> None:
        """Close the database."""

    @contextmanager
    def _close_on_error(self) -> Iterator[None]:
        """Close the database if the block raises. Constructors use this."""
        try:
            yield
        except BaseException:
            self.close()
            raise

    def _make_tables(self, blob_type: str, lock_statement: str = "") -> None:
        """Create missing tables. `lock_statement` locks out other processes."""
        with self._transaction() as run:
            for table in (lock_statement, *TABLES) if lock_statement else TABLES:
                run(table.format(blob=blob_type), ())
            format_rows = run("SELECT format FROM grail_store", ())
            if not format_rows:
                run("INSERT INTO grail_store VALUES (?, 0)", (FORMAT,))
            if not run("SELECT 1 FROM grail_lease", ()):
                run("INSERT INTO grail_lease VALUES ('', 0)", ())
        TooNew.check("the store of records", format_rows[0][0] if format_rows else FORMAT, FORMAT)

    def open(self) -> int:
        """Take over the store from the previous enclave. Returns the number that `write` requires.

        The number is random. If it were a counter, and the database were restored from an older
        copy, two enclaves could get the same number, and both could write.
        """
        opening = secrets.randbits(63)
        with self._transaction() as run:
            run("UPDATE grail_store SET opening = ?", (opening,))
            run("DELETE FROM grail_staged", ())  # what the previous enclave did not commit
        return opening

    def read_page(self, after: bytes, size: int) -> list[tuple[bytes, bytes]]:
        """The records that follow a name, sorted by name. The list is empty at the end.

        The list ends with the record that brings it to `size` bytes, or after `PAGE_ROWS` records.
        """
        with self._transaction() as run:
            rows = run(PAGE_QUERY, (after, PAGE_ROWS, size))
        return [(bytes(name), bytes(value)) for name, value in rows]

    def write(self, opening: int, changes: Mapping[bytes, bytes | None]) -> None:
        """Store values by their names.

        A value of None deletes the record. Either all changes are made or none. The same call can
        be repeated safely. Raises `StoreTaken` if another enclave has opened the store since.
        """
        with self._begin_fenced_transaction(opening) as run:
            for name, value in changes.items():
                if value is None:
                    run("DELETE FROM grail_records WHERE name = ?", (name,))
                else:
                    run(
                        "INSERT INTO grail_records VALUES (?, ?)"
                        " ON CONFLICT (name) DO UPDATE SET value = excluded.value",
                        (name, value),
                    )

    def stage(self, opening: int, changes: Mapping[bytes, bytes | None], *, first: bool) -> None:
        """Set aside a part of a write that is too large for one call. No record changes yet.

        The `first` part discards the parts of an unfinished write. Raises like `write`.
        """
        with self._begin_fenced_transaction(opening) as run:
            if first:
                run("DELETE FROM grail_staged", ())
            for name, value in changes.items():
                run(
                    "INSERT INTO grail_staged VALUES (?, ?)"
                    " ON CONFLICT (name) DO UPDATE SET value = excluded.value",
                    (name, value),
                )

    def commit(self, opening: int, count: int) -> None:
        """Make all staged changes, or none. Raises like `write`, and if there are not `count`."""
        with self._begin_fenced_transaction(opening) as run:
            ((staged,),) = run("SELECT count(*) FROM grail_staged", ())
            if staged != count:
                raise Unavailable(f"store: {staged} changes are staged, expected {count}")
            run("DELETE FROM grail_records WHERE name IN (SELECT name FROM grail_staged)", ())
            run("INSERT INTO grail_records SELECT * FROM grail_staged WHERE value IS NOT NULL", ())
            run("DELETE FROM grail_staged", ())

    @contextmanager
    def _begin_fenced_transaction(self, opening: int) -> Iterator[ExecuteSql]:
        """A transaction of the enclave that opened the store last. Raises `StoreTaken`."""
        with self._transaction() as run:
            # The UPDATE locks the row, so no other enclave can open the store during this
            # transaction.
            fence_query = (
                "UPDATE grail_store SET opening = opening WHERE opening = ? RETURNING opening"
            )
            if not run(fence_query, (opening,)):
                raise StoreTaken(
                    "store: this enclave may no longer write, "
                    "because another enclave of this operator has opened the store",
                    hint="stop this enclave: only one enclave of an operator may vote at a time",
                )
            yield run

    def get(self, name: bytes) -> bytes | None:
        """The value of a record, or None if there is none."""
        with self._transaction() as run:
            rows = run("SELECT value FROM grail_records WHERE name = ?", (name,))
        return bytes(rows[0][0]) if rows else None

    def read_lease(self) -> Lease:
        """The current lease."""
        with self._transaction() as run:
            ((holder, renewals),) = run("SELECT holder, renewals FROM grail_lease", ())
        return Lease(str(holder), int(renewals))

    def take_lease(self, machine: str, seen: Lease) -> bool:
        """Take the lease. Returns False if it has changed since it was `seen`."""
        with self._transaction() as run:
            rows = run(
                "UPDATE grail_lease SET holder = ?, renewals = renewals + 1"
                " WHERE holder = ? AND renewals = ? RETURNING renewals",
                (machine, seen.holder, seen.renewals),
            )
        return bool(rows)

    def renew_lease(self, machine: str) -> None:
        """Renew this machine's lease. Raises `StoreTaken` if another machine holds it."""
        with self._transaction() as run:
            rows = run(
                "UPDATE grail_lease SET renewals = renewals + 1"
                " WHERE holder = ? RETURNING renewals",
                (machine,),
            )
        if not rows:
            raise StoreTaken(f"store: another machine's enclave has taken over from {machine}'s")

    def put_frame(self, name: bytes, stored_at: int, frame: bytes) -> None:
        """Add a request (frame) to the journal of unfinished transactions, with its time."""
        with self._transaction() as run:
            run("DELETE FROM grail_journal WHERE name = ?", (name,))
            run("INSERT INTO grail_journal VALUES (?, ?, ?)", (name, stored_at, frame))

    def drop_frame(self, name: bytes) -> None:
        """Delete a frame from the journal."""
        with self._transaction() as run:
            run("DELETE FROM grail_journal WHERE name = ?", (name,))

    def list_frames(self) -> list[bytes]:
        """The frames in the journal, oldest first."""
        with self._transaction() as run:
            return [
                bytes(frame)
                for (frame,) in run("SELECT frame FROM grail_journal ORDER BY kept", ())
            ]


SQLITE_BUSY_SECONDS = 5.0
"""How long a connection waits for the lock of another connection."""


class SqliteStore(RecordStore):
    """Records in an SQLite file that only the operator's user can read."""

    def __init__(self, path: Path, *, durable: bool = True) -> None:
        _create_private_file(path)
        with _translate_sqlite_errors():
            self._database = sqlite3.connect(
                path, timeout=SQLITE_BUSY_SECONDS, isolation_level=None, check_same_thread=False
            )
        with self._close_on_error(), _translate_sqlite_errors():
            _enable_write_ahead_log(self._database)
            # With FULL, a commit survives a loss of power.
            synchronous = f"synchronous = {'FULL' if durable else 'NORMAL'}"
            for setting in (synchronous, "trusted_schema = OFF"):
                self._database.execute(f"PRAGMA {setting}").fetchall()
            self._make_tables("BLOB")

    @contextmanager
    def _transaction(self) -> Iterator[ExecuteSql]:
        database = self._database

        def execute_sql(statement: str, values: Sequence[Any]) -> list[tuple[Any, ...]]:
            return database.execute(statement, values).fetchall()

        with _translate_sqlite_errors():
            database.execute("BEGIN IMMEDIATE")
            try:
                yield execute_sql
                database.execute("COMMIT")
            except BaseException:
                if database.in_transaction:
                    database.execute("ROLLBACK")
                raise

    def close(self) -> None:
        """Close the file."""
        self._database.close()


def _enable_write_ahead_log(database: sqlite3.Connection) -> None:
    """Switch the file to WAL mode, and retry while another connection locks it.

    The switch upgrades a read lock to a write lock. Waiting with a read lock could deadlock, so
    SQLite ignores the connection's timeout here, and fails at once.
    """
    deadline = time.monotonic() + SQLITE_BUSY_SECONDS
    while True:
        try:
            database.execute("PRAGMA journal_mode = WAL").fetchall()
        except sqlite3.OperationalError as exc:
            if exc.sqlite_errorcode != sqlite3.SQLITE_BUSY or time.monotonic() >= deadline:
                raise
            time.sleep(0.01)
        else:
            return


def _create_private_file(path: Path) -> None:
    """Create the file if it does not exist. Raises `Unavailable`.

    An existing file is not opened, because closing it would release the POSIX locks that SQLite
    holds on it in this process. Then other processes could overwrite SQLite's data.
    """
    try:
        os.close(os.open(path, os.O_RDWR | os.O_CREAT | os.O_EXCL, 0o600))
    except FileExistsError:
        if path.is_symlink():
            raise Unavailable(f"store {path}: it is a symbolic link") from None
    except OSError as exc:
        raise Unavailable(f"store {path}: {exc.strerror}") from exc


@contextmanager
def _translate_sqlite_errors() -> Iterator[None]:
    try:
        yield
    except sqlite3.Error as exc:
        is_disk_full = getattr(exc, "sqlite_errorcode", 0) == sqlite3.SQLITE_FULL
        raise Unavailable(
            f"store: SQLite error: {exc}", hint="make room on the disk" if is_disk_full else ""
        ) from exc


DEAD_CLIENT_SECONDS = 10
"""Seconds after which the server considers a silent client dead, and rolls back its transaction.
The server's default is two hours. For that long, a machine that failed while it was writing would
lock out the machine that takes over."""

CLIENT_TIMEOUTS = {
    "connect_timeout": 10,
    "keepalives_idle": 5,
    "keepalives_interval": 2,
    "keepalives_count": 3,
    "tcp_user_timeout": 15_000,
}
"""Timeouts after which this client considers the server dead. The store's URL can override them."""


class PostgresStore(RecordStore):
    """Records in a PostgreSQL database of their own, given by a `postgresql://` address."""

    def __init__(self, address: str, *, durable: bool = True) -> None:
        try:
            import psycopg  # only operators with several machines need it
        except ImportError as exc:
            raise Unavailable(
                "psycopg is missing", hint="install the extra: pip install 'grail-pro[postgres]'"
            ) from exc
        self._psycopg = psycopg
        self._address = address
        self._synchronous_commit = "on" if durable else "off"
        self._connection: psycopg.Connection[tuple[Any, ...]] | None = None
        with self._close_on_error():
            self._make_tables("BYTEA", "SELECT pg_advisory_xact_lock(1)")

    @contextmanager
    def _transaction(self) -> Iterator[ExecuteSql]:
        try:
            if self._connection is None or self._connection.closed:
                self._connection = self._open_connection()
            connection = self._connection

            def execute_sql(statement: str, values: Sequence[Any]) -> list[tuple[Any, ...]]:
                cursor = connection.execute(statement.replace("?", "%s").encode(), values)
                return cursor.fetchall() if cursor.description else []

            with connection.transaction():
                yield execute_sql
        except self._psycopg.Error as exc:
            if self._connection is None or self._connection.closed:
                # The text of the exception may contain a part of the password.
                raise Unavailable(
                    f"store: no connection to PostgreSQL ({type(exc).__name__})",
                    hint="test the address in the setting `store` with psql",
                ) from None
            raise Unavailable(f"store: PostgreSQL error: {type(exc).__name__}: {exc}") from exc

    def _open_connection(self) -> psycopg.Connection[tuple[Any, ...]]:
        conninfo = self._psycopg.conninfo
        dsn = conninfo.make_conninfo(**CLIENT_TIMEOUTS | conninfo.conninfo_to_dict(self._address))
        connection = self._psycopg.connect(dsn, autocommit=True)
        for setting, value in (
            ("synchronous_commit", self._synchronous_commit),
            ("idle_in_transaction_session_timeout", f"{DEAD_CLIENT_SECONDS}s"),
            ("tcp_keepalives_idle", "5"),
            ("tcp_keepalives_interval", "2"),
            ("tcp_keepalives_count", "3"),
        ):
            connection.execute("SELECT set_config(%s, %s, false)", (setting, value))
        return connection

    def close(self) -> None:
        """Close the connection."""
        if self._connection is not None:
            self._connection.close()


def open_store(location: str, *, durable: bool = True) -> RecordStore:
    """Open the store at a `postgresql://` address, or in an SQLite file. Raises `Unavailable`.

    With `durable=False`, a loss of power may undo the last writes.
    """
    if location.startswith(("postgresql://", "postgres://")):
        return PostgresStore(location, durable=durable)
    return SqliteStore(Path(location), durable=durable)
