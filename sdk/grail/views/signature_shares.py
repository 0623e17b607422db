"""`net.shares(receipt)`: the operators' shares of a signature, which add up to the signature."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from grail.bitcoin.tx import sighashes
from grail.crypto import schnorr
from grail.display import Cell, Table
from grail.errors import Incorrect, InvalidInput
from grail.payments.request_log import MAX_LOGGED_REQUESTS
from grail.payments.session import Session
from grail.protocol.charms.anchor import spent_by_quorum
from grail.types import Txid, XOnlyKey

ORDER = 0xFFFFFFFF_FFFFFFFF_FFFFFFFF_FFFFFFFE_BAAEDCE6_AF48A03B_BFD25E8C_D0364141
"""The order of the curve secp256k1. Shares are added modulo this number."""

HALF = 32
"""Number of bytes in each half of a signature. The first half is the signers' common nonce point,
the second half is the sum of the shares."""


@dataclass(frozen=True, repr=False)
class SignatureShares(Table):
    """The operators' shares of one signature: numbers that add up to its second half.

    `key` is the public key that verifies the signature, and `digest` is the signed message. A
    transaction has one signature for each guarded coin that it spends. These shares belong to the
    first signature, and `others` is the number of further signatures.
    """

    _may_omit_rows = False

    txid: Txid
    shares: Mapping[str, int]
    signature: bytes
    key: XOnlyKey = field(repr=False)
    digest: bytes = field(repr=False)
    others: int = 0

    def sum_of(self, operators: int) -> int:
        """The sum of the shares of the first `operators` operators."""
        return sum(list(self.shares.values())[:operators]) % ORDER

    def holds(self, operators: int) -> bool:
        """Whether the shares of the first `operators` operators make a valid signature."""
        candidate = self.signature[:HALF] + self.sum_of(operators).to_bytes(HALF, "big")
        try:
            schnorr.verify(self.key, self.digest, candidate)
        except Incorrect:
            return False
        return True

    def _title(self) -> str:
        count = len(self.shares)
        title = f"{count} shares make one signature, {count - 1} do not"
        if self.others:
            title += (
                f"\nthis is for the first coin; the same operators signed for {self.others} more"
            )
        return title

    def _id(self) -> str:
        return str(self.txid)

    def _head(self) -> Sequence[str]:
        return ("operator", "its share", "added up so far", "a signature?")

    def _rows(self) -> Sequence[Sequence[Cell]]:
        return [
            (
                name,
                shortened(share),
                shortened(self.sum_of(count)),
                "yes" if self.holds(count) else "no",
            )
            for count, (name, share) in enumerate(self.shares.items(), 1)
        ]


def shortened(number: int) -> str:
    """The first and the last digits of a number in hexadecimal."""
    text = f"{number:064x}"
    return f"{text[:8]}...{text[-8:]}"


async def signature_shares(session: Session, txid: Txid) -> SignatureShares:
    """The signature shares that this machine collected from the operators for a transaction.

    Raises `InvalidInput` if the operators did not sign it, or if this machine no longer has the
    shares.
    """
    await session.refresh()
    tx = await session.fetch_transaction(txid)
    parents = [await session.fetch_transaction(txin.outpoint.txid) for txin in tx.inputs]
    prevouts = [
        parent.outputs[txin.outpoint.vout] for txin, parent in zip(tx.inputs, parents, strict=True)
    ]
    quorum_inputs = sorted(spent_by_quorum(tx, prevouts, session.ledger.record, session.network))
    if not quorum_inputs:
        raise InvalidInput(
            "no operator signed this transaction: the keys of the coins' owners were enough",
            hint="pass a transaction that spends guarded coins, such as a swap or a peg-in",
        )
    request = session.request_log.about(str(txid))
    first = quorum_inputs[0]
    shares = request.shares if request else {}
    table = SignatureShares(
        txid,
        {name: int(hex_shares[0], 16) for name, hex_shares in sorted(shares.items())},
        tx.inputs[first].witness[0],
        XOnlyKey(prevouts[first].script[2:]),
        sighashes(tx, prevouts, {first: None})[first],
        len(quorum_inputs) - 1,
    )
    if not table.holds(len(shares)):
        raise InvalidInput(
            "the shares of this signature are not on this machine",
            hint="use the machine that sent the transaction; it stores the shares of its newest "
            f"{MAX_LOGGED_REQUESTS} requests",
        )
    return table
