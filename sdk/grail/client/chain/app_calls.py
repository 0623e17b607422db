"""A wallet's methods for apps: deploy an app, and use it."""

from __future__ import annotations

from grail.runtime.lazy_imports import NON_STANDARD_MODULES

__lazy_modules__ = NON_STANDARD_MODULES

import warnings
from collections.abc import Collection, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from hashlib import sha256
from inspect import cleandoc
from itertools import chain
from pathlib import Path
from typing import Any, Protocol

import anyio

from grail.calls.open_payments import tracks_payments
from grail.client.apps.amount_declarations import read_declarations
from grail.client.apps.record_defaults import store_record_defaults
from grail.client.arguments.app_arguments import Arguments
from grail.client.arguments.call_options import (
    USE_OPTIONS,
    SendOptions,
    check_call_alone,
    check_options_unambiguous,
    check_preview_alone,
    list_keyword_parameters,
    read_slippage,
    split_options,
)
from grail.client.arguments.deploy_arguments import (
    DeployArguments,
    read_app_class,
    split_deploy_keywords,
)
from grail.client.arguments.list_arguments import find_deploy_lists
from grail.client.async_app import (
    ActionCall,
    AppAction,
    AppReceipt,
    AsyncDeployedApp,
    Preview,
)
from grail.client.chain.app_escrows import take_back
from grail.client.chain.apps import children, local_trust, own_tokens, related_apps
from grail.client.chain.apps.outdated_handles import record_deployed_class, release_name
from grail.client.chain.exchanges.markets import list_markets
from grail.client.chain.find_app import store_return_types
from grail.client.chain.keys import sending
from grail.client.chain.maps.owner_scripts import store_owner_scripts
from grail.client.chain.name_holders import NameGiver, check_name, find_replaced_holder
from grail.client.chain.orders.chosen_desks import read_desk_orders
from grail.client.chain.orders.desk_reader import ChainDeskReader
from grail.client.chain.own_token_deploys import (
    DeployTerms,
    NewApp,
    OwnTokenDeploy,
    drop_replaced_deploys,
)
from grail.client.chain.tracing.rule_lines import store_rule_lines
from grail.client.guards import old_handles
from grail.client.guards.names import NameKind
from grail.client.keys import folder
from grail.client.lists.entries import ParsedEntries
from grail.client.maps import first_entries
from grail.client.orders.views import OrderCancellation
from grail.client.prices.interchangeable import check_prices_distinct
from grail.contract.app_class.call import DEPLOY
from grail.contract.app_class.interfaces.constructors import check_no_constructor
from grail.contract.app_class.interfaces.signatures import find_child_classes
from grail.contract.app_class.utxo_classes import get_own_tokens
from grail.contract.compiled.description import SATS, Description, Method
from grail.contract.datatypes.abi.composites import PriceType
from grail.contract.datatypes.own_tokens.fields import make_token_names
from grail.contract.measure import recording
from grail.contract.pooled_app import PooledApp
from grail.errors import GrailError, InvalidInput
from grail.payments.checks import stored_apps
from grail.payments.operation import (
    check_has_idempotency_key,
    parse_idempotency_key,
)
from grail.payments.prepared_store import NewContract
from grail.payments.receipt import Receipt
from grail.payments.recovery import has_paid
from grail.payments.send import Payer
from grail.payments.session import Session
from grail.protocol.charms.app import App, Contract
from grail.quorum.app_uploads import AppFiles
from grail.types import Txid
from grail.user_input.quantities import SLIPPAGE, has_amount_text
from grail.wallet.account import WatchOnlyAccount

NOWHERE = Contract(bytes(32), bytes(32))
"""Placeholder for the contract of an app that is not deployed yet."""


class Deployer(NameGiver, Protocol):
    """The part of a wallet that `deploy` needs. `AsyncWallet` documents the methods."""

    async def made(self, receipt: Receipt, vk: bytes, name: str | None) -> App:
        """Return the token of the contract that a transaction created."""

    async def named(self, receipt: Receipt) -> dict[str, Any]:
        """Update a receipt to show a new token's name."""


