"""Raises a transaction's fee if its unconfirmed ancestors pay too little.

A pool's newest output may come from a swap with a very low fee, which only the owner of that swap
can raise. If blocks are full, all later uses of the pool would have to wait with this swap. So each
use of the pool also pays the fees that its ancestors lack.
"""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Iterable
from dataclasses import replace

from grail.draft.assembled import Assembled
from grail.draft.draft import Purse
from grail.draft.fee_limit import FeeLimit
from grail.errors import InsufficientFunds, InvalidInput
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
    if all(spend.guarded is None or spend.coin.height is not None for spend in assembled.spends):
        return assembled
    ancestors = ledger.unconfirmed_ancestors(assembled.tx)
    vsize, ancestor_fees = await size_and_fees(ledger, ancestors)
    extra_fee = max(
        purse.rate * vsize - ancestor_fees,
        ancestor_fees - assembled.fee if len(ancestors) == last else 0,
    )
    extra_fee = min(
        extra_fee, assembled.fee if fee_limit.most is None else fee_limit.most - assembled.fee
    )
    if extra_fee > 0:
        with contextlib.suppress(InsufficientFunds, InvalidInput):
            with_extra_fee = build(replace(purse, below=extra_fee))
            if fee_limit.allows(with_extra_fee.fee, with_extra_fee.vsize):
                return with_extra_fee
    return assembled


def _count_apps(assembled: Assembled) -> int:
    return 0 if assembled.spell is None else len(assembled.spell.apps)


def own_ancestors(ledger: Ledger, made: Assembled) -> int:
    """Return how many unconfirmed ancestors the user's coins add to those of the guarded coins.

    Returns 0 if the transaction spends no guarded coin.
    """
    guarded_outpoints = [spend.coin.outpoint for spend in made.spends if spend.guarded is not None]
    if not guarded_outpoints:
        return 0
    return len(ledger.unconfirmed_ancestors(made.tx) - ledger.unconfirmed_below(guarded_outpoints))


async def size_and_fees(ledger: Ledger, txids: Iterable[Txid]) -> tuple[int, int]:
    """Return the total virtual size and the total fees of these transactions.

    Both are computed from the transactions themselves. The node is not asked, because false numbers
    from the node would make users pay too much.
    """
    vsize = fees = 0
    for txid in txids:
        tx = await ledger.transaction(txid)
        for txin in tx.inputs:
            parent = await ledger.transaction(txin.outpoint.txid)
            fees += parent.outputs[txin.outpoint.vout].sats
        fees -= sum(output.sats for output in tx.outputs)
        vsize += tx.vsize
    return vsize, fees
