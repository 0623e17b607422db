"""Gives a compiled app the keys of a ceremony in place of the seed's.

The circuits stay the same. The bundle gets other verifying keys and another `setup`, so the app
gets another id.
"""

from __future__ import annotations

import hashlib
from collections.abc import Mapping
from dataclasses import replace

from grail.contract.circuits.compiler import CompiledApp
from grail.contract.circuits.keys.key_file import (
    KeySource,
    ZkeyProver,
    get_key_file,
)
from grail.errors import Incorrect, InvalidInput
from grail.protocol.charms.bundle import Bundle, Setup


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
    provers = {
        n: ZkeyProver(n, zkeys[n], circuit.r1cs, circuit.program)
        for n, circuit in app.circuits.items()
    }
    actions = {
        n: replace(action, vk=provers[action.name].vk)
        for n, action in sorted(app.bundle.actions.items())
    }
    files = [zkeys[action.name] for action in actions.values()]
    hashes = tuple(hashlib.sha256(raw).digest() for raw in files)
    bundle = replace(app.bundle, actions=actions, setup=Setup(ptau, hashes, single_party))
    source = dict(zip(hashes, files, strict=True)).get
    return with_bundle_keys(app, Bundle.parse(bundle.serialize()), source)


def with_bundle_keys(
    app: CompiledApp, bundle: Bundle, source: KeySource | None = None
) -> CompiledApp:
    """Return the app with a bundle's keys. Each is read from `source` before its first proof.

    The default source is the user's cache. Raises `Incorrect` if the bundle differs from the app's
    own in more than its keys.
    """
    if not is_same_app(app.bundle, bundle):
        raise Incorrect(
            f"the bundle {bundle.vk.hex()} does not match {app.name}: its actions, states "
            "or description differ, and not only its keys"
        )
    return replace(rekey_app(app, bundle, source), bundle=bundle)


def rekey_app(app: CompiledApp, other: Bundle, source: KeySource | None = None) -> CompiledApp:
    """Return the app with the keys of another bundle, or unchanged if that has other actions."""
    bundle = _copy_bundle_keys(app.bundle, other)
    if bundle is None or bundle.vk == app.vk:
        return app
    circuits = {
        name: replace(
            circuit, vk=bundle.action(name).vk, key_file=get_key_file(bundle, name, source)
        )
        for name, circuit in app.circuits.items()
    }
    return replace(app, bundle=bundle, circuits=circuits)


def is_same_app(own: Bundle, other: Bundle) -> bool:
    """Whether two bundles differ at most in their setups' keys.

    Two bundles with the same setup but different keys are for different circuits.
    """
    bundle = _copy_bundle_keys(own, other)
    return bundle is not None and bundle.vk == other.vk


def _copy_bundle_keys(own: Bundle, other: Bundle) -> Bundle | None:
    if own.setup == other.setup:
        return own
    vks = {action.name: action.vk for action in other.actions.values()}
    if vks.keys() != {action.name for action in own.actions.values()}:
        return None
    actions = {
        number: replace(action, vk=vks[action.name]) for number, action in own.actions.items()
    }
    return replace(own, actions=actions, setup=other.setup, children=other.children)
