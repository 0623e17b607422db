"""An enclave finds its key and records again, by a real host, store and key service."""

from __future__ import annotations

import asyncio
import json
import sqlite3
from contextlib import AsyncExitStack, suppress
from dataclasses import replace

import pytest
from scenarios.peers_world import IMAGE
from scenarios.sealing_world import Operator, key_service, seated

from grail.codec import decode, encode
from grail.errors import DecodeError, InvalidInput, StoreTaken, Unavailable
from grail_devnet.aws.kms_keys import KmsKey
from grail_enclave.sealed.sealed_start import IDENTITY
from grail_enclave.sealed.sealing import KEY, SealedKey
from grail_enclave.system.host_calls import HostClient


@pytest.fixture(scope="module")
def served(tmp_path_factory):
    with key_service(tmp_path_factory.mktemp("kms")) as server:
        yield server


@pytest.fixture
def operator(served, tmp_path):
    tmp_path.chmod(0o700)
    return Operator.of(tmp_path, served)


def test_an_operator_comes_back_with_its_key_and_all_that_was_answered(operator):
    async def first():
        async with operator.enclave() as start:
            assert not start.restored
            seated(start)
            start.records.put(b"vote", b"F")
            await start.keeper.keep()
            start.records.put(b"vote", b"never answered")
            return start.key.public

    async def again():
        async with operator.enclave() as start:
            assert start.restored
            assert start.records.get(b"vote") == b"F"
            return start.key.public, start.records.starts

    with operator.host():
        key = asyncio.run(first())
        assert asyncio.run(again()) == (key, 2)
    with operator.host():  # another process of the host
        assert asyncio.run(again()) == (key, 3)


def test_a_key_that_never_had_a_seat_is_not_kept(operator):
    async def one():
        async with operator.enclave() as start:
            return start

    with operator.host():
        first, second = asyncio.run(one()), asyncio.run(one())
    assert first.key.public != second.key.public
    assert not second.restored
    with sqlite3.connect(operator.store) as database:
        ((rows,),) = database.execute("SELECT count(*) FROM grail_records")
    database.close()
    assert rows == 4  # the sealed data key, the state, and two records: nothing of the first


def test_P4_K11_of_two_enclaves_on_one_store_the_older_one_answers_no_more(operator):
    async def both():
        async with operator.enclave() as older:
            seated(older)
            await older.keeper.keep()
            async with operator.enclave() as newer:
                assert newer.key.public == older.key.public
                older.records.put(b"vote", b"F")
                for ended in (older.keeper.keep(), older.keeper.lost):
                    with pytest.raises(StoreTaken):
                        await ended
                newer.records.put(b"vote", b"rival")
                await newer.keeper.keep()
        async with operator.enclave() as last:
            return last.records.get(b"vote")

    with operator.host():
        assert asyncio.run(both()) == b"rival"


def test_P8_P9_an_answer_waits_until_a_store_that_fails_takes_it(operator):
    failed = []

    async def kept(store):
        write = store.write

        def full(opening, changes):
            if len(failed) < 2:
                failed.append(changes)
                raise Unavailable("store: the disk is full")
            write(opening, changes)

        async with operator.enclave() as start:
            seated(start)
            store.write = full
            start.records.put(b"vote", b"F")
            waiting = asyncio.create_task(start.keeper.keep())
            await asyncio.sleep(0.02)
            assert not waiting.done()
            start.records.put(b"lock", b"F")  # another answer's, which waits for both
            await asyncio.gather(waiting, start.keeper.keep())
        async with operator.enclave() as again:
            return again.records.get(b"vote"), again.records.get(b"lock")

    with operator.host() as calls:
        assert asyncio.run(kept(calls._get_or_open_store())) == (b"F", b"F")
    assert len(failed) == 2


def test_P8_an_answer_that_nobody_waited_for_is_stored_with_the_next(operator):
    async def cut():
        async with operator.enclave() as start:
            seated(start)
            start.records.put(b"vote", b"F")
            task = asyncio.create_task(start.keeper.keep())
            await asyncio.sleep(0)
            task.cancel()
            with suppress(asyncio.CancelledError):
                await task
            start.records.put(b"lock", b"F")
            await start.keeper.keep()
        async with operator.enclave() as again:
            return again.records.get(b"vote")

    with operator.host():
        assert asyncio.run(cut()) == b"F"


