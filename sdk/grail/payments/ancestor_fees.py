"""Raises a transaction's fee if its unconfirmed ancestors pay too little.

A pool's newest output may come from a swap with a very low fee, which only the owner of that swap
can raise. If blocks are full, all later uses of the pool would have to wait with this swap. So each
use of the pool also pays the fees that its ancestors lack.
"""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Iterable
from dataclasses import replace

from grail.bitcoin.tx import Tx
from grail.draft.assembled import Assembled
from grail.draft.draft import Purse
from grail.draft.fee_limit import FeeLimit
from grail.errors import InsufficientFunds, InvalidInput
from grail.node.cluster_limits import MAX_CLUSTER_COUNT, ClusterSize, is_last_place
from grail.types import Txid
from grail.wallet.ledger import Ledger


async def built(
    ledger: Ledger,
    build: Callable[[Purse], Assembled],
    purse: Purse,
    fee_limit: FeeLimit,
    last: int,
) -> Assembled:
    """Build a transaction that also pays the fees that its unconfirmed ancestors lack.

    This at most doubles the fee, unless the user set a higher limit. Operators allow at most `last`
    unconfirmed ancestors. A transaction with exactly that many must pay as much as all of them
    together, so that miners take the whole chain sooner. To have fewer ancestors, the transaction
    leaves out the user's unconfirmed coins if the confirmed ones are enough, and hold no further
    tokens.
    """
    assembled = build(purse)
    if own_ancestors(ledger, assembled):
        confirmed_coins = [coin for coin in purse.coins if coin.height is not None]
        with contextlib.suppress(InsufficientFunds, InvalidInput):
            confirmed_only = build(replace(purse, coins=confirmed_coins))
            if _count_apps(confirmed_only) <= _count_apps(assembled):
                assembled, purse = confirmed_only, replace(purse, coins=confirmed_coins)
    extra_fee = await _compute_extra_fee(ledger, assembled, purse.rate, last)
    extra_fee = min(
        extra_fee, assembled.fee if fee_limit.most is None else fee_limit.most - assembled.fee
    )
    if extra_fee > 0:
        with contextlib.suppress(InsufficientFunds, InvalidInput):
            with_extra_fee = build(replace(purse, below=extra_fee))
            if fee_limit.allows(with_extra_fee.fee, with_extra_fee.vsize):
                return with_extra_fee
    return assembled


async def _compute_extra_fee(
    ledger: Ledger, assembled: Assembled, rate: int, max_unconfirmed: int
) -> int:
    """Return the sats that a call lacks for its ancestors, or for the last place in its cluster."""
    guarded_coins = [spend.coin for spend in assembled.spends if spend.guarded is not None]
    shortfalls = [0]
    if any(coin.height is None for coin in guarded_coins):
        ancestors = ledger.find_unconfirmed_ancestors(assembled.tx)
        vsize, ancestor_fees = await sum_size_and_fees(ledger, ancestors)
        shortfalls.append(rate * vsize - ancestor_fees)
        if len(ancestors) == max_unconfirmed:
            shortfalls.append(ancestor_fees - assembled.fee)
    if guarded_coins:
        shortfalls.append(await compute_last_place_fee(ledger, assembled) - assembled.fee)
    return max(shortfalls)


def _count_apps(assembled: Assembled) -> int:
    return 0 if assembled.spell is None else len(assembled.spell.apps)


def own_ancestors(ledger: Ledger, made: Assembled) -> int:
    """Return how many unconfirmed ancestors the user's coins add to those of the guarded coins.

    Returns 0 if the transaction spends no guarded coin.
    """
    guarded_outpoints = [spend.coin.outpoint for spend in made.spends if spend.guarded is not None]
    if not guarded_outpoints:
        return 0
    return len(
        ledger.find_unconfirmed_ancestors(made.tx)
        - ledger.find_unconfirmed_sources(guarded_outpoints)
    )


def measure_cluster(ledger: Ledger, tx: Tx) -> ClusterSize:
    """Return the size of the mempool cluster that a new transaction would join."""
    members = ledger.find_cluster(tx, MAX_CLUSTER_COUNT).values()
    return ClusterSize(len(members), sum(member.vsize for member in members))


async def compute_last_place_fee(ledger: Ledger, assembled: Assembled) -> int:
    """Return the fee that a transaction owes for its place in its cluster: usually 0.

    The last place costs as much as all others pay. It is free in a cluster without a transaction
    that operators sign: no app's users wait there, and the sender can replace the last payment.
    """
    if not is_last_place(measure_cluster(ledger, assembled.tx), assembled.vsize):
        return 0

    members = ledger.find_cluster(assembled.tx, MAX_CLUSTER_COUNT)
    needs_operators = any(spend.guarded is not None for spend in assembled.spends)
    if not needs_operators and not any(map(ledger.is_signed_by_quorum, members)):
        return 0
    _, fees = await sum_size_and_fees(ledger, members)
    return fees


async def sum_size_and_fees(ledger: Ledger, txids: Iterable[Txid]) -> tuple[int, int]:
    """Return the total virtual size and the total fees of these transactions.

    Both are computed from the transactions themselves. The node is not asked, because false numbers
    from the node would make users pay too much.
    """
    vsize = fees = 0
    for txid in txids:
        tx = await ledger.fetch_transaction(txid)
        for txin in tx.inputs:
            parent = await ledger.fetch_transaction(txin.outpoint.txid)
            fees += parent.outputs[txin.outpoint.vout].sats
        fees -= sum(output.sats for output in tx.outputs)
        vsize += tx.vsize
    return vsize, fees
