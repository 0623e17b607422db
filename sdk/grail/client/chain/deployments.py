"""Checks a deploy and stores its files, before anything is paid."""

from __future__ import annotations

from grail.runtime.lazy_imports import NON_STANDARD_MODULES

__lazy_modules__ = NON_STANDARD_MODULES

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from inspect import cleandoc
from itertools import chain
from pathlib import Path
from typing import Any

import anyio

from grail.client.apps.amount_declarations import read_declarations
from grail.client.apps.record_defaults import store_record_defaults
from grail.client.arguments.app_arguments import Arguments
from grail.client.arguments.deploy_arguments import (
    DeployArguments,
)
from grail.client.arguments.list_arguments import find_deploy_lists
from grail.client.async_app import (
    AsyncDeployedApp,
)
from grail.client.chain.apps import (
    children,
    known_adapters,
    local_trust,
    own_tokens,
    related_apps,
)
from grail.client.chain.apps.uploading import NOWHERE
from grail.client.chain.exchanges.markets import list_markets
from grail.client.chain.find_app import store_return_types
from grail.client.chain.maps.owner_scripts import store_owner_scripts
from grail.client.chain.tracing.rule_lines import store_rule_lines
from grail.client.keys import folder
from grail.client.lists.entries import ParsedEntries
from grail.client.maps import first_entries
from grail.client.prices.interchangeable import check_prices_distinct
from grail.contract.app_class.call import DEPLOY
from grail.contract.app_class.interfaces.signatures import find_child_classes
from grail.contract.app_class.swaps import EXCHANGE_FIELD, is_adapter_class
from grail.contract.app_class.utxo_classes import get_own_tokens
from grail.contract.compiled.description import SATS, Description, Method
from grail.contract.datatypes.abi.composites import PriceType
from grail.contract.pooled_app import PooledApp
from grail.errors import InvalidInput
from grail.payments.checks import stored_apps
from grail.payments.send import Payer
from grail.payments.session import Session
from grail.protocol.charms.app import Contract
from grail.types import Txid
from grail.user_input.quantities import has_amount_text


@dataclass(frozen=True)
class Deployment:
    """A checked deploy, before anything is stored or paid.

    - `packed`: the description's bytes, if the first entries of `maps` were packed with it.
    - `minters`: the description of the apps that mint its own tokens, if it has any.
    - `family`: the apps that it can deploy, at any depth.
    - `callees`: the stored numbers of the apps that hosts must have before it is paid.
    """

    app: type[PooledApp]
    description: Description
    arguments: Arguments
    maps: Sequence[ParsedEntries]
    packed: bytes | None
    minters: Sequence[Description]
    family: Sequence[Description]
    callees: Sequence[int]


async def read_deployment(
    session: Session,
    app: type[PooledApp],
    description: Description,
    values: Mapping[str, object],
    options: Mapping[str, object],
) -> Deployment:
    """Read a deploy's values, check them against the chain, and warn of likely mistakes."""
    from grail.contract.pipeline.pooled_compiler import describe

    tokens = get_own_tokens(app)
    minters = [*map(describe, {token.minter for token in tokens.values()})]
    description = AsyncDeployedApp(session, description, NOWHERE).with_class(app)
    handle = AsyncDeployedApp(session, description, NOWHERE)
    if first_entries.find_deploy_maps(description) or find_deploy_lists(description):
        await session.refresh()  # a list's cells may name a new token
    else:
        await refresh_for_amounts(handle, description.get_method(DEPLOY), values)
    parsed = DeployArguments.from_values(app, handle.reader, values, options)
    placeholder_ids = {field: index for index, field in enumerate(tokens, 1)}
    arguments = own_tokens.with_token_ids(parsed.arguments, placeholder_ids)  # until they exist
    app_fields = {field: type_ for field, type_ in description.apps.items() if field not in tokens}
    await related_apps.check_app_field_classes(
        session, app, replace(description, apps=app_fields), arguments.private
    )
    await related_apps.check_app_value_interfaces(session, app, arguments.private)
    await handle.check_app_arguments(description.get_method(DEPLOY), arguments)  # those of `start`
    maps = await anyio.to_thread.run_sync(parsed.read_maps)
    maps = handle.reader.check_lists(maps, arguments)
    pays_in = first_entries.can_deploy_pay_in(description)
    first_entries.report_entries(
        [*parsed.lists, *maps], session.ledger.find_owner_script, pays_in=pays_in
    )
    packed = None
    if maps:
        description, packed = await anyio.to_thread.run_sync(
            first_entries.pack_with_entries, description, maps
        )
        handle = AsyncDeployedApp(session, description, NOWHERE)
    exchanges = await list_markets(session) if parsed.has_first_price else ()
    parsed.warn_of_terms(lambda: handle.first_shares(arguments), exchanges)
    family = children.describe_descendants(app, description)
    callees = [arguments.private[field] for field in app_fields if pays_in]
    return Deployment(app, description, arguments, maps, packed, minters, family, callees)


