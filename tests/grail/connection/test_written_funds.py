"""`grail.connect` reads `funds=` as a simulation does."""

import grail
from grail.connection import connection


def test_connect_converts_written_funds_to_sats(monkeypatch):
    options = {}
    monkeypatch.setattr(connection.network_file, "find_devnet_or_joined", lambda _: None)
    monkeypatch.setattr(connection, "_open_connection", lambda *_, **named: options.update(named))
    grail.connect("lab", funds="0.5 BTC")
    assert options["funds"] == 50_000_000
