"""For each built-in invariant, how an author states that what it forbids is intended."""

from __future__ import annotations

from grail.contract.audit import collecting, thief
from grail.contract.audit.invariant import NO_LOCK, has_worth_method
from grail.contract.held import Pooled, is_invariant

_WORTH = (
    "if the shares own more or less than the pool holds, as with loans or fees, return their total "
    "from a method worth()"
)

_INTENTS = {
    "owners_keep_their_coins": "others may take a coin, as in a liquidation or after a deadline",
    "owners_keep_the_pool": "others may be paid, as with a reward or a prize",
    "owners_keep_their_role": "others may replace an owner, as after a vote or a timeout",
    "shares_keep_their_worth": "a share may lose worth, as with a bad debt or a fee paid in shares",
    "prices_are_signed": "older prices or other oracles are acceptable",
    "messages_are_signed": "anybody's key may sign",
    "messages_work_once": "a message may be used again, as an order that is filled in parts",
    thief.INVARIANT_NAME: "callers may gain by moving this price",
    collecting.INVARIANT_NAME: "newcomers may share a waiting payment",
    NO_LOCK: "no real amounts can be so large",
}


def list_intent_hints(app: type[Pooled], name: str) -> tuple[str, ...]:
    """Return the lines below the alarm of a built-in invariant. The app's own have none."""
    if is_invariant(getattr(app, name, None)):
        return ()
    hints = (
        f"if {_INTENTS[name]}, state when:",
        f"to replace this promise, write an @invariant {name}",
    )
    if name == "shares_keep_their_worth" and not has_worth_method(app):
        return _WORTH, *hints
    return hints