def check_family_prices(session: Session, deployment: Deployment) -> None:
    """Raise `InvalidInput` if a new app, or one that it deploys, cannot tell two prices apart."""
    from grail.contract.pipeline.pooled_compiler import trace_trials

    def check(app: Any, description: Description, values: Mapping[str, int]) -> None:
        declarations = read_declarations(app, description, is_new=True)
        check_prices_distinct(description, declarations, values, lambda: trace_trials(app).runs)
        child_vks = description.compiled.bundle.children
        by_name = {each.name: each for each in deployment.family if each.compiled.vk in child_vks}
        for child_class in find_child_classes(app) if by_name else ():
            if child := by_name.get(child_class.__name__):
                check(child_class, child, {})

    values = {**deployment.arguments.private, SATS: session.labels.zkbtc.fe}
    check(deployment.app, deployment.description, values)


def compile_class(
    app: type[PooledApp], *, progress: bool = True, is_new: bool = True
) -> Description:
    """Compile a class. One that `is_new` also gets the checks of a first deploy."""
    from grail.contract.pipeline.pooled_compiler import describe, describe_for_deploy  # slow import

    try:
        return (describe_for_deploy if is_new else describe)(app, progress=progress)
    except InvalidInput as error:
        from grail.client.orders.deploying import explain_compile_error

        if (explained := explain_compile_error(app, error)) is error:
            raise
        raise explained from error


async def refresh_for_amounts(app: AsyncDeployedApp, method: Method, *values: object) -> None:
    """Read the chain if an argument may be an amount of a new token, or a standing price."""
    types = method.types.values()
    needs_state = any(type_.children or isinstance(type_, PriceType) for type_ in types)
    if needs_state or has_amount_text(*values):
        await app.session.refresh()


def get_adapted_exchange(session: Session, adapter: Deployment) -> Contract:
    """Return the exchange that the deploy of an adapter names."""
    token = session.ledger.find_token(adapter.arguments.private[EXCHANGE_FIELD])
    if token is None:
        raise InvalidInput("the exchange's deploy has just been undone", hint="deploy it again")
    return token.contract


async def attach_keys(
    wallet: Payer, deployment: Deployment, adapters: Sequence[Deployment], ceremony: Path
) -> tuple[Deployment, list[Deployment]]:
    """Give the app, its minters, its descendants and its adapters the keys of a ceremony."""
    adapter_rules = {adapter.app: adapter.description for adapter in adapters}
    apps = [deployment.description, *deployment.minters, *deployment.family]
    description, *others = await folder.attach_ceremony_keys(
        [*apps, *adapter_rules.values()], ceremony, show_progress=wallet.shown
    )
    minters = others[: len(deployment.minters)]
    description, *family = children.link_child_vks(
        [description, *others[len(minters) : len(apps) - 1]]
    )
    keyed_rules = dict(zip(adapter_rules, others[len(apps) - 1 :], strict=True))
    return (
        replace(deployment, description=description, minters=minters, family=family),
        [replace(adapter, description=keyed_rules[adapter.app]) for adapter in adapters],
    )


async def store_app(handle: AsyncDeployedApp, deployment: Deployment, *, is_repeat: bool) -> None:
    """Store what this machine needs to use the app without its class."""
    from grail.contract.pipeline.pooled_compiler import pack_description

    session = handle.session
    app = deployment.app
    description = deployment.description
    vk = description.compiled.vk
    if session.known_apps.get_description(vk) is None:
        raw = deployment.packed or await anyio.to_thread.run_sync(pack_description, description)
        session.known_apps.save_app(description.compiled.bundle, raw)
    await children.store_descriptions(session, [*deployment.family, *deployment.minters])
    if not is_repeat:
        await _check_hosts_can_store(
            session, [description, *deployment.minters], deployment.callees
        )
    store_return_types(session, description)
    store_record_defaults(session.store, description, handle.reader)
    children.store_family_declarations(session, app, description, deployment.family)
    local_trust.record_deploy(session, description, app)
    if is_adapter_class(app):
        known_adapters.record_adapter_vk(session, get_adapted_exchange(session, deployment).vk, vk)
    store_rule_lines(session.store, description)
    numbers = deployment.arguments.flatten().values()
    store_owner_scripts(session, vk, deployment.maps, numbers)
    session.known_apps.save_docstring(vk, cleandoc(vars(app).get("__doc__") or ""))


async def _check_hosts_can_store(
    session: Session, descriptions: Sequence[Description], callees: Sequence[int]
) -> None:
    """Raise unless enough hosts have capacity for the new apps, and store the `callees`."""
    files = (
        session.known_apps.list_family_files(
            description.compiled.bundle, Txid(bytes(32)), with_keys=True
        )
        for description in descriptions
    )
    await stored_apps.check_storage_capacity(session, [*chain(*files)])
    tokens = filter(None, map(session.ledger.find_token, callees))
    await stored_apps.ensure_apps_stored(session, (token.contract for token in tokens))
