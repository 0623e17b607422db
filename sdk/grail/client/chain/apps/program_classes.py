"""Lists the classes of this program that a deployed app may have."""

from __future__ import annotations

from collections.abc import Iterator
from importlib import import_module

from grail.contract.pooled_app import PooledApp

_SHIPPED_MODULES = {
    "Bank": "grail.apps.lending.bank",
    "Exchange": "grail.apps.batch.rules",
    "Lending": "grail.apps.lending.rules",
    "OwnTokenMinter": "grail.contract.minter",
}
"""The SDK's classes, which a user need not import."""

GALLERY_EXCHANGES = {
    "HookedPool": "hooked_pool",
    "Pair": "uniswap_v2",
    "PoolV3": "uniswap_v3",
    "RangePool": "concentrated_liquidity",
    "StableSwap": "stable_swap",
    "WeightedPool": "weighted_pool",
}
"""The modules of the gallery's exchanges, by the names of their classes."""


def list_classes_named(name: str) -> list[type[PooledApp]]:
    """Return the classes with a name. The newest is first: a repeated cell may add an invariant."""
    if name in _SHIPPED_MODULES:
        import_module(_SHIPPED_MODULES[name])
    return [app for app in dict.fromkeys(_iter_subclasses(PooledApp)) if app.__name__ == name]


def list_exchange_classes_named(name: str) -> list[type[PooledApp]]:
    """As `list_classes_named`, and then the gallery's exchange, which a shell has not imported."""
    classes = list_classes_named(name)
    if name in GALLERY_EXCHANGES:
        classes.append(
            getattr(import_module(f"grail.examples.apps.{GALLERY_EXCHANGES[name]}"), name)
        )
    return [*dict.fromkeys(classes)]


def _iter_subclasses(base: type[PooledApp]) -> Iterator[type[PooledApp]]:
    for subclass in reversed(base.__subclasses__()):
        yield subclass
        yield from _iter_subclasses(subclass)
