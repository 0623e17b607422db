"""For each built-in invariant, how an author states that what it forbids is intended."""

from __future__ import annotations

from grail.auditing import collecting, locked_funds, losses, thief
from grail.contract.app_class.utxo_classes import MainUtxo
from grail.contract.audit.invariant import NO_LOCK, has_worth_method
from grail.contract.compiled.description_checks.sales import find_declared_trades
from grail.contract.datatypes.declarations.invariants import has_invariant
from grail.contract.datatypes.declarations.methods import is_invariant
from grail.contract.datatypes.own_tokens.identity import TOKEN_NAMES

_WORTH = (
    "If the shares own more or less than the app holds, as with loans or fees, return their total "
    "value from a method worth()."
)

_DECLARE_RESERVES = (
    "Check the accounting of these calls. If the app also holds fees or orders, declare what the "
    'shares own with Trades(.., reserves="METHOD"), and audit it again.'
)

_CHECK_RESERVES = (
    "Check the accounting of these calls: the app must hold the reserves that Trades declares, "
    "and they must not fall per share."
)

_OVERRIDE_EFFECT = "It replaces the built-in check. Start from this one:"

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
    locked_funds.INVARIANT_NAME: "these funds should stay, or the audit missed their way out",
    losses.UNPAID: "a trade may be free",
    losses.PROFIT: "the app gives something away, as a faucet or a keeper's reward does",
    losses.REPEAT: "a user may take this payout any number of times",
}


def is_built_in(name: str) -> bool:
    """Return whether a built-in invariant has this name."""
    return name in _INTENTS


def has_own_invariants(app: type[MainUtxo]) -> bool:
    """Return whether a class has an invariant that does more than override a built-in one."""
    return any(has_invariant(app, name) for name in dir(app) if not is_built_in(name))


def list_intent_hints(app: type[MainUtxo], name: str) -> tuple[str, ...]:
    """Return the lines below the alarm of a built-in invariant. The app's own have none."""
    if is_invariant(getattr(app, name, None)):
        return ()
    hints = (
        f"If this is intended ({_INTENTS[name]}), override the invariant.",
        f"To do so, write an @invariant {name}. {_OVERRIDE_EFFECT}",
    )
    if name == "shares_keep_their_worth" and not has_worth_method(app):
        return _choose_worth_hint(app), *hints
    return hints


def _choose_worth_hint(app: type[MainUtxo]) -> str:
    """`worth()` is one number, which does not fit shares of several reserves."""
    trades = find_declared_trades(app)
    if trades is None or TOKEN_NAMES & {trades.first, trades.second}:
        return _WORTH
    return _DECLARE_RESERVES if trades.reserves is None else _CHECK_RESERVES
