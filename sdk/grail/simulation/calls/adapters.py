"""Deploys the adapters of exchanges in a simulation."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from functools import partial
from typing import Any

from grail.apps.exchange.adapter import make_adapter_class
from grail.calls.block_hooks import pause_hooks
from grail.client.adapters.arguments import iter_exchange_arguments
from grail.client.adapters.fixed_swaps import check_exchange_tokens
from grail.client.adapters.naming import choose_adapter_name
from grail.client.adapters.suitability import check_callee_payees, check_payees, check_trial_trades
from grail.client.arguments.app_arguments import Arguments
from grail.client.orders.deploying import TRIAL_SENDER
from grail.contract.app_class.call import DEPLOY
from grail.contract.app_class.swaps import EXCHANGE_FIELD
from grail.contract.callee_checks.late_payments import may_pay_owner
from grail.contract.compiled.description_checks.sales import list_swap_sales
from grail.contract.datatypes.abi.types import prefix_errors
from grail.contract.pipeline.pooled_compiler import describe
from grail.contract.pooled_app import PooledApp
from grail.errors import InvalidInput
from grail.payments.operation import require_idempotency_keys
from grail.protocol.charms.app import script_fe
from grail.simulation.compiling import is_edited
from grail.simulation.engine import adapters
from grail.simulation.engine.world import AppState, Deployed, World, make_random_contract
from grail.simulation.guards import callee_checks
from grail.simulation.reading.markets import build_market


def build_adapter(world: World, exchange: AppState) -> PooledApp:
    """Return the argument of `deploy`. Raises `InvalidInput` for an unsuitable exchange."""
    exchange_class = exchange.app.plain.rules.app
    name = world.get_app_name(exchange.app)
    if is_edited(exchange.app):
        class_name = exchange_class.__name__
        raise InvalidInput(
            f"the adapter of {name} is compiled from its class, but {class_name} or a value that "
            "it reads has been edited since the deploy",
            hint=f"undo the edit, or deploy the exchange again from the current {class_name}",
        )

    check_trial_trades(build_market(world, exchange, script_fe(TRIAL_SENDER)))
    actions = [sale.method.name for sale in list_swap_sales(exchange.app.outline, name)]
    if may_pay_owner(exchange_class, actions):  # only then is it worth a compilation
        check_payees(describe(exchange_class, warns=False), name)
    adapter_class = make_adapter_class(exchange_class)
    if exchange.app.plain.uses_others:
        trial = Deployed(adapter_class, make_random_contract(), world.directory)
        numbers = {EXCHANGE_FIELD: exchange.share_token}
        check_callee_payees(partial(callee_checks.check_deploy, world, trial, numbers), name)
    fields: dict[str, Any] = {EXCHANGE_FIELD: world.directory.tokens[exchange.share_token]}
    return adapter_class(**fields)


class DeployAdapters:
    """The adapters of one deploy, by their exchanges' numbers: those that exist, and `missing`."""

    def __init__(self, world: World, app: Deployed, arguments: Arguments) -> None:
        """Raises `InvalidInput` for an argument on which `tx.swap` cannot trade."""
        self._world = world
        self._existing = dict[int, int]()
        self.missing = dict[int, PooledApp]()
        for path, number in iter_exchange_arguments(arguments):
            with prefix_errors(DEPLOY, path):
                exchange = adapters.get_exchange_state(world, number)
                if adapters.needs_adapter(exchange):
                    name = world.get_app_name(exchange.app)
                    tokens = adapters.name_traded_tokens(world, exchange)
                    check_exchange_tokens(
                        app.plain.rules.app, arguments.private, path, name, tokens
                    )
                if (adapter := adapters.find_adapter(world, exchange)) is not None:
                    self._existing[number] = adapter.share_token
                elif number not in self.missing:
                    self.missing[number] = build_adapter(world, exchange)

    def deploy_missing(self, deploy: Callable[..., Any]) -> Mapping[int, int]:
        """Return the numbers of all adapters. An interrupted deploy's repeat finds them."""
        world = self._world
        numbers = dict(self._existing)
        with pause_hooks(), require_idempotency_keys(required=False):
            for exchange, adapter in self.missing.items():
                name = choose_adapter_name(world.labels, world.directory.tokens[exchange])
                numbers[exchange] = deploy(adapter, name=name).token.fe
        return numbers
