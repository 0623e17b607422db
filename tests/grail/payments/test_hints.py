"""The notes that a wallet prints about its payments."""

from types import SimpleNamespace

import pytest

from grail.client.liquidity.terms import ADD, COLLECT, REMOVE
from grail.client.together.checks import OPERATION_NAME as TOGETHER
from grail.payments import hints
from grail.payments.records import CANCELLATION


def test_the_note_after_many_lost_races_names_only_the_paying_transaction(monkeypatch):
    notes = []
    monkeypatch.setattr(hints, "_log_warning", lambda text, _: notes.append(text))
    txids = [str(digit) * 64 for digit in range(7)]
    hints.notify_call_repeated("swap", SimpleNamespace(txid=txids[0], retry_of=txids[1:]))
    assert [txid for txid in txids if txid in notes[0]] == txids[:1]


@pytest.mark.parametrize("call_name", [ADD, REMOVE, COLLECT, TOGETHER, CANCELLATION])
@pytest.mark.parametrize("notify", [hints.notify_call_resumed, hints.notify_call_repeated])
def test_notes_use_a_noun_if_the_name_of_the_call_is_not_one(notify, call_name, caplog):
    notify(call_name, SimpleNamespace(txid="1" * 64, retry_of=["2" * 64]))
    [note] = caplog.messages
    assert hints.format_call_noun(call_name) in note
    assert call_name not in note
