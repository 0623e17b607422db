"""Keys of Charms' versions: where `make setup` has them unpacked."""

from __future__ import annotations

import pytest
from harness.skips import lacks

from grail.protocol.charms.upstream import keys
from grail.protocol.charms.upstream.versions import TABLE


def test_the_crate_that_setup_fetches_has_the_key_of_every_version(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.delenv(keys.VARIABLE, raising=False)
    crates = keys.folders()
    if not crates:
        lacks("setup", "cargo has not unpacked the crate charms-client: make setup")
    found = keys.read(crates)
    assert [row.number for row in TABLE if row.key.digest not in found] == []
