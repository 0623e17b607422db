"""Opens a deployed app, from its Python class or from the compiled form that operators store."""

from __future__ import annotations

import json
from collections.abc import Container, Sequence
from contextlib import suppress
from dataclasses import replace

import anyio

from grail.calls.user_warnings import warn, warn_once
from grail.client.apps.amount_declarations import read_declarations, store_declarations
from grail.client.async_app import AsyncDeployedApp
from grail.client.chain.apps import (
    broken_apps,
    class_mismatch,
    lookalikes,
    rebuilding,
    related_apps,
)
from grail.client.chain.apps.rebuilding import DeploySources
from grail.client.guards import stale_reads
from grail.client.maps.first_entries import find_deploy_maps, replace_first_entries
from grail.contract import shipped_cache
from grail.contract.app_class.interfaces.signatures import as_interface, check_app_offers
from grail.contract.circuits.keys.zkeys import rekey_app
from grail.contract.compiled import app_bytes, parsed_cache
from grail.contract.compiled.description import Description
from grail.contract.datatypes.abi.scalars import U64
from grail.contract.pooled_app import PooledApp
from grail.errors import GrailError, InvalidInput, WrongArguments
from grail.payments.checks import stored_apps
from grail.payments.keys.acceptance import hides_public_seed
from grail.payments.session import Session
from grail.protocol.charms.app import Contract
from grail.storage.store import APPS


async def find_app(
    session: Session,
    contract: Contract,
    app: type[PooledApp] | None = None,
    sources: DeploySources | None = None,
) -> AsyncDeployedApp:
    """Open an app on this network.

    The class `app` can list its earlier versions in `_earlier`, by the hashes of their rules. An
    app of such a version is opened from its description: the compiled form that was deployed.
    With `sources`, the class also rebuilds and uploads what the hosts lack of the app's family.

    Raises `InvalidInput` if the contract is not an app, or if `app` does not compile to its id.
    Raises `Unavailable` if no operator has the app's description. Warns if the app claims keys from
    a ceremony, but has those of the public seed, or if nothing shows them to be the class's.
    """
    if interface := as_interface(app):
        implementation = await find_app(session, contract, None, sources)
        check_app_offers("app", interface, implementation.name, implementation.description.offers)
        return implementation
    if sources is not None and (sources.keys is not None or sources.entries):
        if app is None:
            raise WrongArguments(
                f"got {', '.join(sources.entries) or 'keys'}, but no class to rebuild the app from",
                hint=stored_apps.RESTORE_HINT,
            )
        await session.refresh()
        await rebuilding.rebuild_app(session, contract, app, sources)
    handle = await _open_app(session, contract, app)
    if sources is not None and app is not None:
        await rebuilding.rebuild_missing_family(session, handle, app)
    await handle.open_others()
    if sources is not None and app is not None:
        with_keys = sources.keys is not None
        family = await stored_apps.collect_app_files(
            session, [contract], with_keys=with_keys, all_children=True
        )
        await stored_apps.upload_apps(session, family)
    if handle.description.apps or handle.description.identity:
        with suppress(InvalidInput):  # its deploy may have been undone
            related_apps.warn_of_lookalikes(handle.name, handle.get_chain_state(), session)
            # A class has shown whether today's compiler agrees.
            if app is None and (
                defect := stale_reads.explain_stale_reads(handle.name, handle.get_chain_state())
            ):
                warn(UserWarning(defect))
    with suppress(InvalidInput):
        related_apps.warn_of_old_callees(session, handle.get_chain_state())
    for script in session.known_apps.owners(contract.vk):
        session.ledger.add_owner_script(script)
    if await anyio.to_thread.run_sync(hides_public_seed, handle.description.compiled):
        warn_once(UserWarning(broken_apps.explain_forgeable_proofs(handle.name)), stacklevel=2)
    elif app is not None and lookalikes.has_unchecked_keys(session, handle.description, contract):
        risk = "its author could take its coins"
        warn_once(
            UserWarning(lookalikes.format_unchecked_keys_warning(handle.name, app.__name__, risk)),
            stacklevel=2,
        )
    return handle


async def _open_app(
    session: Session, contract: Contract, app: type[PooledApp] | None
) -> AsyncDeployedApp:
    await session.refresh()
    if app is None or contract.vk.hex() in get_earlier_vks(app):
        return AsyncDeployedApp(
            session, await _fetch_deployed_description(session, contract), contract
        )
    from grail.contract.checks.edited_source import warn_if_source_differs

    if (description := await _open_through_cache(session, contract, app)) is not None:
        warn_if_source_differs(app)
    else:
        description = await _compile_to_deployed_app(session, contract, app)
    if declarations := read_declarations(app, description):
        store_declarations(session.store, contract.vk, declarations)
    description = AsyncDeployedApp(session, description, contract).with_class(app)
    return AsyncDeployedApp(session, description, contract)


