"""Finds the `LiquidityActions` of a pool: in its class, or stored with its `AmountOf`.

Only a pool with shares is stored, because ranges need the class's functions.
"""

from __future__ import annotations

from typing import NamedTuple

from grail.contract.compiled.description import Description
from grail.contract.compiled.description_checks.liquidity import check_liquidity_actions
from grail.contract.language.liquidity_actions import (
    EXAMPLE,
    LiquidityActions,
    find_declared_liquidity,
)
from grail.errors import InvalidInput
from grail.wallet.amount_formatter import Declarations

_ADD_KEY = ".liquidity.add"
_REMOVE_KEY = ".liquidity.remove"
_LOCKED_KEY = ".liquidity.locked_shares"


class PoolRules(NamedTuple):
    """A declaration that fits its pool, and the number of the pool's shares that nobody owns."""

    declared: LiquidityActions
    locked_shares: int


def declare_liquidity(app: type, description: Description) -> Declarations:
    """Return what to store. Raises `InvalidInput` for a wrong declaration in the class's own body.

    A subclass may have changed the actions of an inherited one, and must still deploy.
    """
    try:
        declared, locked_shares = read_pool_rules(description.name, description, app, {})
    except InvalidInput:
        if any(isinstance(value, LiquidityActions) for value in vars(app).values()):
            raise
        return {}
    if declared.positions is not None:
        return {}
    return {_ADD_KEY: declared.add, _REMOVE_KEY: declared.remove, _LOCKED_KEY: str(locked_shares)}


def read_pool_rules(
    name: str, description: Description, app: type | None, stored: Declarations
) -> PoolRules:
    """Return the rules in a pool's class `app`, or else the stored ones. Raises `InvalidInput`."""
    if app is not None and (declared := find_declared_liquidity(app)) is not None:
        locked_shares = str(getattr(app, "locked_shares", 0))
    elif remove := stored.get(_REMOVE_KEY):
        declared = LiquidityActions(add=stored.get(_ADD_KEY), remove=remove)
        locked_shares = stored.get(_LOCKED_KEY) or ""
    elif app is None:
        raise InvalidInput(
            f"liquidity calls need the class of {name}, with its LiquidityActions",
            hint=f"open the pool with its class: net.app({name!r}, {description.name})",
        )
    else:
        raise InvalidInput(
            f"{name} does not declare how liquidity is added and removed",
            hint=f"write {EXAMPLE} in its class, which does not change the app's id",
        )
    check_liquidity_actions(description, declared)
    return PoolRules(declared, int(locked_shares) if locked_shares.isdecimal() else 0)