@tracks_payments
async def use(
    wallet: Payer,
    /,
    action: ActionCall | AppAction | Preview | OrderCancellation,
    *args: object,
    fee_rate: int | None = None,
    fee_limit: int | None = None,
    slippage: int | str = SLIPPAGE,
    once: str | None = None,
    patience: float | None = None,
    **kwargs: object,
) -> AppReceipt:
    """Execute an action of an app: `alice.use(market.supply(100))`.

    The arguments may also follow the action: `alice.use(market.supply, 100)`. One amount may be
    "max", for the largest one that the app accepts and the wallet can pay.

    If another user changes the app first, the transaction is built again for the new state. The
    action is refused if its result is then more than `slippage` hundredths of a percent worse. If
    `action` is a preview, the result is compared with what the preview showed.

    On a chain, an exchange's action is rejected (PriceUnfair) if it loses over a tenth to its own
    price impact. A preview accepts that loss, and so does a `slippage` above it.

    `fee_rate` and `fee_limit` are the same as for `pay`.

    If the app has too many unconfirmed uses, this waits up to `patience` seconds for a block, and
    then raises `ChainFull`. Raises `Unsatisfied` if a rule of the app fails; the error names the
    rule's line. Also raises `InvalidInput`, `InsufficientFunds` and `Refused`.
    """
    if isinstance(action, ActionCall):  # else a wrong option adds a warning that it was never sent
        action = ActionCall.of(action, (), {})
    parameters: Collection[str] = ()
    if isinstance(action, AppAction):  # the app's keywords and the wallet's options come together
        check_options_unambiguous(action.method, len(args))
        parameters = list_keyword_parameters(action.method, len(args))
    keywords = _omit_none(fee_rate=fee_rate, fee_limit=fee_limit, once=once, patience=patience)
    keywords, kwargs = split_options(kwargs | keywords, USE_OPTIONS, parameters)
    once, fee_rate, fee_limit, patience = SendOptions.read(**keywords)
    slippage = read_slippage(slippage)
    if isinstance(action, OrderCancellation):
        check_call_alone("cancel", args, kwargs)
        desk = AppAction.checked(action.app.action("cancel")).app.for_wallet(wallet)
        await wallet.session.refresh()
        orders = await read_desk_orders(ChainDeskReader(desk))
        order_desk, order = orders.read_order(action.accept())
        desk = order_desk.for_wallet(wallet)
        if order.needs_take_back():
            receipt = await take_back(
                wallet, desk, order, fee_rate=fee_rate, fee_limit=fee_limit, once=once
            )
            fields = {name: getattr(receipt, name) for name in Receipt.__dataclass_fields__}
            return AppReceipt(**fields, app=desk.name, action="cancel")
        action = desk.action("cancel")(order)
    quote = None
    if isinstance(action, Preview) and type(action) is Preview:  # not that of a simulation
        check_preview_alone(args, kwargs)
        app_action = action.action
        arguments = action.arguments
        quote = action.quoted
        fee_rate = action.fee_rate if fee_rate is None else fee_rate
    else:
        call = ActionCall.of(action, args, kwargs)
        app_action = call.action
        await _refresh_for_amounts(app_action.app, app_action.method, call.given, call.named)
        reader = app_action.app.reader
        arguments = reader.read(app_action.method, call.given, call.named, allow_max=True)
    app = app_action.app.for_wallet(wallet)
    operation = await app.call(
        wallet, app_action.name, arguments, fee_limit=fee_limit, slippage=slippage, quoted=quote
    )
    return await app.send(wallet, operation, once=once, patience=patience, fee_rate=fee_rate)


def _omit_none(**options: object) -> dict[str, Any]:
    return {name: value for name, value in options.items() if value is not None}


async def _refresh_for_amounts(app: AsyncDeployedApp, method: Method, *values: object) -> None:
    """Read the chain if an argument may be an amount of a new token, or a standing price."""
    types = method.types.values()
    needs_state = any(type_.children or isinstance(type_, PriceType) for type_ in types)
    if needs_state or has_amount_text(*values):
        await app.session.refresh()