async def _compile_to_deployed_app(
    session: Session, contract: Contract, app: type[PooledApp]
) -> Description:
    """Compile a class, with its warnings. Raises `InvalidInput` unless it has the app's id."""
    from grail.contract.pipeline.pooled_compiler import describe

    try:
        description = describe(app)
    except InvalidInput as exc:
        raise class_mismatch.make_rejected_class_error(session, contract, app, exc) from exc
    description = await _add_deploy_data(session, contract, description)
    if description.compiled.vk != contract.vk:
        raise class_mismatch.make_other_id_error(session, contract, app)
    return description


async def _open_through_cache(
    session: Session, contract: Contract, app: type[PooledApp]
) -> Description | None:
    """Return the description of a large class that compiles to the app's id without a warning.

    In every other case, return None: an ordinary compilation then gives the errors and warnings.
    """
    from grail.contract.pipeline.opened_classes import OpenedClass

    def is_small() -> bool:
        packed = session.known_apps.get_description(contract.vk)
        return packed is not None and not parsed_cache.is_large(packed)

    async def load_deployed() -> Description | None:
        return await anyio.to_thread.run_sync(related_apps.load_description, session, contract)

    if is_small() or (opened := OpenedClass.of(app, contract.vk)) is None:
        return None
    with suppress(GrailError):
        if (entry := opened.load()) is not None:
            deployed = await load_deployed() if entry else None
            return deployed and opened.restore(entry, deployed)
        if (compiled := opened.compile()) is None:
            return None
        compiled = await _add_deploy_data(session, contract, compiled)
        if compiled.compiled.vk == contract.vk:
            await rebuilding.store_description(session, compiled)
            if not is_small() and (deployed := await load_deployed()):
                opened.store(compiled, deployed)
            return compiled
    return None


async def find_app_class(
    session: Session, contract: Contract, candidates: Sequence[type[PooledApp]]
) -> type[PooledApp] | None:
    """Return the candidate that compiles to an app's id."""
    from grail.contract.pipeline.pooled_compiler import describe

    for app in candidates:
        with suppress(InvalidInput):
            # A class that only shares the name, such as a later draft, must not warn here.
            description = await _add_deploy_data(session, contract, describe(app, warns=False))
            if description.compiled.vk == contract.vk:
                describe(app)  # gives the warnings of the right class
                return app
    return None


async def _add_deploy_data(
    session: Session, contract: Contract, description: Description
) -> Description:
    """A class's description with what the deploy has added: a ceremony's keys, first entries."""
    if (bundle := session.ledger.bundles.get(contract.vk)) is not None:
        description = replace(description, compiled=rekey_app(description.compiled, bundle))
    if find_deploy_maps(description) and description.compiled.vk != contract.vk:
        with suppress(InvalidInput):  # not `Unavailable`: the class alone lacks the first entries
            first_entries = {
                s.name: s.first for s in (await _fetch_deployed_description(session, contract)).maps
            }
            description, _ = await anyio.to_thread.run_sync(
                replace_first_entries, description, first_entries
            )
    return description


async def _fetch_deployed_description(session: Session, contract: Contract) -> Description:
    """The description that was deployed with the app."""
    label = session.labels.format_token(contract.token)
    if contract.vk == session.apps.first_pool.vk:
        raise InvalidInput(
            f"{label} is a pool of the first release: no operator signs for it any more",
            hint="view it with net.pool(..); tokens and shares in wallets can still be transferred",
        )
    if session.known_apps.is_unanswered(contract.vk):  # a refresh asks only once in each block
        await related_apps.fetch_description(session, contract, with_bundle=True)
    bundle = session.ledger.bundles.get(contract.vk)
    if bundle is None:
        raise InvalidInput(
            f"this machine does not know the app {label}",
            hint=f"no host serves its bundle {contract.vk.hex()}. {stored_apps.RESTORE_HINT}",
        )
    raw = session.known_apps.get_description(contract.vk)
    if raw is None:
        hosts = session.open_transport(session.context().roster.keys)
        raw = await session.known_apps.fetch_description(bundle, hosts)
    description = await anyio.to_thread.run_sync(
        shipped_cache.parse_description, raw, bundle.serialize()
    )
    if types := session.store.read(f"{APPS}/{contract.vk.hex()}.types"):
        with suppress(ValueError, KeyError, TypeError):  # the file is damaged
            return description.with_answer_types(json.loads(types))
    return description


def store_return_types(session: Session, description: Description) -> None:
    """Store the result types that a description omits, for programs that lack the app's class."""
    types = description.answer_types()
    omitted = app_bytes.IMPLICIT_RESULT_TYPES - {"", U64.name}
    if any(omitted.intersection(method_types) for method_types in types.values()):
        name = f"{APPS}/{description.compiled.vk.hex()}.types"
        session.store.write(name, json.dumps(types).encode())


def get_earlier_vks(app: type) -> Container[str]:
    """Return the vks in a class's `_earlier`, unless that is a field or a helper of the author."""
    vks = vars(app).get("_earlier")
    return vks if isinstance(vks, Container) else ()
