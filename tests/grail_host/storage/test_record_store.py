"""The store of sealed records: one suite, on SQLite and on a real PostgreSQL server."""

from __future__ import annotations

import sqlite3
import subprocess
import sys
import traceback
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import closing

import psutil
import pytest
from drivers.postgres_server import postgres
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from grail.errors import StoreTaken, TooNew, Unavailable
from grail_host.storage import record_store
from grail_host.storage.record_store import open_store


@pytest.fixture(scope="module")
def server():
    """The address of an empty database."""
    with postgres() as address:
        yield address


@pytest.fixture(params=["sqlite", "postgres"])
def place(request, tmp_path):
    """An empty store's address."""
    if request.param == "sqlite":
        return str(tmp_path / "records.sqlite")
    address = request.getfixturevalue("server")
    import psycopg

    with psycopg.connect(address, autocommit=True) as connection:
        connection.execute(
            "DROP TABLE IF EXISTS grail_store, grail_records, grail_staged, grail_lease, grail_journal"
        )
    return address


@pytest.fixture
def store(place):
    found = open_store(place)
    yield found
    found.close()


def everything(store, size=1 << 20):
    found, after = [], b""
    while page := store.read_page(after, size):
        found += page
        after = page[-1][0]
    return found


CHANGES = st.dictionaries(st.binary(min_size=1, max_size=2), st.none() | st.binary(max_size=40))


@settings(
    max_examples=15, deadline=None, suppress_health_check=[HealthCheck.function_scoped_fixture]
)
@given(batches=st.lists(CHANGES, max_size=5), size=st.integers(1, 100))
def test_it_is_a_sorted_dictionary(store, batches, size):
    opening = store.open()
    store.write(opening, dict.fromkeys((name for name, _ in everything(store)), None))
    plain = {}
    for changes in batches:
        store.write(opening, changes)
        store.write(opening, changes)  # a host that got no answer writes again
        plain |= changes
        assert everything(store, size) == sorted((n, v) for n, v in plain.items() if v is not None)


def test_P9_a_write_in_parts_takes_effect_whole_or_not_at_all(store):
    opening = store.open()
    store.write(opening, {b"a": b"old", b"b": b"old", b"c": b"old"})
    before = everything(store)
    store.stage(opening, {b"c": b"given up"}, first=True)
    store.stage(opening, {b"a": None}, first=True)
    with pytest.raises(Unavailable):
        store.commit(opening, 3)
    store.stage(opening, {b"b": b"new", b"d": b""}, first=False)
    assert everything(store) == before
    store.commit(opening, 3)
    assert everything(store) == [(b"b", b"new"), (b"c", b"old"), (b"d", b"")]
    store.stage(opening, {b"b": None}, first=True)
    store.open()
    with pytest.raises(StoreTaken):
        store.commit(opening, 1)
    with pytest.raises(StoreTaken):
        store.stage(opening, {}, first=True)
    assert (store.get(b"b"), store.get(b"a")) == (b"new", None)


def test_P4_only_the_enclave_that_opened_it_last_may_write(store, place):
    first = store.open()
    store.write(first, {b"vote": b"for F"})
    other = open_store(place)  # another host's connection, as a second machine has it
    second = other.open()
    assert second != first
    with pytest.raises(StoreTaken, match="another enclave"):
        store.write(first, {b"vote": b"for its rival"})
    other.write(second, {b"lock": b"F"})
    assert everything(store) == [(b"lock", b"F"), (b"vote", b"for F")]
    other.close()


def test_P4_a_database_that_falls_back_to_an_older_copy_lets_no_two_enclaves_write(store):
    """A number that is counted would come twice: once before, and once from the copy."""
    first = store.open()
    with store._transaction() as run:
        before = run("SELECT opening FROM grail_store", ())
    lost = store.open()
    with store._transaction() as run:
        run("UPDATE grail_store SET opening = ?", before[0])
    store.write(first, {b"vote": b"F"})
    third = store.open()
    with pytest.raises(StoreTaken):
        store.write(lost, {b"vote": b"rival"})
    assert third not in (first, lost)


def test_a_machine_that_is_lost_while_it_writes_keeps_the_next_from_the_store_for_seconds(
    server, monkeypatch
):
    """PostgreSQL would wait two hours for a client that is silent in the middle."""
    monkeypatch.setattr(record_store, "DEAD_CLIENT_SECONDS", 1)
    lost, following = open_store(server), open_store(server)
    opened = []

    def silent_in_the_middle():
        with lost._transaction() as run:
            run("UPDATE grail_store SET opening = 1", ())
            opened.append(following.open())
            run("UPDATE grail_store SET opening = 2", ())

    with pytest.raises(Unavailable, match="PostgreSQL"):
        silent_in_the_middle()
    following.write(opened[0], {b"vote": b"F"})
    for each in (lost, following):
        each.close()


def test_hosts_that_begin_a_store_at_once_begin_one(place):
    with ThreadPoolExecutor(4) as pool:
        stores = list(pool.map(open_store, [place] * 4))
    with stores[0]._transaction() as run:
        counts = [
            run(f"SELECT count(*) FROM {table}", ()) for table in ("grail_store", "grail_lease")
        ]
    assert counts == [[(1,)]] * 2
    for each in stores:
        each.close()