@tracks_payments
async def deploy(
    wallet: Deployer,
    app: type[PooledApp] | PooledApp,
    parameters: dict[str, object],
    *,
    name: str | None,
    fee_limit: int | None,
    once: str | None,
    fee_rate: int | None = None,
) -> AsyncDeployedApp:
    """Deploy an app. See `Wallet.deploy`."""
    app, constructor_values = read_app_class(app)
    # A repeat returns an app that exists, even if a new deploy of its class would be rejected.
    is_repeat = isinstance(once, str) and has_paid(wallet.session, wallet.account.script, once)
    if constructor_values is None and not is_repeat:
        check_no_constructor(app)
    description = _compile_class(app, progress=wallet.shown, is_new=not is_repeat)
    description = recording.record_deployment(app, description)
    keywords = parameters | _omit_none(name=name, fee_limit=fee_limit, once=once, fee_rate=fee_rate)
    options, values = split_deploy_keywords(app, description, constructor_values, keywords)
    name = options.get("name")
    once, fee_rate, fee_limit, _ = SendOptions.read(
        options.get("once"), options.get("fee_rate"), options.get("fee_limit")
    )
    ceremony = None if options.get("keys") is None else folder.read_folder_path(options["keys"])
    has_name_already = has_paid(wallet.session, wallet.account.script, once)
    previous_holder = None if has_name_already else await check_name(wallet, name, "app", once)
    deployed_class = old_handles.DeployedClass(app)
    step_key = _choose_step_key(wallet, app, once, has_keys=ceremony is not None)

    session = wallet.session
    if not is_repeat:
        read_declarations(app, description, is_new=True)  # before they are read with a warning
    deployment = await _read_deployment(session, app, description, values, options)
    if not is_repeat:
        _check_family_prices(session, deployment)
    if ceremony is not None:
        deployment = await _attach_keys(wallet, deployment, ceremony)
    vk = deployment.description.compiled.vk
    handle = AsyncDeployedApp(session, deployment.description, Contract(bytes(32), vk))
    await _store_app(handle, deployment, is_repeat=is_repeat)

    minters: dict[str, NewApp] = {}
    if deployment.minters:
        if not is_repeat:
            handle.first_shares(deployment.arguments)  # if `start` refuses, nothing is paid
            check_has_idempotency_key(once)
        minter = deployment.minters[0]
        terms = DeployTerms(
            vk, minter.compiled.vk, (*get_own_tokens(app),), name, once, fee_rate, fee_limit
        )
        if ceremony is None:  # Retry could not upload the ceremony's keys
            terms = terms.with_public_arguments(deployment.description, deployment.arguments)
        call = OwnTokenDeploy(wallet, handle, minter, deployment.arguments, terms, step_key)
        minters, receipt = await call.send()
    else:
        operation = await handle.call(
            wallet, DEPLOY, deployment.arguments, fee_limit=fee_limit, slippage=0
        )
        operation = replace(operation, creates=(NewContract(vk, name),))
        if not is_repeat:
            drop_replaced_deploys(wallet, deployment.description, name, once)
        receipt = await handle.send(wallet, operation, once=once, fee_rate=fee_rate)

    if deployment.arguments.decimals:  # the receipt needs them before the next refresh
        session.decimals_index.add([await session.known(receipt.txid)])
    handle.contract = (await _register_new_app(wallet, receipt, vk, name, previous_holder)).contract
    await _name_own_tokens(wallet, name, minters)
    record_deployed_class(handle, deployed_class)
    if handle.description.compiled.bundle.receives:  # only an app in the ledger can be an owner
        with suppress(GrailError):  # after an error, the user would deploy again
            await session.refresh()
    if name is not None:
        await wallet.named(receipt)
    new_apps = [(handle, receipt), *minters.values()][:2]  # minters share their files
    await _upload_apps(wallet, new_apps, deployment.family, has_keys=ceremony is not None)
    return handle


