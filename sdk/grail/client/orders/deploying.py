"""Prepares the deploy of a desk, or says why an exchange cannot have one."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from grail.apps.orders.rules import DeskClass, make_desk_class
from grail.client.exchanges.market import COARSE_UNITS, Quotes, Run
from grail.client.orders.fill_size import count_fill_values
from grail.client.orders.reader import TOKEN_FIELDS
from grail.contract.app_class.interfaces.signatures import uses_app_values
from grail.contract.execution.merging.running import TooManyPaths
from grail.contract.language.over_limit import OverLimit
from grail.contract.pooled_app import PooledApp
from grail.errors import GrailError, InvalidInput
from grail.protocol.charms.bundle import MAX_FACTS

TRIAL_SENDER = b"\x51\x20" + bytes(32)
"""Stands for the desk's script before its deploy."""

_INTERFACE_REASON = "it uses an app behind an interface, which an action with orders cannot do"


def build_desk(exchange_class: type, market: Quotes) -> PooledApp:
    """Return the argument of `wallet.deploy`. `market` is the exchange for `TRIAL_SENDER`."""
    for run in iter_trial_runs(market):
        if run.is_costly:
            raise InvalidInput(
                f"{market.name} cannot have an order desk: a trade also costs sats or a third "
                "token, which an order does not hold",
                hint="call the exchange's action directly",
            )
        if extras := [*run.other_tokens, *(["sats"] if run.rebate else [])]:
            raise InvalidInput(
                f"{market.name} cannot have an order desk: a trade also pays "
                f"{' and '.join(extras)}, which a desk cannot pass on to orders",
                hint="swap on the exchange directly",
            )
        if run.pays_to_sender:
            raise InvalidInput(
                f"{market.name} cannot have an order desk: it pays with to=tx.sender, and such a "
                "payment reaches a calling app only in a later transaction",
                hint="write tx.pay_out(token, amount) without to=, and deploy the exchange again",
            )
    pair = zip(TOKEN_FIELDS, market.pair, strict=True)
    fields: dict[str, Any] = {name: token for name, token in pair if token != market.contract.token}
    fields["exchange"] = market.contract.token
    return make_desk_class(exchange_class)(**fields)


def iter_trial_runs(market: Quotes) -> Iterator[Run]:
    """Yield an accepted trade in each direction, if any. An exchange may limit a trade's size."""
    for side, reserve in enumerate(market.reserves):
        units = max(reserve >> 4, COARSE_UNITS)
        while units:
            try:
                run = market.run(side, units)
            except GrailError:
                units >>= 4
            else:
                yield run
                break


def forecast_desk_error(exchange_class: type[PooledApp]) -> InvalidInput | None:
    """Return an error that compiling an exchange's desk would raise, if a quick check finds one."""
    if uses_app_values(exchange_class):
        return _make_unsuitable_error(exchange_class, _INTERFACE_REASON)
    if (count := count_fill_values(exchange_class)) > MAX_FACTS:
        reason = f"a fill reads and writes at least {count} values, expected at most {MAX_FACTS}"
        return _make_unsuitable_error(exchange_class, reason, OverLimit)
    return None


def _make_unsuitable_error(
    exchange_class: type, reason: str, error_class: type[InvalidInput] = InvalidInput
) -> InvalidInput:
    return error_class(
        f"{exchange_class.__name__} cannot have an order desk: {reason}",
        hint="swap on the exchange directly",
    )


def explain_compile_error(app: type, error: InvalidInput) -> InvalidInput:
    """Reword the error of a desk's class, whose source the user cannot edit. Others stay."""
    if not isinstance(app, DeskClass):
        return error
    if isinstance(error, TooManyPaths):
        reason = "its trade has too many execution paths, and a fill needs a circuit for each"
    elif uses_app_values(app.exchange_class):
        reason = _INTERFACE_REASON
    else:
        reason = f"a fill that calls its trade does not compile ({error})"
    return _make_unsuitable_error(app.exchange_class, reason)
