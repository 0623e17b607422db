"""The rules of `tx.swap`, which is a call of `grail.Exchange.trade` within bounds."""

from __future__ import annotations

from typing import Any, NamedTuple

from grail.contract.app_class.utxo_classes import SATS
from grail.contract.datatypes.declarations.app_values import offers_swaps
from grail.contract.datatypes.values import misused
from grail.contract.language.public_names import described

SWAP_LABEL = "tx.swap"

TRADE_SIGNATURE = "trade(Token,Number,Token)"
"""The signature of the one action of `grail.Exchange`."""

TAKES_MORE = "the exchange takes more than the amount of tx.swap"
GIVES_LESS = "the exchange pays less than min_out"
SAME_TOKEN = "tx.swap sells and buys the same token"  # noqa: S105 -- a message
"""The messages of a swap's rules. The ids of apps cover them."""

SAME_EXCHANGE_HINT = (
    "to read an exchange and trade on it in one action, declare one field of its class, and use "
    "tx.call instead of tx.swap"
)


class SwapBounds(NamedTuple):
    """Replaces `pay=` and `get=` of `tx.call`. Unlike a dict, it cannot lose an equal token."""

    give: Any
    amount: Any
    get: Any
    min_out: Any


def check_swap_arguments(exchange: object, give: object, get: object) -> None:
    """Raise `InvalidInput` unless `tx.swap` has got a `grail.Exchange`, and no sats."""
    if not offers_swaps(getattr(type(exchange), "OF", None)):
        misused(
            f"tx.swap: got {described(exchange)}, expected a grail.Exchange",
            "declare the field or the parameter as `exchange: grail.Exchange`. For a field of "
            "one class, such as `pair: Pair`, use tx.call",
        )
    if give is SATS or get is SATS:
        misused("tx.swap: got SATS, expected a token", "trade zkBTC instead")
