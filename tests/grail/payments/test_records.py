"""Requests that too few operators signed: kept whole, private, found again by what was wanted."""

from __future__ import annotations

import re
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import anyio
import pytest

from grail import codec
from grail.bitcoin.psbt import Psbt
from grail.bitcoin.tx import Tx, TxIn
from grail.errors import DecodeError, NodeError, NotCanonical
from grail.payments import recovery
from grail.payments.outbox import Outbox
from grail.payments.receipt import Receipt
from grail.payments.records import Outgoing, OutgoingFolder
from grail.protocol.requests.evidence import SigningRequest
from grail.storage.store import DiskStore
from grail.types import OutPoint, Txid, TxOut

ALICE, BOB = b"\x51\x20" + b"\x01" * 32, b"\x51\x20" + b"\x02" * 32


def job(number: int = 0, who: bytes = ALICE, intent: bytes = b"swap") -> Outgoing:
    tx = Tx(2, (TxIn(OutPoint(Txid(bytes(32)), number)),), (TxOut(1_000, ALICE),))
    request = SigningRequest(Psbt.of(tx).serialize()).serialize()
    return Outgoing("swap", request, 300, 1_834, 150_000, (who,), intent, 37)


@pytest.fixture
def folder(tmp_path: Path) -> OutgoingFolder:
    return OutgoingFolder(DiskStore.open(tmp_path))


def test_bytes_are_read_again() -> None:
    assert Outgoing.parse(job().serialize()) == job()


def test_a_record_keeps_its_kind_and_one_without_a_kind_has_the_old_format() -> None:
    for kind in "", "apps":
        assert Outgoing.parse(replace(job(), kind=kind).serialize()).kind == kind
    assert len(codec.decode(job().serialize())) == 8
    with pytest.raises(DecodeError):
        Outgoing.parse(codec.encode(job().fields()))


def test_kept_and_dropped(folder: OutgoingFolder, tmp_path: Path) -> None:
    txid = folder.save(job())
    assert txid == job().psbt.tx.txid
    again = OutgoingFolder(DiskStore.open(tmp_path))
    assert list(again) == [txid]
    assert again.get(txid) == job()
    assert (tmp_path / "unfinished").stat().st_mode & 0o777 == 0o700
    assert (tmp_path / "unfinished" / str(txid)).stat().st_mode & 0o777 == 0o600
    again.drop(txid)
    again.drop(txid)
    assert list(folder) == []


def test_found_by_account_and_intent(tmp_path: Path) -> None:
    outbox, jobs = Outbox(DiskStore.open(tmp_path)), [job(0), job(1, intent=b"other")]
    for each in (*jobs, job(2, who=BOB)):
        outbox.store(each)
    assert set(outbox.find_pending(ALICE)) == set(jobs)
    assert outbox.find_pending(ALICE, b"swap") == jobs[:1]
    assert outbox.find_pending(b"nobody") == []


def test_a_damaged_file_is_named_and_not_taken_for_none(
    folder: OutgoingFolder, tmp_path: Path
) -> None:
    """Else what it holds is built again, and happens twice."""
    txid = folder.save(job())
    (tmp_path / "unfinished" / "notes.txt").write_text("mine")
    assert list(folder) == [txid]
    again = OutgoingFolder(DiskStore.open(tmp_path))
    path = tmp_path / "unfinished" / str(txid)
    for raw in (b"\x80", path.read_bytes()[:-9], job(1).serialize()):
        path.write_bytes(raw)
        with pytest.raises(DecodeError, match=re.escape(str(path))):
            list(again.iter_records())


@pytest.mark.parametrize("raw", [b"\x80", b"\x01", b"\x88" + b"\x60" * 8])
def test_other_bytes_are_refused(raw: bytes) -> None:
    with pytest.raises(DecodeError):
        Outgoing.parse(raw)


def test_another_encoding_is_refused() -> None:
    raw = job().serialize()
    assert raw[:1] == b"\x88"
    with pytest.raises(NotCanonical):
        Outgoing.parse(b"\x98\x08" + raw[1:])


def test_one_that_fails_is_in_no_others_way(
    folder: OutgoingFolder, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Whoever comes first: the others are asked for, then its error comes out."""
    txids = sorted((folder.save(job(number)) for number in range(3)), key=str)
    asked = []

    async def refresh() -> None:
        return None

    async def retry(_session: object, txid: Txid) -> Receipt:
        asked.append(txid)
        if txid == txids[0]:
            raise NodeError("mempool full", code=-26)
        folder.drop(txid)
        return Receipt("swap", txid, 300, 150)

    ledger = SimpleNamespace(
        network=SimpleNamespace(k=6),
        height=100,
        is_live=lambda txid: txid not in txids,
        get_spender=lambda _: None,
    )
    session = SimpleNamespace(
        outbox=Outbox(DiskStore.open(tmp_path)), refresh=refresh, ledger=ledger
    )
    monkeypatch.setattr(recovery, "finish_pending", retry)
    receipts, [error] = anyio.run(recovery.retry_all, session, ALICE)  # type: ignore[arg-type]
    assert isinstance(error, NodeError)
    assert [receipt.txid for receipt in receipts] == txids[1:]
    assert asked == txids
    assert list(folder) == txids[:1]


def test_own_file_is_not_parsed_again_unless_it_changes(
    folder: OutgoingFolder, tmp_path: Path
) -> None:
    kept = job()
    txid = folder.save(kept)
    assert folder.get(txid) is kept
    (tmp_path / "unfinished" / str(txid)).write_bytes(b"\x80")
    with pytest.raises(DecodeError):
        folder.get(txid)
