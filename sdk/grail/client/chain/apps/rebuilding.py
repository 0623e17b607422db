"""Rebuilds the bundles and descriptions of an app's family from its class, if hosts lack them.

A rebuilt app counts only if it has a vk that the chain names, so a wrong class changes nothing.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, field, replace
from functools import partial
from os import PathLike
from pathlib import Path

import anyio

from grail.client.chain.app_reader import AppReader
from grail.client.chain.apps import children, local_trust, related_apps
from grail.client.chain.apps.class_mismatch import format_way_out, make_rejected_class_error
from grail.client.chain.maps.owner_scripts import store_owner_scripts
from grail.client.keys import folder
from grail.client.maps import first_entries
from grail.contract.app_class.utxo_classes import MainUtxo, get_own_tokens
from grail.contract.circuits.keys.zkeys import rekey_app
from grail.contract.compiled.description import Description
from grail.errors import GrailError, InvalidInput, WrongArguments
from grail.payments.session import Session
from grail.protocol.charms.app import Contract
from grail.wallet import family


@dataclass(frozen=True)
class DeploySources:
    """What a deploy has added to a class: a ceremony's folder, and first entries by map."""

    keys: str | PathLike[str] | None = None
    entries: Mapping[str, object] = field(default_factory=dict)


async def rebuild_app(
    session: Session, contract: Contract, app: type[MainUtxo], sources: DeploySources
) -> None:
    """Rebuild and store an app from its class. Raises `InvalidInput` if its vk differs."""
    from grail.contract.pipeline.pooled_compiler import describe

    label = session.labels.format_token(contract.token)
    try:
        description = describe(app)
    except InvalidInput as exc:
        raise make_rejected_class_error(session, contract, app, exc) from exc
    maps = {shape.name for shape in first_entries.find_deploy_maps(description)}
    keys = sources.keys
    entries = dict(sources.entries)
    if "keys" in maps and keys is not None:  # as in a deploy, the app's own name wins
        entries["keys"] = keys
        keys = None
    if entries and entries.keys() != maps:
        raise WrongArguments(
            f"{app.__name__}: got initial entries for {', '.join(sorted(entries))}, expected "
            f"{', '.join(sorted(maps)) or 'none'}",
            hint="pass only the maps and sets that the deploy got. Fields are on the chain",
        )
    rebuilt = [await _add_first_entries(session, contract, app, description, entries)]
    if keys is not None:
        rebuilt = await _apply_ceremony_keys(app, rebuilt[0], folder.read_folder_path(keys))
    elif bundle := session.ledger.bundles.get(contract.vk):
        rebuilt = [replace(rebuilt[0], compiled=rekey_app(rebuilt[0].compiled, bundle))]
    if rebuilt[0].compiled.vk != contract.vk:
        raise InvalidInput(
            f"{app.__name__} with these keys and initial entries does not match the app {label}",
            hint="pass the unchanged class, the folder as it was at the deploy, and the same "
            f"entries. If they are unchanged, {format_way_out(session, contract)}",
        )
    await children.store_descriptions(session, rebuilt)
    for member in rebuilt if keys is not None else ():
        local_trust.record_verified(session, member.compiled.vk)


async def _add_first_entries(
    session: Session,
    contract: Contract,
    app: type,
    description: Description,
    entries: Mapping[str, object],
) -> Description:
    if entries:
        read_value = AppReader(session, description, contract).reader.part
        maps = await anyio.to_thread.run_sync(
            first_entries.read_maps, app, description, entries, read_value
        )
        store_owner_scripts(session, contract.vk, maps, ())
        return (await anyio.to_thread.run_sync(first_entries.pack_with_entries, description, maps))[
            0
        ]
    if first_entries.find_deploy_maps(description) and (
        stored := await related_apps.fetch_description(session, contract)
    ):
        return first_entries.replace_first_entries(
            description, {m.name: m.first for m in stored.maps}
        )[0]
    return description


async def _apply_ceremony_keys(
    app: type[MainUtxo], description: Description, path: Path
) -> list[Description]:
    """Return an app, its minters and its children with a folder's keys, as its deploy did."""
    from grail.contract.pipeline.pooled_compiler import describe

    minters = [
        describe(minter_class)
        for minter_class in {own_token.minter for own_token in get_own_tokens(app).values()}
    ]
    apps = [description, *minters, *children.describe_descendants(app, description)]
    return children.link_child_vks(
        await folder.attach_ceremony_keys(apps, path, show_progress=False)
    )


async def rebuild_missing_family(session: Session, reader: AppReader, app: type[MainUtxo]) -> None:
    """Store an app that was opened by its class, and rebuild what no host has of its family."""
    await store_description(session, reader.description)
    missing = await _find_missing_vks(session, reader.contract)
    if not missing:
        return
    candidates = list(_compile_classes(family.list_family_classes(app)[1:]))
    find_candidate = partial(_find_candidate_by_vk, session, candidates)
    # Each member that is rebuilt may show further ones.
    while rebuilt := list(filter(None, map(find_candidate, missing))):
        await children.store_descriptions(session, rebuilt)
        missing = await _find_missing_vks(session, reader.contract)
        missing -= {member.compiled.vk for member in rebuilt}


def _find_candidate_by_vk(
    session: Session, candidates: list[Description], vk: bytes
) -> Description | None:
    bundle = session.ledger.bundles.get(vk)
    for candidate in candidates:
        compiled = candidate.compiled if bundle is None else rekey_app(candidate.compiled, bundle)
        if compiled.vk == vk:
            return replace(candidate, compiled=compiled)
    return None


async def _find_missing_vks(session: Session, contract: Contract) -> set[bytes]:
    """Fetch an app's family. Returns the vks that no host has, and that may belong to it."""
    await session.refresh()
    ledger = session.ledger
    known_apps = session.known_apps
    missing = ledger.find_missing_bundles_for_scripts(
        ledger.record.guarded(contract, session.network)
    )
    descriptions = dict[bytes, Description | None]()
    for member in family.iter_family_members(ledger, contract, descriptions.get):
        if member.vk is None:
            missing |= ledger.find_missing_bundles()
        elif member.parent is None:
            descriptions[member.vk] = known_apps.opened.get(member.vk)
        else:
            with suppress(GrailError):
                member_contract = member.contract or Contract(bytes(32), member.vk)
                descriptions[member.vk] = await related_apps.fetch_description(
                    session, member_contract, with_bundle=True
                )
            if known_apps.get_description(member.vk) is None:
                missing.add(member.vk)
    return missing


async def store_description(session: Session, app: Description) -> None:
    """Store the description of an app that was compiled from its class, unless it is stored."""
    if session.known_apps.get_description(app.compiled.vk) is None:
        from grail.contract.pipeline.pooled_compiler import pack_description

        packed = await anyio.to_thread.run_sync(pack_description, app)
        session.known_apps.save_app(app.compiled.bundle, packed)


def _compile_classes(classes: Iterable[type[MainUtxo]]) -> Iterator[Description]:
    """Yield the description of each class that the compiler accepts."""
    from grail.contract.pipeline.pooled_compiler import describe

    for app in classes:
        with suppress(InvalidInput):
            yield describe(app)