def test_a_new_file_opens_after_another_host_has_released_its_lock(tmp_path):
    path = str(tmp_path / "records.sqlite")
    with closing(sqlite3.connect(path)) as other_host, ThreadPoolExecutor(1) as pool:
        other_host.execute("BEGIN IMMEDIATE")
        opening = pool.submit(open_store, path)
        wait([opening], timeout=0.2)  # lets it meet the lock
        other_host.rollback()
        opening.result().close()
    with closing(sqlite3.connect(path)) as database:
        assert database.execute("PRAGMA journal_mode").fetchall() == [("wal",)]


def test_a_new_file_that_stays_locked_is_unavailable(tmp_path, monkeypatch):
    monkeypatch.setattr(record_store, "SQLITE_BUSY_SECONDS", 0.05)
    path = str(tmp_path / "records.sqlite")
    with closing(sqlite3.connect(path)) as other_host:
        other_host.execute("BEGIN IMMEDIATE")
        with pytest.raises(Unavailable) as caught:
            open_store(path)
    assert caught.value.__cause__.sqlite_errorcode == sqlite3.SQLITE_BUSY


def test_of_several_zones_that_saw_the_same_lease_one_gets_it(store, place):
    other = open_store(place, durable=False)
    nobody = store.read_lease()
    assert (nobody.holder, store.take_lease("zone-a", nobody)) == ("", True)
    assert not other.take_lease("zone-b", nobody)
    seen = other.read_lease()
    store.renew_lease("zone-a")
    assert not other.take_lease("zone-b", seen)
    assert other.take_lease("zone-b", other.read_lease())
    with pytest.raises(StoreTaken, match="zone-a"):
        store.renew_lease("zone-a")
    assert store.read_lease().holder == "zone-b"
    other.close()


def test_what_was_written_is_there_for_the_next_process(store, place):
    store.write(store.open(), {b"a": bytes(3_000_000), b"b": b""})
    again = open_store(place)
    assert [(name, len(value)) for name, value in everything(again)] == [
        (b"a", 3_000_000),
        (b"b", 0),
    ]
    again.close()


def test_P9_a_batch_that_fails_leaves_nothing_of_itself(store):
    opening = store.open()
    with pytest.raises(Unavailable):
        store.write(opening, {b"a": b"1", b"b": object()})
    assert everything(store) == []
    store.write(opening, {b"a": b"1"})
    assert everything(store) == [(b"a", b"1")]


def test_a_file_of_a_newer_version_is_left_alone(tmp_path):
    path = tmp_path / "records.sqlite"
    open_store(str(path)).close()
    with sqlite3.connect(path) as database:
        database.execute("UPDATE grail_store SET format = 99")
    database.close()
    with pytest.raises(TooNew):
        open_store(str(path))


def test_P6_a_file_that_is_no_database_is_refused(tmp_path):
    path = tmp_path / "records.sqlite"
    path.write_bytes(b"no database" * 100)
    with pytest.raises(Unavailable, match="not a database"):
        open_store(str(path))


@pytest.mark.parametrize("is_database", [True, False])
def test_a_store_that_is_refused_leaves_no_file_open(tmp_path, is_database):
    path = tmp_path / "records.sqlite"
    if is_database:
        open_store(str(path)).close()
        with closing(sqlite3.connect(path, isolation_level=None)) as database:
            database.execute("UPDATE grail_store SET format = 99")
    else:
        path.write_bytes(b"no database" * 100)
    with pytest.raises((TooNew, Unavailable)) as caught:  # its traceback keeps the store alive
        open_store(str(path))
    assert str(path) not in {each.path for each in psutil.Process().open_files()}, caught


def test_what_one_connection_wrote_outlives_another_process_that_closes_the_file(tmp_path):
    """A host has two connections; `grail devnet status` looks into the file beside it."""
    path = str(tmp_path / "records.sqlite")
    store, lease = open_store(path), open_store(path, durable=False)
    opening = store.open()
    look = "import sys; from grail_host.storage.record_store import open_store; open_store(sys.argv[1]).close()"
    for number in b"ab":
        store.write(opening, {bytes([number]): b"vote"})
        subprocess.run([sys.executable, "-c", look, path], check=True)
    lease.close()
    again = open_store(path)
    assert everything(again) == [(b"a", b"vote"), (b"b", b"vote")]
    again.close()
    store.close()


def test_nobody_else_may_read_the_file(tmp_path):
    open_store(str(tmp_path / "records.sqlite")).close()
    assert {path.stat().st_mode & 0o077 for path in tmp_path.iterdir()} == {0}


def test_a_mistyped_address_is_not_quoted_with_its_password():
    address = "postgresql://host:swordfish/records"  # the password is read as the port
    with pytest.raises(Unavailable, match="no connection") as caught:
        open_store(address)
    assert "swordfish" not in "".join(traceback.format_exception(caught.value))