def test_a_late_answer_to_a_call_that_was_given_up_answers_no_other(tmp_path):
    ended = []

    async def echo(reader, writer):
        ended.append(asyncio.current_task())
        with suppress(EOFError, OSError):
            while True:
                size = int.from_bytes(await reader.readexactly(4), "little")
                kind, _ = decode(await reader.readexactly(size))
                await asyncio.sleep(0.02)
                raw = encode(["ok", kind])
                writer.write(len(raw).to_bytes(4, "little") + raw)
        writer.close()
        with suppress(OSError):
            await writer.wait_closed()

    async def main():
        line = HostClient(tmp_path / "h")
        async with await asyncio.start_unix_server(echo, tmp_path / "h"):
            given_up = asyncio.create_task(line.ask("write"))
            await asyncio.sleep(0.01)
            given_up.cancel()
            with suppress(asyncio.CancelledError):
                await given_up
            assert await line.ask("open") == "open"
            await line.aclose()
            await asyncio.gather(*ended)

    asyncio.run(main())


def test_a_host_that_starts_again_stores_what_its_enclave_kept_for_it(operator):
    async def through():
        with operator.host():
            start = await stack.enter_async_context(operator.enclave())
            seated(start)
        start.records.put(b"vote", b"F")
        waiting = asyncio.create_task(start.keeper.keep())
        await asyncio.sleep(0.02)
        assert not waiting.done()
        with operator.host():
            await waiting
            async with operator.enclave() as again:
                return again.records.get(b"vote")

    async def main():
        async with stack:
            return await through()

    stack = AsyncExitStack()
    assert asyncio.run(main()) == b"F"


async def begun(operator, configuration=None):
    """One enclave that gets a seat."""
    async with operator.enclave(configuration) as start:
        seated(start)
        start.records.put(b"planted", b"PLANTED MARKER")
        await start.keeper.keep()
        return start


def test_P3_P22_no_other_network_and_no_other_account_opens_a_store(operator, served):
    known = operator.configuration.network
    network = replace(known, grail_outpoint=replace(known.grail_outpoint, vout=7))
    elsewhere = replace(operator.configuration, network=network)
    assert elsewhere.network.id != operator.configuration.network.id
    with operator.host():
        asyncio.run(begun(operator))
        with pytest.raises(Unavailable, match="InvalidCiphertext"):
            asyncio.run(begun(operator, elsewhere))
    other = Operator.of(operator.folder, served, KmsKey.generate("operator-02", [IMAGE[0].hex()]))
    with sqlite3.connect(
        operator.store
    ) as database:  # its host says that they are sealed under that
        ((raw,),) = database.execute("SELECT value FROM grail_records WHERE name = ?", (KEY,))
        claimed = replace(SealedKey.parse(raw), arn=other.settings.arn)
        row = encode(claimed.fields()), KEY
        database.execute("UPDATE grail_records SET value = ? WHERE name = ?", row)
    database.close()
    with other.host(), pytest.raises(Unavailable, match="InvalidCiphertext"):
        asyncio.run(begun(other))


def test_P22_nothing_is_sealed_under_a_key_that_others_may_use(served, tmp_path):
    tmp_path.chmod(0o700)
    drawn = KmsKey.generate("operator-03", [IMAGE[0].hex()])
    lax = json.loads(drawn.policy)
    lax["Statement"][1]["Action"].append("kms:PutKeyPolicy")
    operator = Operator.of(tmp_path, served, replace(drawn, policy=json.dumps(lax)))
    with operator.host(), pytest.raises(InvalidInput, match="kms:putkeypolicy"):
        asyncio.run(begun(operator))
    with sqlite3.connect(operator.store) as database:
        assert database.execute("SELECT * FROM grail_records").fetchall() == []
    database.close()


def test_no_secret_is_in_clear_in_anything_that_a_host_keeps(operator):
    with operator.host():
        start = asyncio.run(begun(operator))
        found = b"".join(path.read_bytes() for path in operator.folder.iterdir() if path.is_file())
    assert b"PLANTED" not in found
    assert start.records.get(IDENTITY) not in found
    assert bytes(start.key.public) in found  # the operator's name, beside the sealed data key


LIES = {
    "read": [
        [[b"a", b""]],  # again and again
        [[b"b", b""], [b"a", b""]],
        [[b"a", None]],
        "rows",
        [[bytes(100), b""]],
    ],
    "open": [None, -1, "1", 1 << 64],
    "access": [None, "x", [1]],
}


@pytest.mark.parametrize(("kind", "lie"), [(k, lie) for k, lies in LIES.items() for lie in lies])
def test_P6_a_host_that_lies_gets_a_typed_error(operator, kind, lie):
    with operator.host() as calls:
        pages = iter([lie] * 10)
        calls._handlers[kind] = (lambda _: next(pages, [])) if kind == "read" else (lambda: lie)
        with pytest.raises(DecodeError):
            asyncio.run(begun(operator))
    assert len([*pages]) >= 8
