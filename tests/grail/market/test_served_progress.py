"""The file with which a served market goes on after a restart."""

import msgspec
import pytest

from grail.errors import DecodeError, TooNew
from grail.market.served_progress import FORMAT, ServedProgress, ServedProgressFile
from grail.storage.store import MemoryStore

PROGRESS = ServedProgress(FORMAT, "prices", start_price=0.5, start_value=7.0, step=3, height=140)


def test_progress_is_read_as_it_was_written():
    file = ServedProgressFile(MemoryStore(), b"keeper", [])
    assert file.read() is None
    file.write(PROGRESS)
    assert file.read() == PROGRESS


def test_a_truncated_file_is_rejected():
    store = MemoryStore()
    file = ServedProgressFile(store, b"keeper", [])
    raw = msgspec.json.encode(PROGRESS)
    for length in range(len(raw)):
        store.write(file.name, raw[:length])
        with pytest.raises(DecodeError):
            file.read()


def test_a_later_format_is_rejected():
    file = ServedProgressFile(MemoryStore(), b"keeper", [])
    file.write(msgspec.structs.replace(PROGRESS, format=FORMAT + 1))
    with pytest.raises(TooNew):
        file.read()
