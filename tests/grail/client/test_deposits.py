"""Deposits that wait on chain, as their owner is shown them."""

from __future__ import annotations

from types import SimpleNamespace

from generators.spellbook import BUNDLES, FIRST, NETWORK, SECOND
from scenarios.enclave_world import ALICE

from grail.apps.zkbtc.deposit import Deposit
from grail.client.deposits import Terms
from grail.draft.assembled import Context
from grail.storage.store import MemoryStore
from grail.types import OutPoint, Txid, TxOut
from grail.wallet.coins import Coin


def test_R14_a_deposit_outlives_a_change_of_operators() -> None:
    """Its address is the same, whoever decides."""
    before = Context(NETWORK, FIRST, 400, BUNDLES)
    paid = Deposit.of(before, ALICE.script, ALICE.internal_key)
    coin = Coin(OutPoint(Txid(bytes(32)), 0), TxOut(300_000, paid.script), {}, height=400)
    coins = {paid.script: [coin]}
    ledger = SimpleNamespace(
        height=420,
        list_coins=lambda to: coins.get(to, []),
        find_scripts_after_coins=lambda _: set(),
    )
    now = Context(NETWORK, SECOND, 420, BUNDLES)
    (shown,) = Terms(MemoryStore(), "alice").pending(now, ALICE, ledger)  # type: ignore[arg-type]
    assert (shown.coin, shown.deposit.address) == (coin, paid.address)
