"""Shipped circuits asked about facts by name: would a prover find a proof for these?

The witness is computed by the program in Rust and checked constraint by constraint, as a prover
does before it proves; only the proof itself, which takes longer, is left out.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from functools import cache

from grail.apps.token.rules import Token
from grail.apps.zkbtc.rules import ZkBtc
from grail.contract import shipped_cache
from grail.contract.circuits.compiler import CompiledApp, Private, compile_app
from grail.contract.circuits.zkapp import ZkApp
from grail.contract.compiled.description import Description
from grail.contract.pooled_app import PooledApp

SHIPPED: tuple[type[ZkApp], ...] = (ZkBtc, Token)
DIGEST = bytes(range(32))


@cache
def described(app: type[PooledApp]) -> Description:
    """An app of `grail.apps` that is a class."""
    bundle, about = shipped_cache.load_or_compile(app)
    return shipped_cache.parse_description(about, bundle.serialize())


@cache
def compiled(app: type[ZkApp | PooledApp]) -> CompiledApp:
    return described(app).compiled if issubclass(app, PooledApp) else compile_app(app)


@cache
def quick(app: type[ZkApp | PooledApp]) -> CompiledApp:
    """The same, but a proof takes a millisecond: it is made from the secrets of the test keys.

    For worlds in which proofs are made in passing. Everybody accepts them, and what breaks a
    constraint is refused as the prover refuses it (tests/grail/apps/test_simulated.py).
    """
    return replace(compiled(app), simulated=True)


def ordered(app: type[ZkApp], action: str, facts: Mapping[str, int]) -> list[int]:
    labels = compiled(app).circuits[action].facts
    assert set(facts) == set(labels)
    return [facts[label] for label in labels]


def holds(
    app: type[ZkApp], action: str, facts: Mapping[str, int], private: Private | None = None
) -> bool:
    """Whether the action's rule holds of these facts."""
    circuit = compiled(app).circuits[action]
    inputs = circuit.inputs(DIGEST, ordered(app, action, facts), private or {})
    return circuit.raw.loaded.run(inputs)[1] is None
