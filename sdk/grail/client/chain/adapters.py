"""Finds out on a chain which exchanges need an adapter, and which adapters must be deployed."""

from __future__ import annotations

from functools import partial

from grail.apps.pool.rules import Pool
from grail.client.adapters.arguments import iter_exchange_arguments
from grail.client.arguments.app_arguments import Arguments
from grail.client.async_app import AsyncDeployedApp
from grail.client.chain.app_reader import AppReader
from grail.client.chain.apps import callee_checks, known_adapters, related_apps
from grail.client.chain.apps.program_classes import list_exchange_classes_named
from grail.client.chain.deployments import (
    Deployment,
    compile_class,
    get_adapted_exchange,
    read_deployment,
    store_app,
)
from grail.client.chain.exchanges.markets import build_circuit_market
from grail.client.chain.find_app import find_app, find_app_class
from grail.client.chain.multipart_deploys import AdapterTerms
from grail.contract.app_class.call import DEPLOY
from grail.contract.app_class.swaps import EXCHANGE_FIELD, TRADE_SIGNATURE
from grail.contract.compiled.description_checks.sales import list_swap_sales
from grail.contract.datatypes.abi.types import prefix_errors
from grail.contract.pooled_app import PooledApp
from grail.draft.interfaces import name_traded_tokens
from grail.errors import InvalidInput
from grail.payments.checks import stored_apps
from grail.payments.send import Payer
from grail.payments.session import Session
from grail.protocol.charms.app import Contract


async def open_exchange(session: Session, contract: Contract) -> AsyncDeployedApp:
    """Open an app on which `tx.swap` can trade, perhaps by an adapter. Raises `InvalidInput`."""
    await session.refresh()
    if await related_apps.fetch_description(session, contract, with_bundle=True) is None:
        raise InvalidInput(
            f"got {session.labels.format_token(contract.token)}, "
            "expected an exchange of this network",
            hint="pass the result of deploy() or create_pool(), or its name",
        )
    exchange = await find_app(session, contract)
    exchange.get_chain_state()  # raises if its deploy was undone
    if needs_adapter(exchange):
        list_swap_sales(exchange.description, exchange.name)
    return exchange


async def open_unadapted_exchanges(
    session: Session, app: type[PooledApp], arguments: Arguments
) -> dict[str, AsyncDeployedApp]:
    """Check a deploy's exchanges, and return each that needs an adapter by its first argument."""
    from grail.client.adapters.fixed_swaps import check_exchange_tokens  # loads the compiler

    exchanges = dict[str, AsyncDeployedApp]()
    for path, number in iter_exchange_arguments(arguments):
        await session.refresh()
        with prefix_errors(DEPLOY, path):
            if (token := session.ledger.find_token(number)) is None:
                raise InvalidInput(
                    "got an app of another network, or one whose deploy was undone",
                    hint="pass an exchange of this network: net.app(name)",
                )
            exchange = await open_exchange(session, token.contract)
            if not needs_adapter(exchange):
                continue
            tokens = name_traded_tokens(exchange.get_chain_state(), exchange.name)
            check_exchange_tokens(app, arguments.private, path, exchange.name, tokens)
        if all(other.contract != exchange.contract for other in exchanges.values()):
            exchanges[path] = exchange
    return exchanges


def needs_adapter(exchange: AsyncDeployedApp) -> bool:
    """Whether an app's class does not derive from `grail.Exchange`."""
    return TRADE_SIGNATURE not in exchange.description.offers


async def choose_adapter_class(exchange: AsyncDeployedApp) -> type[PooledApp]:
    """Return the class of an exchange's adapter. Raises `InvalidInput` if it can have none."""
    from grail.apps.exchange.adapter import make_adapter_class  # these load the compiler
    from grail.client.adapters.suitability import check_payees, check_trial_trades
    from grail.client.orders.deploying import TRIAL_SENDER
    from grail.contract.app_class.old_swaps import suggest_partial_swaps

    check_payees(exchange.description, exchange.name)
    check_trial_trades(build_circuit_market(exchange, exchange.get_chain_state(), TRIAL_SENDER))
    class_name = exchange.description.name
    if (exchange_class := await find_exchange_class(exchange)) is None:
        upgrade_step = suggest_partial_swaps(list_exchange_classes_named(class_name))
        raise InvalidInput(
            f"the adapter of {exchange.name} is compiled from its class, but this program has no "
            f"class {class_name} with the same rules",
            hint=f"{upgrade_step}import {class_name} as it was deployed. In a shell, first run "
            f"`grail app adapt {exchange.name} --class FILE:{class_name}`",
        )
    return make_adapter_class(exchange_class)


async def find_exchange_class(exchange: AppReader) -> type[PooledApp] | None:
    """Return the class of this program, or of the gallery, that compiles to an exchange's id."""
    if exchange.contract.vk == exchange.session.apps.pool.vk:
        return Pool
    candidates = list_exchange_classes_named(exchange.description.name)
    return await find_app_class(exchange.session, exchange.contract, candidates)


async def read_adapters(
    wallet: Payer, deployment: Deployment, *, has_keys: bool
) -> tuple[list[AdapterTerms], list[Deployment]]:
    """Return the adapters of a deploy that this machine knows, and the deploys of the others.

    Raises `InvalidInput` for an argument on which `tx.swap` cannot trade.
    """
    session = wallet.session
    exchanges = await open_unadapted_exchanges(session, deployment.app, deployment.arguments)
    known_terms = list[AdapterTerms]()
    deployments = list[Deployment]()
    for path, exchange in exchanges.items():
        known = known_adapters.find_known_adapter(session, exchange.contract, has_ceremony=False)
        if known is None or has_keys:
            with prefix_errors(DEPLOY, path):
                deployments.append(await read_adapter(wallet, exchange))
        else:
            await stored_apps.ensure_apps_stored(session, [known])
            known_terms.append(
                AdapterTerms(str(exchange.contract.token.fe), known.vk, known.identity)
            )
    return known_terms, deployments


async def read_adapter(wallet: Payer, exchange: AsyncDeployedApp) -> Deployment:
    """Compile and check the deploy of an exchange's adapter."""
    from grail.client.adapters.suitability import check_callee_payees  # loads the compiler

    app = await choose_adapter_class(exchange)
    description = compile_class(app, progress=wallet.shown)
    values = {EXCHANGE_FIELD: exchange.contract.token}
    adapter = await read_deployment(wallet.session, app, description, values, {})
    methods = exchange.description.methods.values()
    if any(method.routes or method.has_requests for method in methods):
        check = partial(callee_checks.check_deploy, wallet.session, app, adapter.arguments.private)
        check_callee_payees(check, exchange.name)
    return adapter


async def plan_adapter(session: Session, adapter: Deployment) -> AdapterTerms:
    """Store a compiled adapter, and look for an app with exactly its rules, keys and exchange.

    Raises `ChainFull` if the only such app is another user's, and is not in a block yet.
    """
    vk = adapter.description.compiled.vk
    handle = AsyncDeployedApp(session, adapter.description, Contract(bytes(32), vk))
    await store_app(handle, adapter, is_repeat=False)
    await session.refresh()  # the ledger may only now have the rules to check such apps
    exchange = get_adapted_exchange(session, adapter)
    if (existing := known_adapters.find_adapter(session, exchange, [vk])) is not None:
        await stored_apps.ensure_apps_stored(session, [existing])
        known_adapters.give_name(session, exchange, existing)
    else:
        known_adapters.check_no_adapter_pending(session, exchange, vk)
    return AdapterTerms(str(exchange.token.fe), vk, None if existing is None else existing.identity)
