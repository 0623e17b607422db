"""The options of real wallets that have no effect in a simulation."""

from __future__ import annotations

from grail.runtime.lazy_imports import NON_STANDARD_MODULES

__lazy_modules__ = NON_STANDARD_MODULES

import inspect
from collections.abc import Collection, Iterator, Mapping
from contextlib import contextmanager
from functools import cache
from typing import Any

from grail.calls.name_hints import find_keyword_hint
from grail.calls.user_warnings import warn
from grail.client.arguments.call_options import (
    USE_OPTIONS,
    SendOptions,
)
from grail.client.wallet import AsyncWallet
from grail.connection.connection import Connection
from grail.errors import InvalidInput, WrongArguments
from grail.user_input.quantities import read_optional_limit
from grail.wallet import fee_rates

IGNORED_OPTIONS = frozenset({"fee_rate", "fee_limit", "patience", "unconfirmed"})
"""Options of real wallets that a simulation takes and ignores, so that programs need no change."""


def resolve_fee_rate(requested_rate: object) -> int:
    """Return the sat/vB that a local chain would use. Raises `InvalidInput`."""
    rate = read_optional_limit(requested_rate, "sat/vB")
    if rate is None:
        return fee_rates.FEE_RATE
    fee_rates.check_fee_rate(
        rate, fee_rates.round_up_to_sat_per_vb(0), fee_rates.MAX_RATE, fee_rates.FEE_RATE
    )
    return rate


@contextmanager
def warn_of_rejection() -> Iterator[None]:
    """Turn a chain's error into a warning, for harmless input that simulations have accepted."""
    try:
        yield
    except InvalidInput as error:
        warn(UserWarning(f"only a simulation accepts this call: {error}; {error.hint}"))


def warn_of_ignored_options(options: Mapping[str, Any], call: str) -> None:
    """Warn of an ignored option that a chain's call of this name would reject."""
    if ignored := options.keys() & IGNORED_OPTIONS:
        with warn_of_rejection():
            if unknown := ignored.difference(_list_real_parameters(call)):
                raise WrongArguments(f"{call} has no option {min(unknown)}", hint="remove it")
            sending = SendOptions.read(**{name: options[name] for name in ignored & USE_OPTIONS})
            resolve_fee_rate(sending.fee_rate)


def check_ignored_options(options: Mapping[str, object], call: str) -> None:
    """Raise `InvalidInput` for an unknown option or an invalid fee, and warn of other mistakes."""
    if unknown := options.keys() - IGNORED_OPTIONS:
        hint = find_keyword_hint(call, options) or f"see help(alice.{call})"
        raise WrongArguments(f"{call}: {min(unknown)} is unknown", hint=hint)
    SendOptions.read(fee_rate=options.get("fee_rate"), fee_limit=options.get("fee_limit"))
    warn_of_ignored_options(options, call)


@cache
def _list_real_parameters(call: str) -> Collection[str]:
    return inspect.signature(
        getattr(AsyncWallet, call, None) or getattr(Connection, call)
    ).parameters
