"""Rebuilds the bundles and descriptions of an app's family from its class, if hosts lack them.

A rebuilt app counts only if it has a vk that the chain names, so a wrong class changes nothing.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, field, replace
from functools import partial
from os import PathLike
from pathlib import Path

import anyio

from grail.client.app_reader import AppReader
from grail.client.apps import children, known_here, others
from grail.client.keys import folder
from grail.client.maps import first_entries
from grail.contract import compression
from grail.contract.description import Description
from grail.contract.held import Pooled, own_tokens_of
from grail.contract.keys.zkeys import rekeyed
from grail.errors import GrailError, InvalidInput, WrongArguments
from grail.payments.session import Session
from grail.protocol.charms.app import Contract
from grail.wallet import family


@dataclass(frozen=True)
class Sources:
    """What a deploy has added to a class: a ceremony's folder, and first entries by map."""

    keys: str | PathLike[str] | None = None
    entries: Mapping[str, object] = field(default_factory=dict)


async def rebuild(session: Session, contract: Contract, app: type[Pooled], given: Sources) -> None:
    """Store the app that a class gives with these sources. Raises `InvalidInput` for another."""
    for description in _editions(app):
        maps = {each.name for each in first_entries.given_maps(description)}
        keys, entries = given.keys, dict(given.entries)
        if "keys" in maps and keys is not None:  # as in a deploy, the app's own name wins
            keys, entries["keys"] = None, keys
        if entries and entries.keys() != maps:
            raise WrongArguments(
                f"{app.__name__}: got first entries for {', '.join(sorted(entries))}, expected "
                f"{', '.join(sorted(maps)) or 'none'}",
                hint="give only the maps and sets that the deploy gave. Fields are on the chain",
            )
        rebuilt = [await _with_entries(session, contract, description, entries)]
        if keys is not None:
            rebuilt = await _with_ceremony(app, rebuilt[0], folder.path_of(keys))
        elif bundle := session.ledger.bundles.get(contract.vk):
            rebuilt = [replace(rebuilt[0], compiled=rekeyed(rebuilt[0].compiled, bundle))]
        if rebuilt[0].compiled.vk == contract.vk:
            await children.keep(session, rebuilt)
            for each in rebuilt if keys is not None else ():
                known_here.note_verified(session, each.compiled.vk)
            return
    raise InvalidInput(
        f"{app.__name__} with these keys and first entries is not the app "
        f"{session.labels.show(contract.token)}",
        hint="give the unchanged class, the folder as it was at the deploy, and the same entries",
    )


async def _with_entries(
    session: Session, contract: Contract, description: Description, entries: Mapping[str, object]
) -> Description:
    if entries:
        read = AppReader(session, description, contract).reader.part
        maps = await anyio.to_thread.run_sync(first_entries.read_maps, description, entries, read)
        first_entries.keep_owners(session, contract.vk, maps, ())
        return (await anyio.to_thread.run_sync(first_entries.with_given, description, maps))[0]
    if first_entries.given_maps(description) and (stored := await others.fetch(session, contract)):
        return first_entries.with_first(description, {m.name: m.first for m in stored.maps})[0]
    return description


async def _with_ceremony(app: type[Pooled], own: Description, path: Path) -> list[Description]:
    """Return an app, its minters and its children with a folder's keys, as its deploy did."""
    from grail.contract.pooled_compiler import describe

    minters = [describe(of) for of in {each.minter for each in own_tokens_of(app).values()}]
    apps = [own, *minters, *children.of(app, own)]
    return children.linked(await folder.with_keys(apps, path, shown=False))


async def complete(session: Session, opened: AppReader, app: type[Pooled]) -> None:
    """Store an app that was opened by its class, and rebuild what no host has of its family."""
    await _keep(session, opened.description)
    editions = [_editions(each) for each in family.classes(app)[1:]]
    while (missing := await _missing(session, opened.contract)) and editions:
        candidates = [*filter(None, (next(each, None) for each in editions))]
        if not candidates:
            return
        # Each member that is rebuilt may show further ones.
        while rebuilt := [*filter(None, map(partial(_matching, session, candidates), missing))]:
            await children.keep(session, rebuilt)
            missing = await _missing(session, opened.contract) - {e.compiled.vk for e in rebuilt}


def _matching(session: Session, candidates: list[Description], vk: bytes) -> Description | None:
    bundle = session.ledger.bundles.get(vk)
    for each in candidates:
        compiled = each.compiled if bundle is None else rekeyed(each.compiled, bundle)
        if compiled.vk == vk:
            return replace(each, compiled=compiled)
    return None


async def _missing(session: Session, contract: Contract) -> set[bytes]:
    """Fetch an app's family. Returns the vks that no host has, and that may belong to it."""
    await session.refresh()
    ledger, known = session.ledger, session.known_apps
    missing = ledger.missing_at(ledger.record.guarded(contract, session.network))
    described = dict[bytes, Description | None]()
    for member in family.members(ledger, contract, described.get):
        if member.vk is None:
            missing |= ledger.missing_bundles()
        elif member.parent is None:
            described[member.vk] = known.opened.get(member.vk)
        else:
            with suppress(GrailError):
                at = member.contract or Contract(bytes(32), member.vk)
                described[member.vk] = await others.fetch(session, at, or_bundle=True)
            if known.description(member.vk) is None:
                missing.add(member.vk)
    return missing


async def _keep(session: Session, app: Description) -> None:
    from grail.contract.pooled_compiler import packed_description

    if session.known_apps.description(app.compiled.vk) is None:
        packed = await anyio.to_thread.run_sync(packed_description, app)
        # The first version with apps as one class wrote descriptions in another way.
        is_same = compression.digest(packed) == app.compiled.bundle.about
        session.known_apps.keep(app.compiled.bundle, packed if is_same else None)


def _editions(app: type[Pooled]) -> Iterator[Description]:
    """Yield what a class compiles to today, and then in earlier releases."""
    from grail.contract.earlier_compilers import list_compilers
    from grail.contract.pooled_compiler import describe, describe_as_released

    with suppress(InvalidInput):
        yield describe(app)
    yield from filter(None, (describe_as_released(app, release) for release in list_compilers(app)))
