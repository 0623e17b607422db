"""Recognizes the liquidity calls that releases up to 0.14 have stored for the built-in pool.

They identified a call by its units, and not by its words. A repeat must still find its payment.
"""

from __future__ import annotations

from grail.apps.pool.quotes import PoolPort
from grail.client.liquidity.terms import ADD, COLLECT, Request
from grail.errors import InvalidInput
from grail.user_input.quantities import MAX, is_max_word, read_integer
from grail.wallet.amount_reader import convert_amount
from grail.wallet.names import Labels

OLD_SLIPPAGE = 1_000
"""The basis points by which a new PSBT of such a call could be worse than its first."""


def read_old_identity(
    labels: Labels, pool: PoolPort, request: Request
) -> tuple[int | str, ...] | None:
    """Return the units that identified a call, or None if it was identified by its words."""
    if request.what == COLLECT or request.prices is not None or request.position is not None:
        return None
    if request.what != ADD and is_max_word(request.amounts[0]):
        return (MAX,)
    tokens = [pool.asset_a, pool.asset_b] if request.what == ADD else [pool.contract.token]
    pairs = zip(request.amounts, tokens, strict=True)
    try:
        return tuple(read_integer(convert_amount(labels, value, token)) for value, token in pairs)
    except InvalidInput:  # one amount, "max" or a percentage
        return None


def has_old_format(first_quote: bytes) -> bool:
    """Whether a call's stored quote is that of a `FirstQuoteLimit`, and not `LiquidityTerms`."""
    return first_quote.startswith(b'{"height"')
