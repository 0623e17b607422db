"""Holds a watch-only wallet's new PSBT to the quote of its call's first one (threat X9).

A repeat may run in another process, so the first quote is stored: all that `Quoted.check` reads.
"""

from __future__ import annotations

import json
from collections.abc import Callable
from dataclasses import dataclass, replace
from typing import Any

from grail.client.guards.rising_numbers import check_rises
from grail.client.guards.trade_limits import Quoted, Written
from grail.errors import DecodeError
from grail.runtime.web_wording import add_web_wording
from grail.user_input.quantities import SLIPPAGE

CAUSE_SINCE_FIRST_PSBT = "the terms have changed since the call's first PSBT"

_DAMAGED_LIMITS_HINT = add_web_wording(
    "nothing was sent. To reset the limits, call wallet.give_up(), or `grail give-up`",
    web="nothing was sent. To reset the limits, revoke all PSBTs (POST give-up)",
)


@dataclass(frozen=True)
class FirstQuoteLimit:
    """A `QuoteLimit`. `compare` gets the first quote and `current`, and raises `LimitMissed`."""

    current: Quoted
    compare: Callable[[Quoted, Quoted], None]

    def encode(self) -> bytes:
        """Encode the current quote, for a repeat of the call in any process.

        The format is JSON, since our CBOR has no large negative numbers.
        """
        quote = self.current
        fields = {
            "height": quote.height,
            "own": [*quote.own.items()],
            "closed": [*quote.closed.items()],
            "prices": quote.prices,
            "written": {name: _encode_write(write) for name, write in quote.written.items()},
        }
        return json.dumps(fields).encode()

    def check(self, first: bytes) -> None:
        """Raise `LimitMissed` if the current quote is worse than `first`, beyond the slippage.

        Raises `DecodeError` for a damaged quote.
        """
        written = {n: replace(w, place=_name_place(w)) for n, w in self.current.written.items()}
        self.compare(_decode_quote(first), replace(self.current, written=written))


def check_action(first: Quoted, current: Quoted, *, label: str, slippage: int) -> None:
    """Compare the quotes of one action, as a call does when it is built again."""
    if not first.is_partly_filled(current) or slippage != SLIPPAGE:
        first.check(current, label, slippage, CAUSE_SINCE_FIRST_PSBT)
    check_rises(first, current, label, slippage)


def _name_place(write: Written) -> str:
    assert isinstance(write.place, tuple)
    return " ".join(map(str, write.place))


def _encode_write(write: Written) -> dict[str, Any]:
    return {
        "value": None if write.change is None else write.value,  # only numbers are compared
        "change": write.change,
        "is_own": write.is_own,
        "is_update": write.is_update,
        "place": _name_place(write),
        "key": write.key,
        "serial": write.serial,
        "counters": dict(write.counters),
    }


def _decode_quote(raw: bytes) -> Quoted:
    try:
        fields = json.loads(raw)
        return Quoted(
            fields["height"],
            own={(receiver, token): units for (receiver, token), units in fields["own"]},
            others={},
            fields={},
            written={name: Written(**write) for name, write in fields["written"].items()},
            closed={(coin, name): number for (coin, name), number in fields["closed"]},
            prices=tuple(fields["prices"]),
        )
    except (ValueError, TypeError, KeyError) as exc:
        raise DecodeError(
            "the stored limits of this call's first PSBT are corrupt",
            hint=_DAMAGED_LIMITS_HINT,
        ) from exc
