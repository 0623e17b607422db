"""Wallets by name: made once, found again by the next program, wherever the store is."""

from __future__ import annotations

from pathlib import Path
from types import SimpleNamespace

import pytest

from grail.bitcoin.network import REGTEST
from grail.connection.connection import Connection
from grail.errors import InvalidInput
from grail.protocol.charms.app import Contract
from grail.storage.store import DiskStore, MemoryStore, Store


def connection(store: Store) -> Connection:
    session = SimpleNamespace(
        store=store,
        zkbtc=Contract(b"\x01" * 32, b"\x02" * 32),
        network=SimpleNamespace(chain=REGTEST),
        labels=SimpleNamespace(owners={}),
        ledger=SimpleNamespace(watch_scripts=lambda _: False),
    )
    return Connection(session, SimpleNamespace(), shown=False)  # type: ignore[arg-type]


@pytest.mark.parametrize("kind", ["disk", "memory"])
def test_a_wallet_is_made_once_and_found_again(tmp_path: Path, kind: str) -> None:
    store: Store = DiskStore.open(tmp_path) if kind == "disk" else MemoryStore()
    first = connection(store)
    with pytest.raises(InvalidInput, match="no wallet is called 'alice'"):
        first.existing("alice")
    made = {name: first.wallet(name).address for name in ("bob", "alice")}
    store.write("wallets/alice.deposits", b"[]")  # no wallet
    later = connection(store)
    assert later.existing("alice").address == made["alice"]
    assert [(each.name, each.address) for each in later.wallets()] == sorted(made.items())
    with pytest.raises(InvalidInput, match="wallet name"):
        later.wallet("../alice")
