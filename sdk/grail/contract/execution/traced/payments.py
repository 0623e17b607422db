"""Finds payments of the sender that an action gives back.

A transaction moves only the sum of an action's payments. If the action returns what the sender pays
in, the sender needs none of the token. So such a pair cannot test that the sender holds the token.
A payment into one coin and out of another is no such pair: it moves tokens between the two coins.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from grail.contract.app_class.utxo_classes import TokenRef
from grail.protocol.charms.fact_list import OWN
from grail.zk.circuit import Field
from grail.zk.location import center_field_element
from grail.zk.r1cs import MODULUS, ONE


@dataclass(frozen=True, slots=True)
class SenderMove:
    """An amount that the sender pays (`sign` is 1) or gets (-1), and the line that says so.

    `account` has the coin's `id` and the token. `asked` is set if the method asks the sender for
    this amount, as `tx.pay_in` does.
    """

    account: tuple[int, TokenRef]
    sign: int
    amount: Field
    line: tuple[str, int]
    asked: bool = False


def find_refunded_payments(
    transfers: Sequence[SenderMove],
) -> Iterator[tuple[SenderMove, SenderMove]]:
    """Yield each payment that the sender needs no funds for, with the transfer that refunds it."""
    for payment in (transfer for transfer in transfers if transfer.asked):
        account_transfers = [
            transfer
            for transfer in transfers
            if transfer.account == payment.account and transfer.amount.terms
        ]
        refunds = [transfer for transfer in account_transfers if transfer.sign < 0]
        if not payment.amount.terms or not refunds:
            continue
        if payment.account[1] == OWN and account_transfers[-1] is payment:
            continue  # an app burns the shares that it holds by paying them out first
        total: Counter[int] = Counter()
        for transfer in account_transfers:
            total.update({wire: transfer.sign * n for wire, n in transfer.amount.terms.items()})
        net = {wire: center_field_element(n % MODULUS) for wire, n in total.items() if n % MODULUS}
        wires = payment.amount.terms.keys() - {ONE}
        if wires:  # the sum does not depend on this amount
            is_refunded = not wires & net.keys()
        else:  # a fixed amount, of which the sender gets back at least nine tenths
            is_refunded = 0 <= net.get(ONE, 0) * 10 <= payment.amount.value
        if is_refunded:
            yield payment, refunds[-1]
