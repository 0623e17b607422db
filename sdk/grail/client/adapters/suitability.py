"""Says why an exchange cannot have an adapter, before one is paid for."""

from __future__ import annotations

from collections.abc import Callable

from grail.client.exchanges.market import Quotes
from grail.client.orders.deploying import iter_trial_runs
from grail.contract.compiled.description import Description
from grail.contract.compiled.description_checks.sales import list_swap_sales
from grail.contract.compiled.execution_paths import ExecutionPath
from grail.contract.compiled.input_sources import InputSources
from grail.errors import InvalidInput
from grail.protocol.charms.fact_list import Fact, Name


def check_trial_trades(market: Quotes) -> None:
    """Raise `InvalidInput` if a trade moves more than its two tokens, or pays `to=` its sender."""
    for run in iter_trial_runs(market):
        if run.pays_to_sender:
            raise _make_lost_payment_error(market.name)
        if run.is_costly:
            raise _make_extra_transfer_error(market.name, "costs sats or a third token")
        if extras := [*run.other_tokens, *(["sats"] if run.rebate else [])]:
            raise _make_extra_transfer_error(market.name, f"pays {' and '.join(extras)}")


def check_payees(exchange: Description, name: str) -> None:
    """Raise `InvalidInput` if any path of a trade pays `to=` its sender, also for a rare amount."""
    for sale in list_swap_sales(exchange, name):
        for path in sale.method.paths:
            if isinstance(path, ExecutionPath) and path.payments:
                payees = map(InputSources(path).find_input, (each.to for each in path.payments))
                if Fact(Name.SIGNER, (0,)) in payees:
                    raise _make_lost_payment_error(name)


def check_callee_payees(check_adapter_deploy: Callable[[], None], name: str) -> None:
    """Raise `InvalidInput` if an app that the exchange calls would pay `to=` the adapter.

    An adapter collects nothing, so the checks of its deploy reject every such payment.
    """
    try:
        check_adapter_deploy()
    except InvalidInput as exc:
        raise _make_lost_payment_error(name) from exc


def _make_lost_payment_error(name: str) -> InvalidInput:
    return InvalidInput(
        f"tx.swap cannot trade on {name}: it pays with to=tx.sender, and such a payment would "
        "stay at its adapter for ever",
        hint="write tx.pay_out(token, amount) without to=, and deploy the exchange again",
    )


def _make_extra_transfer_error(name: str, transfer: str) -> InvalidInput:
    return InvalidInput(
        f"tx.swap cannot trade on {name}: a trade also {transfer}, and tx.swap moves only two "
        "tokens",
        hint="declare a field of the exchange's class, and use tx.call",
    )
