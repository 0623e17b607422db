"""Tells apart a watch-only wallet's calls that spend the same coins to the same scripts.

Each such call has its own *tag* in the locktime, which a fee bump keeps. No coin can be spent
before the first coinbase matures, so a locktime below that height locks nothing.
"""

from __future__ import annotations

from grail.bitcoin.spv import COINBASE_MATURITY
from grail.bitcoin.tx import Tx

TAGS = range(COINBASE_MATURITY)


def have_different_tags(one: Tx, two: Tx) -> bool:
    """Whether two transactions come from different calls, however similar they are."""
    return one.locktime != two.locktime and one.locktime in TAGS and two.locktime in TAGS


def get_lock_height(tx: Tx) -> int:
    """Return the height that a transaction's actions read, or 0 if it has none."""
    return 0 if tx.locktime in TAGS else tx.locktime