def _compile_class(
    app: type[PooledApp], *, progress: bool = True, is_new: bool = True
) -> Description:
    from grail.contract.pipeline.pooled_compiler import describe, describe_for_deploy  # slow import

    try:
        return (describe_for_deploy if is_new else describe)(app, progress=progress)
    except InvalidInput as error:
        from grail.client.orders.deploying import explain_compile_error

        if (explained := explain_compile_error(app, error)) is error:
            raise
        raise explained from error


def _choose_step_key(
    wallet: Deployer, app: type[PooledApp], once: str | None, *, has_keys: bool
) -> str | None:
    """Return the prefix of the idempotency keys for a deploy's first steps, if they need keys.

    Without a signer, each step ends the call, and its repeat must find the steps that are done.
    Raises `InvalidInput` for a deploy that `submit` could not finish.
    """
    if not isinstance(wallet.account, WatchOnlyAccount) or wallet.account.signer is not None:
        return None
    if has_keys:
        raise InvalidInput(
            "a deploy with keys= cannot be prepared, since it uploads them after it is sent",
            hint="pass a signer to net.import_wallet, or deploy from a wallet with a key",
        )
    if once is None and get_own_tokens(app):
        raise InvalidInput(
            f"{app.__name__} issues tokens, so its deploy takes several PSBTs and a `once` key",
            hint="add once=KEY or --once KEY. Then repeat the call after each submit, until the "
            "app is deployed",
        )
    return None if once is None else sha256(parse_idempotency_key(once).encode()).hexdigest()


async def register_submitted(
    wallet: Deployer, receipt: Receipt, contracts: Sequence[NewContract]
) -> None:
    """Name what a watch-only wallet's submitted call has created, and give the hosts its files."""
    session = wallet.session
    session.decimals_index.add([await session.known(receipt.txid)])
    files: dict[bytes, list[AppFiles]] = {}
    for new in contracts:
        creation = replace(receipt, txid=new.txid or receipt.txid)
        kind: NameKind = "token" if new.vk == session.apps.token.vk else "app"
        holder = find_replaced_holder(session, new.name, kind)
        await _register_new_app(wallet, creation, new.vk, new.name, holder)
        if bundle := session.known_apps.get_bundle(new.vk):
            files[new.vk] = session.known_apps.list_family_files(bundle, creation.txid)
    if new_files := [*chain(*files.values())]:
        await stored_apps.upload_apps(session, new_files, is_new=True)


@dataclass(frozen=True)
class _Deployment:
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


