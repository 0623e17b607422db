"""Mints and burns an own token in a method, for both tracing and concrete execution."""
# ruff: noqa: SLF001 -- a part of `Call`, whose public names belong to the app's author

from __future__ import annotations

from typing import Any

from grail.contract.app_class.utxo_classes import get_own_tokens
from grail.contract.datatypes.declarations.chosen_tokens import Chosen
from grail.contract.datatypes.own_tokens.fields import make_supply_field_name
from grail.contract.datatypes.values import where
from grail.contract.language.running import raise_misuse

NOT_OWN_TOKEN = "the app can mint and burn only its own tokens"  # noqa: S105 -- not a secret


def mint(tx: Any, token: object, units: Any, to: object) -> None:
    """Create units of an own token for the sender, or for the owner `to`."""
    ref, parts = _split_by_supply_field(tx, token, units)
    for name, part in parts.items():
        tx._set(tx.main_utxo, name, getattr(tx.main_utxo, name) + part)
    tx._deliver_payment(tx.main_utxo, ref, units, to)


def burn(tx: Any, token: object, units: Any) -> None:
    """Burn units of an own token, which the sender provides."""
    ref, parts = _split_by_supply_field(tx, token, units)
    for name, part in parts.items():
        tx.require(part <= getattr(tx.main_utxo, name), "more units than there are")
        tx._set(tx.main_utxo, name, getattr(tx.main_utxo, name) - part)
    tx._moved(tx.main_utxo, ref, 1, units, asked=True)


def _split_by_supply_field(tx: Any, token: object, units: Any) -> tuple[Any, dict[str, Any]]:
    """Return a token's ref, and how many of the units count in each field of a supply."""
    own_tokens = {
        name: getattr(tx.main_utxo, name) for name in get_own_tokens(tx._class_of(tx.main_utxo))
    }
    if not own_tokens:
        raise_misuse(
            "got token=, but the app has no token other than its shares",
            "omit token=, or declare another token: option: Token = grail.OwnToken()",
        )
    if not tx.in_action:
        raise_misuse(
            "`start` and `before` can mint and burn only the app's shares",
            "mint the other tokens in an action; use a bool field to allow only one call",
        )
    ref = tx._ref(token)
    tx._counted(units, ref)
    if not isinstance(ref, Chosen):
        field_names = [name for name, own_token in own_tokens.items() if tx._ref(own_token) == ref]
        tx.require(bool(field_names), NOT_OWN_TOKEN)
        return ref, {make_supply_field_name(name): units for name in field_names}
    matches = {
        make_supply_field_name(name): token == own_token for name, own_token in own_tokens.items()
    }
    is_own, *others = matches.values()
    for is_match in others:
        is_own |= is_match
    tx.require(is_own, NOT_OWN_TOKEN)
    return ref, {name: where(is_match, units, 0) for name, is_match in matches.items()}
