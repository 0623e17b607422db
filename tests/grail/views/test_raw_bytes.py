"""The bytes of a transaction, each in one part, with what it says."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

import grail
from grail.bitcoin.network import REGTEST
from grail.bitcoin.tx import Tx, TxIn
from grail.types import OutPoint, Txid, TxOut
from grail.views.raw_bytes import AMOUNT, parts_of

scripts = st.binary(max_size=80)
inputs = st.builds(
    TxIn,
    st.builds(OutPoint, st.binary(min_size=32, max_size=32).map(Txid), st.integers(0, 2**32 - 1)),
    scripts,
    st.integers(0, 2**32 - 1),
    st.lists(scripts, max_size=3).map(tuple),
)
outputs = st.builds(TxOut, st.integers(0, 21 * 10**14), scripts)


@given(
    st.builds(
        Tx,
        st.integers(1, 2),
        st.lists(inputs, min_size=1, max_size=4).map(tuple),
        st.lists(outputs, min_size=1, max_size=4).map(tuple),
        st.integers(0, 2**32 - 1),
    )
)
def test_the_parts_are_all_bytes_in_order(tx: Tx) -> None:
    parts = list(parts_of(tx, REGTEST))
    assert b"".join(part.raw for part in parts) == tx.serialize()
    assert [int.from_bytes(p.raw, "little") for p in parts if p.kind == AMOUNT] == [
        made.sats for made in tx.outputs
    ]


def test_a_payment_says_whom_it_pays() -> None:
    with grail.local(proofs=False) as net:
        alice, bob = net.wallet("alice"), net.wallet("bob")
        shown = str(net.raw(alice.pay(50_000, bob)))
        assert "50,000 sats" in shown
        assert bob.address in shown


@pytest.mark.parametrize(
    ("locktime", "sequence", "says"),
    [
        (0, 0, "locktime: valid in any block"),
        (140, 0xFFFFFFFE, "locktime: valid in any block after block 140"),
        (140, 0xFFFFFFFF, "locktime: valid in any block"),
        (1_700_000_000, 0, "locktime: valid in any block after 2023-11-14 22:13:20 UTC"),
    ],
)
def test_a_locktime_is_explained_as_bitcoin_enforces_it(locktime, sequence, says) -> None:
    spent = TxIn(OutPoint(Txid(bytes(32)), 0), b"", sequence)
    *_, last = parts_of(Tx(2, (spent,), (TxOut(1, b""),), locktime), REGTEST)
    assert last.says == says
