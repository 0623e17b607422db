"""Checks that an app field names an app of the class that its author has compiled with.

The operators compare only the shapes of actions, and a deploy needs no honest wallet.
"""

from __future__ import annotations

import hashlib
from collections.abc import Iterator
from dataclasses import replace

from grail.client.chain.apps import local_trust
from grail.contract.circuits.keys.key_file import has_seeded_keys
from grail.contract.compiled import app_bytes
from grail.contract.compiled.description import Description
from grail.contract.datatypes.own_tokens.fields import MINTER
from grail.draft.app_call import AppOnChain
from grail.payments.keys.acceptance import derive_seed_vk
from grail.payments.session import Session
from grail.protocol.charms.app import Contract, script_fe
from grail.protocol.charms.fact_list import LINKS, Name


def matches_field_class(candidate: Description, app: Description, field: str) -> bool:
    """Whether `candidate` has the description, actions and keys that a field of `app` expects.

    A bundle only states its description's hash. Keys from a ceremony are not checked.
    """
    bundle = candidate.compiled.bundle
    field_index = [name for name, _ in app.main_utxo.fields].index(field)
    links_by_action = [
        [fact for fact in action.facts if fact.number in LINKS and fact.args[0] == field_index]
        for action in app.compiled.bundle.actions.values()
    ]
    is_only_read = any({link.number for link in links} == {Name.READ} for links in links_by_action)
    return (
        _has_description_hash(candidate, app.app_rules[field])
        and all(link.args[1] == bundle.class_id for links in links_by_action for link in links)
        and (bundle.may_be_read or not is_only_read)
        and _has_matching_keys(candidate)
    )


def is_genuine_child(child: Description, factory: Description, index: int) -> bool:
    """Whether an app has the rules that a factory's description names, and no weaker keys."""
    has_rules = child.compiled.bundle.about == factory.children[index][1]
    return has_rules and _has_matching_keys(child) and not _has_weaker_keys(child, factory)


def _has_matching_keys(app: Description) -> bool:
    bundle = app.compiled.bundle
    circuits = app.compiled.circuits
    return (
        bundle.backed is None
        and circuits.keys() == {action.name for action in bundle.actions.values()}
        and not (
            has_seeded_keys(bundle) and any(c.vk != derive_seed_vk(c) for c in circuits.values())
        )
    )


def _has_weaker_keys(other: Description, app: Description) -> bool:
    app_bundle = app.compiled.bundle
    other_bundle = other.compiled.bundle
    return (
        has_seeded_keys(other_bundle) > has_seeded_keys(app_bundle)
        or other_bundle.setup.single_party > app_bundle.setup.single_party
    )


def _has_description_hash(app: Description, digest: bytes) -> bool:
    """Whether a description has this hash, ignoring the initial entries of its maps."""
    if app.compiled.bundle.about == digest or app.journal is None:
        return app.compiled.bundle.about == digest
    journal = replace(app.journal, maps=tuple(replace(shape, first=b"") for shape in app.maps))
    return hashlib.sha256(app_bytes.serialize(replace(app, journal=journal))).digest() == digest


def find_own_token_problems(name: str, app: AppOnChain) -> Iterator[str]:
    """Yield a message for each own token or address, at any depth, that others may control."""
    yield from find_false_identity_fields(name, app)
    names = [field for field, _ in app.description.main_utxo.fields]
    for field, expected in app.description.apps.items():
        peer = app.peers.get(names.index(field))
        path = f"{name}.{field}"
        if expected != MINTER:
            yield from find_own_token_problems(path, peer) if peer else ()
        elif problem := _find_minter_problem(app, field, peer):
            yield f"{path} {problem}, so someone besides {name} could mint it"


def find_false_identity_fields(name: str, app: AppOnChain) -> Iterator[str]:
    """Yield a message for each hidden field that does not have the app's real address or token."""
    for field, index in app.description.identity.items() if app.pool else ():
        if app.pool_fields[index] != app.identity[field]:
            yield f"{name} was deployed with a false {field}, so its deployer could rob its users"


def _find_minter_problem(app: AppOnChain, field: str, minter: AppOnChain | None) -> str:
    if minter is None or not matches_field_class(minter.description, app.description, field):
        return "does not have the rules of an own token"
    if _has_weaker_keys(minter.description, app.description):
        return "has weaker keys than its app"
    names = [name for name, _ in minter.description.main_utxo.fields]
    is_owned = minter.pool_fields[names.index("owner")] == script_fe(app.script)
    return "" if is_owned else "has the wrong owner"


def iter_lookalike_warnings(session: Session | None, name: str, app: AppOnChain) -> Iterator[str]:
    """Yield a warning for each field, at any depth, whose app may have other rules."""
    names = [field for field, _ in app.description.main_utxo.fields]
    yield from find_false_identity_fields(name, app)
    risk = f"its author could take what {name} gives it, or show false prices"
    for field, expected in app.description.apps.items():
        peer = app.peers.get(names.index(field))
        path = f"{name}.{field}"
        if expected == MINTER and (problem := _find_minter_problem(app, field, peer)):
            yield f"{path} {problem}, so someone besides {name} could mint it"
        elif peer is None or not matches_field_class(peer.description, app.description, field):
            expectation = f"of the class {expected} that {name} was written for"
            yield f"{path} is not an app {expectation}: {risk}"
        elif session and has_unchecked_keys(session, peer.description, peer.contract):
            yield format_unchecked_keys_warning(path, expected, risk)
        if peer is not None:
            yield from iter_lookalike_warnings(session, path, peer)


def has_unchecked_keys(session: Session, app: Description, contract: Contract) -> bool:
    """Whether an app claims keys from a ceremony, and the user has no reason to trust it."""
    return not (
        has_seeded_keys(app.compiled.bundle)
        or local_trust.is_trusted(session, contract)
        or local_trust.was_deployed(session, contract)
        or local_trust.is_verified(session, contract)
    )


def format_unchecked_keys_warning(name: str, expected: str, risk: str) -> str:
    """Return the warning that unverified ceremony keys may belong to other rules."""
    return (
        f"{name} has keys from a ceremony. Only its folder can prove that they are those of "
        f"{expected}; otherwise, {risk}. Check it with net.verify_app(), or `grail app verify`"
    )
