"""Recognizes an app whose messages an earlier release formatted in another way.

Up to 0.9.0, `f"{U64(6) * 24}"` outside a method gave `(24 * 6)`; now it gives `144`. Messages are
part of an id, and such a text exists before the compiler runs, so no edition can restore it. The
text comes from the deployed app instead. Callers still require the exact id.
"""

from __future__ import annotations

import hashlib
import re
from dataclasses import replace
from typing import TypeVar

from grail.client.apps.related_apps import fetch_description
from grail.contract.app_class.interfaces.signatures import find_child_classes
from grail.contract.app_class.utxo_classes import Pooled, get_app_fields
from grail.contract.compiled import app_bytes
from grail.contract.compiled.description import Claim, Description, ExecutionPath, FailingPath
from grail.payments.session import Session
from grail.protocol.charms.app import Contract

_Rule = TypeVar("_Rule", Claim, FailingPath)
_Path = ExecutionPath | FailingPath


async def restore_family_messages(
    session: Session, app: type[Pooled], description: Description, deployed: Description
) -> Description:
    """Like `restore_messages`, also for the callees and children whose hashes the id covers."""
    app_rules = dict(description.app_rules)
    for field, callee_class in get_app_fields(app).items():
        deployed_hash = deployed.app_rules.get(field)
        if deployed_hash and deployed_hash != app_rules.get(field):
            bundles = session.ledger.bundles.items()
            vk = next((vk for vk, bundle in bundles if bundle.about == deployed_hash), None)
            if vk and (callee := await _restore_relative(session, callee_class, vk)):
                app_rules[field] = callee.compiled.bundle.about or b""

    children = list(description.children)
    child_vks = list(description.compiled.bundle.children)
    classes = {child_class.__name__: child_class for child_class in find_child_classes(app)}
    deployed_vks = deployed.compiled.bundle.children
    for index, ((name, _), vk) in enumerate(zip(description.children, deployed_vks, strict=False)):
        if child := await _restore_relative(session, classes[name], vk):
            children[index] = name, child.compiled.bundle.about or b""
            if child.compiled.vk == vk:  # a ceremony's keys have replaced it already
                child_vks[index] = vk

    bundle = replace(description.compiled.bundle, children=tuple(child_vks))
    compiled = replace(description.compiled, bundle=bundle)
    linked = replace(description, app_rules=app_rules, children=tuple(children), compiled=compiled)
    return restore_messages(linked, deployed)


async def _restore_relative(session: Session, app: type[Pooled], vk: bytes) -> Description | None:
    from grail.contract.pipeline.pooled_compiler import describe

    deployed = await fetch_description(session, Contract(bytes(32), vk), with_bundle=True)
    if deployed is None:
        return None
    return await restore_family_messages(session, app, describe(app, warns=False), deployed)


def restore_messages(description: Description, deployed: Description) -> Description:
    """Return a description with each deployed message that differs only in how numbers read."""
    methods = dict(description.methods)
    for name, method in description.methods.items():
        deployed_method = deployed.methods.get(name)
        if deployed_method is None or len(deployed_method.ways) != len(method.ways):
            return description
        paths = map(_restore_path, method.ways, deployed_method.ways)
        methods[name] = replace(method, ways=tuple(paths))
    restored = replace(description, methods=methods)
    digest = hashlib.sha256(app_bytes.serialize(restored)).digest()
    bundle = replace(description.compiled.bundle, about=digest)
    return replace(restored, compiled=replace(description.compiled, bundle=bundle))


def _restore_path(path: _Path, deployed: _Path) -> _Path:
    if isinstance(path, FailingPath):
        return _restore_message(path, deployed) if isinstance(deployed, FailingPath) else path
    if isinstance(deployed, FailingPath):
        return path
    deployed_claims = {claim.first: claim for claim in deployed.claims}
    claims = (
        _restore_message(claim, deployed_claims.get(claim.first, claim)) for claim in path.claims
    )
    return replace(path, claims=tuple(claims))


def _restore_message(rule: _Rule, deployed: _Rule) -> _Rule:
    if rule.message == deployed.message:
        return rule
    has_same_words = _strip_numbers(str(rule.message)) == _strip_numbers(str(deployed.message))
    return replace(rule, message=deployed.message) if has_same_words else rule


def _strip_numbers(message: str) -> str:
    """Keep the letters. A formula that was too long to print read "a number"."""
    return re.sub(r"a number|[\W\d_]", "", message)
