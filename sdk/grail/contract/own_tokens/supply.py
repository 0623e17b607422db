"""Mints and burns an own token in a method. Both ways to run a method share this."""
# ruff: noqa: SLF001 -- a part of `Call`, whose public names belong to the app's author

from __future__ import annotations

from typing import Any

from grail.contract.declarations.chosen_tokens import Chosen
from grail.contract.held import own_tokens_of
from grail.contract.own_tokens.fields import supply_field
from grail.contract.values import misused, where

NOT_OWN = "the app can mint and burn only its own tokens"


def mint(tx: Any, token: object, units: Any, to: object) -> None:
    """Create units of an own token for the sender, or for the owner `to`."""
    ref, parts = _parts(tx, token, units)
    for name, part in parts.items():
        tx._set(tx.pool, name, getattr(tx.pool, name) + part)
    tx._deliver(tx.pool, ref, units, to)


def burn(tx: Any, token: object, units: Any) -> None:
    """Burn units of an own token, which the sender provides."""
    ref, parts = _parts(tx, token, units)
    for name, part in parts.items():
        tx.require(part <= getattr(tx.pool, name), "more units than there are")
        tx._set(tx.pool, name, getattr(tx.pool, name) - part)
    tx._moved(tx.pool, ref, 1, units, asked=True)


def _parts(tx: Any, token: object, units: Any) -> tuple[Any, dict[str, Any]]:
    """Return a token's ref, and how many of the units count in each field of a supply."""
    own = {name: getattr(tx.pool, name) for name in own_tokens_of(tx._class_of(tx.pool))}
    if not own:
        misused(
            "got token=, but the app has no token beside its shares",
            "leave token= out, or declare one more token: option: Token = grail.OwnToken()",
        )
    if not tx.in_action:
        misused(
            "`start` and `before` can mint and burn only the app's shares",
            "mint the other tokens in an action; a bool field can keep it to one call",
        )
    ref = tx._ref(token)
    tx._counted(units, ref)
    if not isinstance(ref, Chosen):
        found = [name for name, each in own.items() if tx._ref(each) == ref]
        tx.require(bool(found), NOT_OWN)
        return ref, {supply_field(name): units for name in found}
    is_it = {supply_field(name): token == each for name, each in own.items()}
    first, *others = is_it.values()
    for each in others:
        first |= each
    tx.require(first, NOT_OWN)
    return ref, {name: where(each, units, 0) for name, each in is_it.items()}
