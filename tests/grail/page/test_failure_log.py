"""The reasons of failed calls outlive the web UI's server, and never stop a call."""

import pytest

from grail.errors import Unavailable
from grail.page.api.failure_log import MAX_FAILURES, FailureLog
from grail.storage.store import FAILED_CALLS, DiskStore, MemoryStore
from grail.web.error_texts import ErrorText

ALICE = b"alice's script"
TEXT = ErrorText("Not done", "You would now get 9 GOLD, below your minimum of 10 GOLD.", "retry")


def test_a_new_server_finds_a_reason_until_the_call_is_sent_again(tmp_path):
    def restart(script=ALICE):
        return FailureLog(DiskStore.open(tmp_path), script)

    restart().record("swap", TEXT)
    assert restart().find("swap") == TEXT
    assert restart().find("another swap") is None
    assert restart(b"bob's script").find("swap") is None
    restart().forget("swap")
    assert restart().find("swap") is None


def test_the_log_drops_the_call_whose_last_failure_is_the_oldest():
    log = FailureLog(MemoryStore(), ALICE)
    for number in *range(MAX_FAILURES), 0, MAX_FAILURES:
        log.record(str(number), TEXT)
    assert [number for number in range(MAX_FAILURES + 1) if not log.find(str(number))] == [1]


@pytest.mark.parametrize("raw", [b"{", b"[]", b'{"\xff": 1}', b'{"a": {"title": 1}}'])
def test_a_corrupt_file_is_replaced(raw):
    store = MemoryStore()
    store.write(FAILED_CALLS, raw)
    log = FailureLog(store, ALICE)
    assert log.find("swap") is None
    log.record("swap", TEXT)
    assert log.find("swap") == TEXT


def test_a_full_disk_does_not_replace_the_calls_own_error():
    class FullStore(MemoryStore):
        def write(self, *_, **__):
            raise Unavailable("no space left on device")

    log = FailureLog(FullStore(), ALICE)
    log.record("swap", TEXT)
    assert log.find("swap") is None
