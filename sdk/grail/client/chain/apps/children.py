"""Compiles, links and stores a factory's child classes when the factory is deployed."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

import anyio

from grail.client.apps.amount_declarations import read_declarations, store_declarations
from grail.contract.app_class.interfaces.signatures import find_child_classes
from grail.contract.app_class.utxo_classes import MainUtxo
from grail.contract.compiled.description import Description
from grail.payments.session import Session


def describe_descendants(app: type[MainUtxo], factory: Description) -> list[Description]:
    """Return the descriptions of a factory's descendants, each child before its parent."""
    from grail.contract.pipeline.pooled_compiler import describe

    by_vk: dict[bytes, Description] = {}
    for child in find_child_classes(app):
        if (description := describe(child)).compiled.vk in factory.compiled.bundle.children:
            by_vk |= {
                descendant.compiled.vk: descendant
                for descendant in (*describe_descendants(child, description), description)
            }
    return [*by_vk.values()]


def store_family_declarations(
    session: Session, app: type[MainUtxo], description: Description, family: Sequence[Description]
) -> None:
    """Store the `AmountOf` declarations of an app, and of its descendants in `family`."""
    store_declarations(session.store, description.compiled.vk, read_declarations(app, description))
    child_vks = description.compiled.bundle.children
    by_name = {child.name: child for child in family if child.compiled.vk in child_vks}
    for child_class in find_child_classes(app) if by_name else ():
        if child := by_name.get(child_class.__name__):
            store_family_declarations(session, child_class, child, family)


def link_child_vks(apps: Sequence[Description]) -> list[Description]:
    """Return apps that have got a ceremony's keys, with the new vks of their children."""
    by_rules = {app.compiled.bundle.about: app for app in apps}

    def link_app(app: Description) -> Description:
        vks = tuple(
            link_app(by_rules[description_hash]).compiled.vk for _, description_hash in app.children
        )
        bundle = replace(app.compiled.bundle, children=vks)
        return replace(app, compiled=replace(app.compiled, bundle=bundle))

    return [*map(link_app, apps)]


async def store_descriptions(session: Session, descriptions: Sequence[Description]) -> None:
    """Store bundles and descriptions, so that the wallet can hand them to the hosts."""
    from grail.contract.pipeline.pooled_compiler import pack_description

    for description in descriptions:
        session.ledger.add_bundle(description.compiled.bundle)
        if session.known_apps.get_description(description.compiled.vk) is None:
            raw = await anyio.to_thread.run_sync(pack_description, description)
            session.known_apps.save_app(description.compiled.bundle, raw)
