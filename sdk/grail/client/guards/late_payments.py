"""Names what a user loses because a callee's payment to the called app arrives only later.

A deploy rejects most such apps (`contract.callee_checks`), but not those of older releases, nor
a payee that only a call or a later state reveals.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import suppress
from enum import Enum, auto

from grail.client.guards.name_clashes import AppWarning
from grail.errors import GrailError


class Arrival(Enum):
    """When a trial gives an app the units that a callee pays it."""

    WAITING = auto()
    """They wait for `tx.collect`."""
    BEFORE = auto()
    """They are in the main UTXO from the start."""
    AT_CALL = auto()
    """The callee's call adds them to the main UTXO, so a difference of balances has them."""


def iter_late_payment_risks[T](
    label: str,
    payments: Iterable[tuple[T, int]],
    gains: Mapping[T, int],
    run_trial: Callable[[T, int, Arrival], Mapping[T, int]],
    format_amount: Callable[[T, int], str],
) -> Iterator[Warning]:
    """Yield a risk if the user would get more, had the callees' payments to the app arrived.

    - `payments`: the token and the units of each payment of a callee `to=` the called app.
    - `gains`: what the sender and the owners among the arguments get, by token.
    - `run_trial`: returns such gains if the app had more units of a token.
    """
    totals = Counter[T]()
    for token, units in payments:
        totals[token] += units
    for token, units in (+totals).items():
        for arrival in Arrival:
            losses = Counter[T]()
            with suppress(GrailError):  # the app rejects the call in that state
                losses.update(run_trial(token, units, arrival))
                losses.subtract(gains)
            if losses := +losses:
                loss = " and ".join(format_amount(*each) for each in losses.items())
                yield AppWarning(
                    f"{label} pays you {loss} too little: its callee's payment of "
                    f"{format_amount(token, units)} reaches it only after this transaction, so a "
                    "later caller can get your part"
                )
                break
