"""Separates a wallet's options from an app's arguments, as on every network."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import Any

from grail.display.user_input import limit
from grail.errors import WrongArguments

WITHOUT_EFFECT = frozenset({"fee_rate", "fee_limit", "patience", "unconfirmed"})
"""Options of real wallets that a simulation takes and ignores, so that programs need no change."""

OF_USE = WITHOUT_EFFECT | {"once", "slippage"}
OF_DEPLOY = WITHOUT_EFFECT | {"once", "name", "keys"}


def split(
    named: Mapping[str, Any], options: Collection[str], parameters: Collection[str]
) -> tuple[dict[str, Any], dict[str, Any]]:
    """Return the options among keywords, and the rest. An app's own parameter wins."""
    found = {key: value for key, value in named.items() if key in options and key not in parameters}
    return found, {key: value for key, value in named.items() if key not in found}


def ignore(options: Mapping[str, object], call: str) -> None:
    """Raise `InvalidInput` for an option that no network has, or a value that none takes."""
    if unknown := options.keys() - WITHOUT_EFFECT:
        raise WrongArguments(f"{call}: {min(unknown)} is unknown", hint=f"see help(alice.{call})")
    limit(options.get("fee_rate"), "sat/vB")
    limit(options.get("fee_limit"))
