"""Finds a network's exchanges. Anybody can deploy one, so a bad one must not break the list."""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress
from weakref import WeakKeyDictionary

import anyio

from grail.client.async_app import AsyncDeployedApp
from grail.client.chain.apps import related_apps
from grail.client.chain.apps.local_trust import is_trusted
from grail.contract.compiled.description import Description
from grail.contract.compiled.execution_paths import ExecutionPath
from grail.draft.app_call import AppOnChain
from grail.errors import GrailError
from grail.payments.keys.acceptance import accepts_single_party, check_app_keys, hides_public_seed
from grail.payments.session import Session
from grail.protocol.charms.app import TOKEN, Contract
from grail.protocol.charms.spell import MAX_CONTRACTS
from grail.runtime.lru import Bounded

MAX_CACHED_BYTES = 256_000_000
"""Maximum number of bytes in the circuits of the exchanges that a session keeps parsed."""

MAX_PARSED_BYTES = 256_000_000
"""After so many bytes of strangers' circuits, a listing leaves further ones to the next listing."""

_description_caches: WeakKeyDictionary[Session, Bounded[bytes, tuple[Description | None]]] = (
    WeakKeyDictionary()
)


async def list_exchanges(session: Session) -> list[AsyncDeployedApp]:
    """The exchanges whose descriptions are available, and whose keys the network accepts."""
    await session.refresh()
    contracts = sorted(session.ledger.list_contracts(), key=bytes)
    candidates = [contract for contract in contracts if _has_two_tokens(session, contract)]
    cache = _description_caches.setdefault(session, Bounded(MAX_CACHED_BYTES))
    # A large exchange pushes others out of the cache. They must stay in this list.
    descriptions = {
        contract.vk: entry[0] for contract in candidates if (entry := cache.get(contract.vk))
    }
    bytes_left = MAX_PARSED_BYTES
    uncached = [contract for contract in candidates if contract.vk not in descriptions]
    await _fetch_descriptions(session, uncached)
    for contract in sorted(
        uncached, key=lambda contract: len(session.known_apps.get_description(contract.vk) or "")
    ):
        is_exempt = is_trusted(session, contract)
        if contract.vk not in descriptions and (is_exempt or bytes_left > 0):
            size = await _parse_and_cache(session, contract, cache)
            bytes_left -= 0 if is_exempt else size
            (descriptions[contract.vk],) = cache.get(contract.vk) or (None,)
    apps = []
    for contract in candidates:
        if (description := descriptions.get(contract.vk)) is not None:
            with suppress(GrailError):
                check_app_keys(session, description.compiled)
                apps.append(AsyncDeployedApp(session, description, contract))
    return await _fetch_related_apps(session, apps)


def _has_two_tokens(session: Session, contract: Contract) -> bool:
    """Whether an app could be an exchange. This saves fetching the descriptions of most others."""
    ledger = session.ledger
    states = (coin.charms[contract.nft] for coin in ledger.holders(contract.nft, 0))
    ids = {int.from_bytes(value) for state in states for value in state if isinstance(value, bytes)}
    bundle = ledger.bundles.get(contract.vk)
    mints = bundle is not None and any(
        TOKEN in action.changes for action in bundle.actions.values()
    )
    return sum(ledger.find_token(token_id) is not None for token_id in ids) + mints >= 2


async def _fetch_descriptions(session: Session, contracts: Iterable[Contract]) -> None:
    ledger = session.ledger
    if bundles := [
        ledger.bundles[contract.vk] for contract in contracts if contract.vk in ledger.bundles
    ]:
        hosts = session.open_transport(session.context().roster.keys)
        await session.known_apps.fetch_missing_descriptions(bundles, hosts, ledger.height)


async def _parse_and_cache(
    session: Session, contract: Contract, cache: Bounded[bytes, tuple[Description | None]]
) -> int:
    """Parse a stored description. Cache it if the app is an exchange, and else cache None.

    Returns the bytes of its circuits and first entries. A malformed one may have had any size.
    """
    try:
        description = await anyio.to_thread.run_sync(
            related_apps.load_description, session, contract
        )
        if description and description.trades and not accepts_single_party(session.configuration):
            # for `check_app`
            await anyio.to_thread.run_sync(hides_public_seed, description.compiled)
    except GrailError:
        cache.put(contract.vk, (None,))
        return MAX_PARSED_BYTES // 16
    if description is None:
        return 0
    paths = (path for method in description.methods.values() for path in method.paths)
    size = sum(sum(path.raw.sizes) for path in paths if isinstance(path, ExecutionPath))
    size += sum(len(shape.first) for shape in description.maps)
    if description.trades is None:
        cache.put(contract.vk, (None,))
    else:
        # a larger one is an exchange too
        cache.put(contract.vk, (description,), min(size, MAX_CACHED_BYTES))
    return size


async def _fetch_related_apps(
    session: Session, apps: list[AsyncDeployedApp]
) -> list[AsyncDeployedApp]:
    """Fetch the descriptions of the apps that these name, level by level.

    Leaves out an exchange that names more apps than fit into a transaction, as in a circle.
    """
    level = {
        app.contract: _list_related_apps(session, app.contract, app.description) for app in apps
    }
    slots_left = dict.fromkeys(level, MAX_CONTRACTS)
    while level := {root: contracts for root, contracts in level.items() if contracts}:
        await _fetch_descriptions(
            session, {contract for contracts in level.values() for contract in contracts}
        )
        for root, contracts in level.items():
            slots_left[root] -= len(contracts)
            level[root] = []
            try:
                for contract in contracts if slots_left[root] >= 0 else ():
                    description = await anyio.to_thread.run_sync(
                        related_apps.load_description, session, contract
                    )
                    level[root] += _list_related_apps(session, contract, description)
            except GrailError:
                slots_left[root] = -1
                level[root] = []
    return [app for app in apps if slots_left[app.contract] >= 0]


def _list_related_apps(
    session: Session, contract: Contract, description: Description | None
) -> list[Contract]:
    """The apps that an app's fields name."""
    if description is None or not (description.apps or description.amounts.app_fields):
        return []
    scripts = session.ledger.record.guarded(contract, session.network)
    main_utxos = (c for c in session.ledger.holders(contract.nft, 0) if c.output.script in scripts)
    chains = (
        AppOnChain(description, contract, session.context(), main_utxo, {})
        for main_utxo in main_utxos
    )
    contracts: list[Contract] = []
    for fields in (chain.pool_fields for chain in chains):
        contracts += related_apps.find_peer_contracts(session, description, fields).values()
        contracts += related_apps.find_app_values(session, description, fields)
    return contracts
