"""A stranger's transactions cost a wallet no more time than their size."""

from __future__ import annotations

import asyncio
from unittest.mock import AsyncMock

from grail.bitcoin.script import op_return
from grail.bitcoin.tx import Tx, TxIn
from grail.protocol.charms import envelope
from grail.types import OutPoint, Txid, TxOut
from grail.wallet import tx_filter
from grail.wallet.ledger import Ledger


def test_a_stranger_s_many_inputs_from_one_parent_cost_linear_time(monkeypatch) -> None:
    count, looked = 50, []
    plain, spell = TxOut(330, b"\x51"), TxOut(0, op_return(b"spell"))
    parent = Tx(2, (TxIn(OutPoint(Txid(bytes(32)), 0)),), (plain,) * count)
    inputs = tuple(TxIn(OutPoint(parent.txid, n)) for n in range(count))
    says = envelope._has_spell_marker
    monkeypatch.setattr(envelope, "_has_spell_marker", lambda raw: looked.append(raw) or says(raw))
    assert tx_filter.select_relevant_txs(
        [parent, Tx(2, inputs, (plain,))], (), {parent.txid: parent}
    ) == [0]
    ledger = Ledger.__new__(Ledger)
    ledger._heights, ledger._fetched_parents, ledger._prevouts = {}, {}, {}
    ledger.fetch_transaction = AsyncMock(return_value=parent)
    asyncio.run(ledger._fetch_parents([Tx(2, inputs, (spell,))], ()))
    assert len(ledger._prevouts) == count
    assert len(looked) < 4 * count
