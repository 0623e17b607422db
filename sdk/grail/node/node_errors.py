"""Recognises those errors of Bitcoin Core that have no error code of their own, by their text.

Each text is listed with the versions that use it. `tests/e2e/processes/test_node_words.py` makes a
real node send each of these messages.
"""

from __future__ import annotations

import re
from dataclasses import dataclass

NO_ROOM = "no room"
"""The chain of unconfirmed transactions is too long to add another transaction."""

TOO_LITTLE = "too little"
"""The fee is below the node's minimum. The message contains the fee, then the minimum."""

PRUNED = "pruned"
"""The node has deleted the requested block."""

OVERLOADED = "overloaded"
"""The node has too many requests at once. This answer is plain text, not JSON."""

TIME_TOO_NEW = "time too new"
"""The next block's timestamp would be over two hours ahead of the node's clock."""


@dataclass(frozen=True, slots=True)
class Wording:
    """The text by which Bitcoin Core reports an error, in major versions `first` to `last`."""

    meaning: str
    text: re.Pattern[str]
    first: int = 0
    last: int | None = None


WORDINGS = (
    Wording(NO_ROOM, re.compile("too-long-mempool-chain"), last=30),
    Wording(NO_ROOM, re.compile("package-mempool-limits"), 22, 30),
    Wording(NO_ROOM, re.compile("too-large-cluster"), 31),
    Wording(TOO_LITTLE, re.compile(r"mempool min fee not met, (\d+) < (\d+)")),
    Wording(TOO_LITTLE, re.compile(r"min relay fee not met, (\d+) < (\d+)")),
    Wording(PRUNED, re.compile(r"Block not available \(pruned data\)")),
    Wording(OVERLOADED, re.compile("Work queue depth exceeded")),
    Wording(TIME_TOO_NEW, re.compile("time-too-new")),
)


def reports_error(said: object, meaning: str) -> bool:
    """Whether a message, or an error that quotes a message, reports the error `meaning`."""
    return any(w.text.search(str(said)) for w in WORDINGS if w.meaning == meaning)


def least_fee(said: object) -> int | None:
    """The minimum fee in sats, if the node rejected a fee as too low. Otherwise None."""
    matches = (w.text.search(str(said)) for w in WORDINGS if w.meaning == TOO_LITTLE)
    return next((int(match[2]) for match in matches if match), None)
