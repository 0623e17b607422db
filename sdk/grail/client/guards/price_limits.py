"""Which limits in a block's `at_least` say something about a price.

Only such a limit replaces the bound on price impact. `{"B": 0}` or `{"B": 1}` says nothing about a
sale that gives a million B, and neither does `{"A": -amount}` about a sale of that amount. So a
limit counts only if it is within a factor of two of the block's result:

    the block gets {"A": -100, "B": 90}
    {"B": 45} to {"B": 90}        is a minimum for a sale
    {"A": -100} to {"A": -200}    is a maximum for a purchase, which fixes its output instead

A block that costs nothing, such as an arbitrage, cannot lose. There, any minimum counts. A block
that uses a position of its sender is not free: it may sell a loan's collateral, and repay the debt.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import NamedTuple, Self

from grail.client.exchanges.market import MAX_CARRIER_SATS
from grail.client.together.receipts import sum_by_token

MAX_LIMIT_RATIO = 2
"""The factor by which a limit may differ from the result, and still say something about it."""


def is_close_minimum(minimum: int, output: int) -> bool:
    """Whether a minimum is positive, and at least half of an output."""
    return minimum > 0 and minimum >= output // MAX_LIMIT_RATIO


def list_paid_tokens(gets: Mapping[str, int], call_count: int = 1) -> set[str]:
    """Return the tokens that a sender pays. The sats that carry the calls' outputs do not count."""
    paid_tokens = {token for token, units in gets.items() if units < 0}
    if -gets.get("sats", 0) <= call_count * MAX_CARRIER_SATS:
        paid_tokens.discard("sats")
    return paid_tokens


class PriceLimits(NamedTuple):
    """The tokens whose limits count: `minimums` of outputs, and `maximums` of payments.

    `paid_tokens` are the tokens that the block costs in sum.
    """

    minimums: set[str]
    maximums: set[str]
    paid_tokens: set[str]

    @classmethod
    def from_steps(
        cls,
        step_gets: Sequence[Mapping[str, int]],
        at_least: Mapping[str, int],
        *,
        uses_own_position: bool,
    ) -> Self:
        """Compare the user's limits with what the steps give in sum."""
        gets = sum_by_token(step_gets)
        paid_tokens = list_paid_tokens(gets, len(step_gets))
        # A step that takes no token draws on something else: a position, a deposit or a loan.
        draws_on_more = uses_own_position or not all(map(list_paid_tokens, step_gets))
        costs_nothing = not paid_tokens and not draws_on_more

        minimums = set[str]()
        maximums = set[str]()
        for token, limit in at_least.items():
            units = gets.get(token, 0)
            if limit < 0:
                if limit >= units * MAX_LIMIT_RATIO:
                    maximums.add(token)
            elif costs_nothing or (units > 0 and is_close_minimum(limit, units)):
                minimums.add(token)
        return cls(minimums, maximums, paid_tokens)
