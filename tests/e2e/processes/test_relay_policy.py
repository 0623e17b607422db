"""What enclaves take for relayable is what the node relays, to the satoshi and the weight unit."""

from __future__ import annotations

from collections.abc import Sequence

import pytest

from grail.bitcoin.network import REGTEST
from grail.bitcoin.script import check_payable, dust_limit
from grail.bitcoin.tx import MAX_STANDARD_WEIGHT, Tx, TxIn
from grail.errors import InvalidInput
from grail.types import TxOut
from grail.wallet.account import Account

pytestmark = pytest.mark.devnet

ALICE = Account.generate("alice", REGTEST)
SCRIPTS = {
    "P2PKH": b"\x76\xa9\x14" + bytes(20) + b"\x88\xac",
    "P2SH": b"\xa9\x14" + bytes(20) + b"\x87",
    "P2WPKH": b"\x00\x14" + bytes(20),
    "P2WSH": b"\x00\x20" + bytes(32),
    "P2TR": ALICE.script,
}


def test_S25_S26_enclaves_take_what_the_node_relays(lone_node) -> None:
    """Every payable script at its dust limit and one satoshi below; weight; lock time."""
    node = lone_node.sync
    funded = lone_node.portal.call(lone_node.faucet.pay, [(ALICE.address, 10_000_000)])

    def signed(outputs: Sequence[TxOut], locktime: int = 0) -> Tx:
        """These outputs and change, with a fee that suffices for any."""
        rest = TxOut(9_500_000 - sum(output.sats for output in outputs), ALICE.script)
        inputs = (TxIn(funded.outpoint(0), sequence=0xFFFFFFFD),)
        return ALICE.sign(Tx(2, inputs, (*outputs, rest), locktime), [funded.outputs[0]], 0)

    def refused(tx: Tx) -> str:
        """Why the node refuses it; empty when it does not."""
        (answer,) = node.testmempoolaccept([tx.serialize()])
        return "" if answer.allowed else answer.reason

    for kind, script in SCRIPTS.items():
        least = dust_limit(script)
        check_payable(TxOut(least, script))
        assert refused(signed([TxOut(least, script)])) == "", kind
        with pytest.raises(InvalidInput, match=f"{kind} output of {least - 1} sats"):
            check_payable(TxOut(least - 1, script))
        assert "dust" in refused(signed([TxOut(least - 1, script)])), kind

    # An output weighs 124 to P2WPKH and 172 to P2TR: some sum comes to the limit.
    small, large = TxOut(330, SCRIPTS["P2WPKH"]), TxOut(330, SCRIPTS["P2TR"])
    bare = signed([small] * 3_000).weight - 3_000 * 124
    free, many = min(
        ((MAX_STANDARD_WEIGHT - bare - 172 * count) % 124, count) for count in range(31)
    )
    few = (MAX_STANDARD_WEIGHT - bare - 172 * many) // 124
    heaviest = signed([large] * many + [small] * few)
    assert MAX_STANDARD_WEIGHT - 4 < heaviest.weight == MAX_STANDARD_WEIGHT - free
    assert refused(heaviest) == ""
    assert "tx-size" in refused(signed([large] * (many + 1) + [small] * (few - 1)))

    tip = node.getblockcount()
    assert refused(signed([], tip)) == ""
    assert "non-final" in refused(signed([], tip + 1))
