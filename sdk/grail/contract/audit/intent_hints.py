"""For each built-in invariant, how an author states that what it forbids is intended."""

from __future__ import annotations

from collections.abc import Callable
from typing import NamedTuple

from grail.contract.audit import collecting, losses, thief
from grail.contract.audit.invariant import NO_LOCK, Step, has_worth_method
from grail.contract.audit.search import Search
from grail.contract.audit.steps import is_gain
from grail.contract.held import Pooled, is_invariant

_WORTH = (
    "If the shares own more or less than the app holds, as with loans or fees, return their total "
    "from a method worth()."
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
    losses.UNPAID: "a trade may be free",
    losses.PROFIT: "the app gives something away, as a faucet or a keeper's reward does",
    losses.REPEAT: "a user may take this payout any number of times",
}


class _Override(NamedTuple):
    """A weaker invariant, which limits an effect to some actions."""

    effect: str
    has_effect: Callable[[Step], bool]
    absence: str
    """The code for `not has_effect(step)`."""


_FREE_PAYOUT = _Override(
    "pay a caller who pays nothing",
    lambda step: is_gain(step.flows(step.sender)),
    "min(step.flows(step.sender)) < 0 or max(step.flows(step.sender)) == 0",
)

_PAYOUT = _Override(
    "pay their caller",
    lambda step: max(step.flows(step.sender)) > 0,
    "max(step.flows(step.sender)) <= 0",
)

_OVERRIDES = {
    losses.UNPAID: _FREE_PAYOUT,
    losses.PROFIT: _FREE_PAYOUT,
    losses.REPEAT: _FREE_PAYOUT,
    "owners_keep_the_pool": _PAYOUT,
    "owners_keep_their_coins": _PAYOUT,
    "owners_keep_their_role": _Override(
        "change the owners",
        lambda step: step.after.all_owners != step.before.all_owners,
        "self.all_owners == step.before.all_owners",
    ),
    "shares_keep_their_worth": _Override(
        "mint shares",
        lambda step: step.after.shares > step.before.shares,
        "self.shares <= step.before.shares",
    ),
}


def list_intent_hints(app: type[Pooled], name: str) -> tuple[str, ...]:
    """Return the lines below the alarm of a built-in invariant. The app's own have none."""
    if is_invariant(getattr(app, name, None)):
        return ()
    hints = (
        f"If this is intended ({_INTENTS[name]}), override the invariant.",
        f"To do so, write an @invariant {name}. Paste this one, and add your own limits:",
    )
    if name == "shares_keep_their_worth" and not has_worth_method(app):
        return _WORTH, *hints
    return hints


def write_declaration(search: Search, name: str) -> str:
    """Return a method that overrides a built-in invariant, and allows the calls of this search."""
    body = [f'"""Intended: {_INTENTS[name]}."""', "return True"]
    if override := _OVERRIDES.get(name):
        actions = [n for n in ("", *search.generator.actions) if _has_effect(search, n, override)]
        body = [f'"""No actions {override.effect}."""']
        if actions:
            quoted = ", ".join(f'"{action}"' for action in actions)
            body = [
                f'"""Only these actions {override.effect}."""',
                f"if step.action in [{quoted}]:",
                "    return True",
            ]
        body.append(f"return {override.absence}")
    return "\n    ".join((f"@grail.invariant\ndef {name}(self, step):", *body))


def _has_effect(search: Search, action: str, override: _Override) -> bool:
    chain = search.chain
    for node, step in search.accepted.get(action, ()):
        result = chain.execute(step, node.state)
        before, after = map(chain.get_visible_state, (node.state, result.state))
        if override.has_effect(Step(chain, step, before, after, result)):
            return True
    return False
