"""The rules of `tx.swap`, which is a call of `grail.Exchange.trade` within bounds.

In a *whole* swap, which is the default, the exchange must take exactly the amount. In a *partial*
swap it may take less, and the rest stays in the app's main UTXO.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, NamedTuple

from grail.contract.app_class.utxo_classes import SATS
from grail.contract.datatypes.declarations.app_values import offers_swaps
from grail.contract.language.public_names import describe_app_value
from grail.contract.language.running import raise_misuse

SWAP_LABEL = "tx.swap"

TRADE_SIGNATURE = "trade(Token,Number,Token)"
"""The signature of the one action of `grail.Exchange`."""

TAKES_MORE = "the exchange takes more than the amount of tx.swap"
TAKES_LESS = "the exchange takes less than the amount of tx.swap"
GIVES_LESS = "the exchange pays less than min_out"
SAME_TOKEN = "tx.swap sells and buys the same token"  # noqa: S105 -- a message
"""The messages of a swap's rules. The ids of apps cover them."""

OTHER_TOKENS = "the exchange does not trade this pair of tokens"
EXTRA_PAYMENT = "the exchange also pays sats or its shares, which tx.swap cannot pass on"
"""The messages of an adapter's rules. Its id covers them."""

PARTIAL_SWAPS_MARK = "_grail_has_partial_swaps"
"""The attribute of a class that was loaded from a pickle of 0.16.0, where all swaps were partial.

Pickles hold this name. A subclass that is written later does not inherit the mark.
"""

EXCHANGE_FIELD = "exchange"
"""The one field of an adapter."""

OTHER_TOKENS_HINT = (
    "check the tokens of this tx.swap, and the exchange that the app was given for it"
)
SECOND_SWAP_HINT = "swap once for the sum, or use another exchange for the second tx.swap"


class SwapBounds(NamedTuple):
    """Replaces `pay=` and `get=` of `tx.call`. Unlike a dict, it cannot lose an equal token."""

    give: Any
    amount: Any
    get: Any
    min_out: Any
    is_partial: bool


def is_partial_swap(app: type, partial: object) -> bool:
    """Return whether the exchange may take less, given the argument `partial` of `tx.swap`.

    Raises `InvalidInput` for anything but a constant: an app's id fixes the rule of each swap.
    """
    if type(partial) is not bool:
        raise_misuse(
            f"tx.swap: partial got {describe_app_value(partial)}, expected True or False",
            "write partial=True, or omit it",
        )
    return partial or PARTIAL_SWAPS_MARK in vars(app)


def check_swap_arguments(exchange: object, give: object, get: object) -> None:
    """Raise `InvalidInput` unless `tx.swap` has got a `grail.Exchange`, and no sats."""
    if not offers_swaps(getattr(type(exchange), "OF", None)):
        raise_misuse(
            f"tx.swap: got {describe_app_value(exchange)}, expected a grail.Exchange",
            "declare the field or the parameter as `exchange: grail.Exchange`. For a field of "
            "one class, such as `pair: Pair`, use tx.call",
        )
    if give is SATS or get is SATS:
        raise_misuse("tx.swap: got SATS, expected a token", "trade zkBTC instead")


def is_adapter_class(app: type) -> bool:
    """Return whether `make_adapter_class` has made a class."""
    return "_grail_is_adapter" in vars(app)


def format_other_tokens(exchange: str, tokens: Sequence[str]) -> str:
    """Return an adapter's `OTHER_TOKENS` with what its exchange trades."""
    return f"{OTHER_TOKENS}: {exchange} trades {', '.join(tokens[:-1])} and {tokens[-1]}"
