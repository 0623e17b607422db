"""The classes that a factory deploys, at the factory's own deploy."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

import anyio

from grail.contract.description import Description
from grail.contract.held import Pooled
from grail.contract.interfaces.signatures import children_of
from grail.payments.session import Session


def of(app: type[Pooled], factory: Description) -> list[Description]:
    """Return the descriptions of a factory's children, and of theirs. Each comes after its own."""
    from grail.contract.pooled_compiler import describe

    found: dict[bytes, Description] = {}
    for child in children_of(app):
        if (described := describe(child)).compiled.vk in factory.compiled.bundle.children:
            found |= {each.compiled.vk: each for each in (*of(child, described), described)}
    return [*found.values()]


def linked(apps: Sequence[Description]) -> list[Description]:
    """Return apps that have got a ceremony's keys, with the new vks of their children."""
    by_rules = {each.compiled.bundle.about: each for each in apps}

    def link(app: Description) -> Description:
        vks = tuple(link(by_rules[about]).compiled.vk for _, about in app.children)
        bundle = replace(app.compiled.bundle, children=vks)
        return replace(app, compiled=replace(app.compiled, bundle=bundle))

    return [*map(link, apps)]


async def keep(session: Session, children: Sequence[Description]) -> None:
    """Store bundles and descriptions, so that the wallet can hand them to the hosts."""
    from grail.contract.pooled_compiler import packed_description

    for each in children:
        session.ledger.learn(each.compiled.bundle)
        if session.known_apps.description(each.compiled.vk) is None:
            raw = await anyio.to_thread.run_sync(packed_description, each)
            session.known_apps.keep(each.compiled.bundle, raw)
