"""`PriceOf`: the annotation with which a price names its two tokens."""

from __future__ import annotations

from dataclasses import dataclass, field


@dataclass(frozen=True)
class PriceOf:
    """States a price's tokens: `price: Annotated[Price, PriceOf("collateral", "asset")]`.

    The price says what `base` is worth in `quote`. Each is the name of a field that holds a token
    or an app, a list's item such as "reserves[1]", "own_token" or "sats". Set `names_token` if the
    method passes the base token to `require_signed` as `of=`.

    On a number, such as a `U64` parameter or field, it makes calls read "1900 USD per ETH" and
    "1900 USD" as that price, and displays show it so. Integers stay the worth of 10^8 units.
    Give that integer in files and frames, and at a deploy if one of the tokens is an `OwnToken`.

    A call may omit a `Price` parameter after the oracle's wallet has called `set_price`
    (docs/how-to/oracles.md). The annotation is not part of the app's id.
    """

    base: str
    quote: str
    names_token: bool = field(default=False, kw_only=True)