async def _read_deployment(
    session: Session,
    app: type[PooledApp],
    description: Description,
    values: Mapping[str, object],
    options: Mapping[str, object],
) -> _Deployment:
    """Read a deploy's values, check them against the chain, and warn of likely mistakes."""
    from grail.contract.pipeline.pooled_compiler import describe

    tokens = get_own_tokens(app)
    minters = [*map(describe, {token.minter for token in tokens.values()})]
    description = AsyncDeployedApp(session, description, NOWHERE).with_class(app)
    handle = AsyncDeployedApp(session, description, NOWHERE)
    if first_entries.find_deploy_maps(description) or find_deploy_lists(description):
        await session.refresh()  # a list's cells may name a new token
    else:
        await _refresh_for_amounts(handle, description.method(DEPLOY), values)
    parsed = DeployArguments.from_values(app, handle.reader, values, options)
    placeholder_ids = {field: index for index, field in enumerate(tokens, 1)}
    arguments = own_tokens.with_token_ids(parsed.arguments, placeholder_ids)  # until they exist
    app_fields = {field: type_ for field, type_ in description.apps.items() if field not in tokens}
    await related_apps.check_app_field_classes(
        session, replace(description, apps=app_fields), arguments.private
    )
    await related_apps.check_app_value_interfaces(session, app, arguments.private)
    maps = await anyio.to_thread.run_sync(parsed.read_maps)
    maps = handle.reader.check_lists(maps, arguments)
    pays_in = first_entries.can_deploy_pay_in(description)
    first_entries.report_entries(
        [*parsed.lists, *maps], session.ledger.owner_script, pays_in=pays_in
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
    return _Deployment(app, description, arguments, maps, packed, minters, family, callees)


def _check_family_prices(session: Session, deployment: _Deployment) -> None:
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


async def _attach_keys(wallet: Deployer, deployment: _Deployment, ceremony: Path) -> _Deployment:
    """Give the app, its minters and its descendants the keys of a ceremony."""
    description, *others = await folder.attach_ceremony_keys(
        [deployment.description, *deployment.minters, *deployment.family],
        ceremony,
        show_progress=wallet.shown,
    )
    minters = others[: len(deployment.minters)]
    description, *family = children.link_child_vks([description, *others[len(minters) :]])
    return replace(deployment, description=description, minters=minters, family=family)


async def _store_app(handle: AsyncDeployedApp, deployment: _Deployment, *, is_repeat: bool) -> None:
    """Store what this machine needs to use the app without its class."""
    from grail.contract.pipeline.pooled_compiler import packed_description

    session = handle.session
    app = deployment.app
    description = deployment.description
    vk = description.compiled.vk
    if session.known_apps.get_description(vk) is None:
        raw = deployment.packed or await anyio.to_thread.run_sync(packed_description, description)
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
    store_rule_lines(session.store, description)
    numbers = deployment.arguments.flatten().values()
    store_owner_scripts(session, vk, deployment.maps, numbers)
    session.known_apps.save_docstring(vk, cleandoc(vars(app).get("__doc__") or ""))


async def _name_own_tokens(
    wallet: Deployer, app_name: str | None, minters: Mapping[str, NewApp]
) -> None:
    for field, name in make_token_names(app_name, [*minters]).items():
        minter, receipt = minters[field]
        previous_holder = find_replaced_holder(wallet.session, name, "app")
        await _register_new_app(wallet, receipt, minter.contract.vk, name, previous_holder)


async def _upload_apps(
    wallet: Deployer, new_apps: Sequence[NewApp], family: Sequence[Description], *, has_keys: bool
) -> None:
    """Give the hosts the files of new apps. `family` has the descendants of the first one."""
    session = wallet.session
    files = (
        session.known_apps.list_family_files(app.description.compiled.bundle, receipt.txid)
        for app, receipt in new_apps
    )
    await stored_apps.upload_apps(session, [*chain(*files)], is_new=True)
    if has_keys:
        for app, receipt in new_apps:
            await _upload_proving_keys(wallet, app, receipt)
        _, receipt = new_apps[0]
        for child in reversed(family):  # a host takes a child only after its factory
            await _upload_proving_keys(wallet, AsyncDeployedApp(session, child, NOWHERE), receipt)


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
    tokens = filter(None, map(session.ledger.token, callees))
    await stored_apps.ensure_apps_stored(session, (token.contract for token in tokens))


async def _register_new_app(
    wallet: Deployer,
    receipt: Receipt,
    vk: bytes,
    name: str | None,
    previous_holder: App | None,
) -> App:
    """Return the token of a new app, which takes over the name of `previous_holder`."""
    holder = None if name is None else wallet.labels.taken(name)
    if holder is not None and holder[1] == previous_holder:
        release_name(wallet.labels, *holder)
    return await wallet.made(receipt, vk, name)


async def _upload_proving_keys(wallet: Payer, app: AsyncDeployedApp, receipt: Receipt) -> None:
    """Upload the keys to the hosts. A failure is only a warning, since the app is deployed."""
    compiled = app.description.compiled
    zkeys = {action: circuit.pk for action, circuit in compiled.circuits.items()}
    upload = await sending.upload_keys(
        wallet.session, app.name, compiled.bundle, receipt.txid, zkeys, show_progress=wallet.shown
    )
    if upload.faults:
        warnings.warn(
            f"{app.name} is deployed, but only {upload.kept} of {len(upload.hosts)} hosts have its "
            f"proving keys, and other users need at least one: {upload.faults}. "
            "Send them again with app.send_keys(), or `grail app keys APP --send`",
            stacklevel=2,
        )
