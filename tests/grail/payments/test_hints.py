"""The notes that a wallet prints about its payments."""

from types import SimpleNamespace

from grail.payments import hints


def test_the_note_after_many_lost_races_names_only_the_paying_transaction(monkeypatch):
    notes = []
    monkeypatch.setattr(hints, "_log_warning", lambda text, _: notes.append(text))
    txids = [str(digit) * 64 for digit in range(7)]
    hints.notify_call_repeated("swap", SimpleNamespace(txid=txids[0], retry_of=txids[1:]))
    assert [txid for txid in txids if txid in notes[0]] == txids[:1]
