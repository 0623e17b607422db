"""Separates a wallet's options from an app's arguments, as on every network."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import Any

from grail.calls.aliases import find_keyword_hint
from grail.display.user_input import limit
from grail.errors import WrongArguments

IGNORED_OPTIONS = frozenset({"fee_rate", "fee_limit", "patience", "unconfirmed"})
"""Options of real wallets that a simulation takes and ignores, so that programs need no change."""

USE_OPTIONS = IGNORED_OPTIONS | {"once", "slippage"}
DEPLOY_OPTIONS = IGNORED_OPTIONS | {"once", "name", "keys"}


def split_options(
    kwargs: Mapping[str, Any], option_names: Collection[str], parameters: Collection[str]
) -> tuple[dict[str, Any], dict[str, Any]]:
    """Return the options among keywords, and the rest. An app's own parameter wins."""
    options = {
        key: value for key, value in kwargs.items() if key in option_names and key not in parameters
    }
    return options, {key: value for key, value in kwargs.items() if key not in options}


def check_ignored_options(options: Mapping[str, object], call: str) -> None:
    """Raise `InvalidInput` for an option or a value that a real network would reject too."""
    if unknown := options.keys() - IGNORED_OPTIONS:
        hint = find_keyword_hint(call, options) or f"see help(alice.{call})"
        raise WrongArguments(f"{call}: {min(unknown)} is unknown", hint=hint)
    limit(options.get("fee_rate"), "sat/vB")
    limit(options.get("fee_limit"))
