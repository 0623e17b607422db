"""Finds the exchanges of a network. Anybody can deploy one, so none may spoil the list."""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress
from weakref import WeakKeyDictionary

import anyio

from grail.client.apps import others
from grail.client.apps.known_here import is_trusted
from grail.client.async_app import AsyncDeployedApp
from grail.contract.description import Description, ExecutionPath
from grail.draft.app_call import AppOnChain
from grail.errors import GrailError
from grail.payments.keys.acceptance import accepts_single_party, check_app, hides_public_seed
from grail.payments.session import Session
from grail.protocol.charms.app import TOKEN, Contract
from grail.protocol.charms.spell import MAX_CONTRACTS
from grail.runtime.lru import Bounded

MAX_KEPT = 256_000_000
"""Maximum number of bytes in the circuits of the exchanges that a session keeps parsed."""

MAX_PARSED = 256_000_000
"""After so many bytes of strangers' circuits, a listing leaves further ones to the next listing."""

_parsed: WeakKeyDictionary[Session, Bounded[bytes, tuple[Description | None]]] = WeakKeyDictionary()


async def exchanges(session: Session) -> list[AsyncDeployedApp]:
    """The exchanges whose descriptions are available, and whose keys the network accepts."""
    await session.refresh()
    contracts = sorted(session.ledger.contracts(), key=bytes)
    likely = [each for each in contracts if _names_two_tokens(session, each)]
    known = _parsed.setdefault(session, Bounded(MAX_KEPT))
    # A large exchange pushes others out of the cache. They must stay in this list.
    listed = {each.vk: entry[0] for each in likely if (entry := known.get(each.vk))}
    room, new = MAX_PARSED, [each for each in likely if each.vk not in listed]
    await _look_for(session, new)
    for contract in sorted(
        new, key=lambda each: len(session.known_apps.description(each.vk) or "")
    ):
        is_free = is_trusted(session, contract)
        if contract.vk not in listed and (is_free or room > 0):
            size = await _parse(session, contract, known)
            room -= 0 if is_free else size
            (listed[contract.vk],) = known.get(contract.vk) or (None,)
    found = []
    for contract in likely:
        if (description := listed.get(contract.vk)) is not None:
            with suppress(GrailError):
                check_app(session, description.compiled)
                found.append(AsyncDeployedApp(session, description, contract))
    return await _with_named_apps(session, found)


def _names_two_tokens(session: Session, contract: Contract) -> bool:
    """Whether an app could be an exchange. This saves fetching the descriptions of most others."""
    ledger = session.ledger
    states = (coin.charms[contract.nft] for coin in ledger.holders(contract.nft, 0))
    ids = {int.from_bytes(each) for state in states for each in state if isinstance(each, bytes)}
    bundle = ledger.bundles.get(contract.vk)
    mints = bundle is not None and any(TOKEN in each.changes for each in bundle.actions.values())
    return sum(ledger.token(each) is not None for each in ids) + mints >= 2


async def _look_for(session: Session, contracts: Iterable[Contract]) -> None:
    ledger = session.ledger
    if bundles := [ledger.bundles[each.vk] for each in contracts if each.vk in ledger.bundles]:
        hosts = session.ranked(session.context().roster.keys)
        await session.known_apps.look_for(bundles, hosts, ledger.height)


async def _parse(
    session: Session, contract: Contract, known: Bounded[bytes, tuple[Description | None]]
) -> int:
    """Remember a stored description if it is of an exchange, and else that it is not.

    Returns the bytes of its circuits and first entries. A malformed one may have had any size.
    """
    try:
        found = await anyio.to_thread.run_sync(others.stored, session, contract)
        if found and found.trades and not accepts_single_party(session.configuration):
            await anyio.to_thread.run_sync(hides_public_seed, found.compiled)  # for `check_app`
    except GrailError:
        known.put(contract.vk, (None,))
        return MAX_PARSED // 16
    if found is None:
        return 0
    ways = (way for method in found.methods.values() for way in method.ways)
    size = sum(sum(way.raw.sizes) for way in ways if isinstance(way, ExecutionPath))
    size += sum(len(shape.first) for shape in found.maps)
    if found.trades is None:
        known.put(contract.vk, (None,))
    else:
        known.put(contract.vk, (found,), min(size, MAX_KEPT))  # a larger one is an exchange too
    return size


async def _with_named_apps(
    session: Session, apps: list[AsyncDeployedApp]
) -> list[AsyncDeployedApp]:
    """Fetch the descriptions of the apps that these name, level by level.

    Leaves out an exchange that names more apps than fit into a transaction, as in a circle.
    """
    level = {app.contract: _named(session, app.contract, app.description) for app in apps}
    room = dict.fromkeys(level, MAX_CONTRACTS)
    while level := {root: named for root, named in level.items() if named}:
        await _look_for(session, {each for named in level.values() for each in named})
        for root, named in level.items():
            room[root] -= len(named)
            level[root] = []
            try:
                for each in named if room[root] >= 0 else ():
                    description = await anyio.to_thread.run_sync(others.stored, session, each)
                    level[root] += _named(session, each, description)
            except GrailError:
                room[root], level[root] = -1, []
    return [app for app in apps if room[app.contract] >= 0]


def _named(session: Session, contract: Contract, description: Description | None) -> list[Contract]:
    """The apps that an app's fields name."""
    if description is None or not (description.apps or description.amounts.app_fields):
        return []
    scripts = session.ledger.record.guarded(contract, session.network)
    pools = (c for c in session.ledger.holders(contract.nft, 0) if c.output.script in scripts)
    chains = (AppOnChain(description, contract, session.context(), pool, {}) for pool in pools)
    found: list[Contract] = []
    for fields in (chain.pool_fields for chain in chains):
        found += others.named_apps(session, description, fields).values()
        found += others.app_values(session, description, fields)
    return found
