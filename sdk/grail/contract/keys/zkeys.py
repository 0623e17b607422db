"""Gives a compiled app the keys of a ceremony in place of the seed's.

The circuits stay the same. The bundle gets other verifying keys and another `setup`, so the app
gets another id.
"""

from __future__ import annotations

import hashlib
from collections.abc import Mapping
from dataclasses import replace

from grail.contract.compiler import CompiledApp
from grail.contract.keys.key_file import Source, ZkeyProver, key_file, zkey_hashes
from grail.errors import Incorrect, InvalidInput
from grail.protocol.charms.bundle import Bundle, Setup

__all__ = ["is_same_app", "rekeyed", "with_bundle", "with_zkeys", "zkey_hashes"]


def with_zkeys(
    app: CompiledApp, zkeys: Mapping[str, bytes], ptau: bytes, *, single_party: bool = False
) -> CompiledApp:
    """Return the app with these `.zkey` files by action. `ptau` is the powers of tau's SHA-256.

    The caller has verified the ceremony. Raises `InvalidInput` if an action lacks a key, and
    `Incorrect` or `DecodeError` if a key does not fit its circuit.
    """
    if zkeys.keys() != app.circuits.keys():
        raise InvalidInput(
            f"{app.name}: got keys for {sorted(zkeys)}, expected keys for {sorted(app.circuits)}"
        )
    provers = {n: ZkeyProver(n, zkeys[n], c.r1cs, c.program) for n, c in app.circuits.items()}
    actions = {n: replace(a, vk=provers[a.name].vk) for n, a in sorted(app.bundle.actions.items())}
    files = [zkeys[action.name] for action in actions.values()]
    hashes = tuple(hashlib.sha256(raw).digest() for raw in files)
    bundle = replace(app.bundle, actions=actions, setup=Setup(ptau, hashes, single_party))
    source = dict(zip(hashes, files, strict=True)).get
    return with_bundle(app, Bundle.parse(bundle.serialize()), source)


def with_bundle(app: CompiledApp, bundle: Bundle, source: Source | None = None) -> CompiledApp:
    """Return the app with a bundle's keys. Each is read from `source` before its first proof.

    The default source is the user's cache. Raises `Incorrect` if the bundle differs from the app's
    own in more than its keys.
    """
    if not is_same_app(app.bundle, bundle):
        raise Incorrect(
            f"the bundle {bundle.vk.hex()} is not {app.name} with other keys: its actions, states "
            "or description differ"
        )
    return replace(rekeyed(app, bundle, source), bundle=bundle)


def rekeyed(app: CompiledApp, other: Bundle, source: Source | None = None) -> CompiledApp:
    """Return the app with the keys of another bundle, or unchanged if that has other actions."""
    bundle = _with_keys_of(app.bundle, other)
    if bundle is None or bundle.vk == app.vk:
        return app
    circuits = {
        name: replace(each, vk=bundle.action(name).vk, key_file=key_file(bundle, name, source))
        for name, each in app.circuits.items()
    }
    return replace(app, bundle=bundle, circuits=circuits)


def is_same_app(own: Bundle, other: Bundle) -> bool:
    """Whether two bundles differ at most in their setups' keys.

    Two bundles with the same setup but different keys are for different circuits.
    """
    bundle = _with_keys_of(own, other)
    return bundle is not None and bundle.vk == other.vk


def _with_keys_of(own: Bundle, other: Bundle) -> Bundle | None:
    if own.setup == other.setup:
        return own
    vks = {action.name: action.vk for action in other.actions.values()}
    if vks.keys() != {action.name for action in own.actions.values()}:
        return None
    actions = {number: replace(each, vk=vks[each.name]) for number, each in own.actions.items()}
    return replace(own, actions=actions, setup=other.setup, children=other.children)
