"""The errors for features that need a real chain."""

from __future__ import annotations

from typing import NoReturn, Self

from grail.errors import NotOnThisNetwork

REAL_NETWORK_HINT = (
    "open grail.local(automine=True) instead of grail.simulate(), or try sim.replay(net)"
)


def raise_needs_chain(feature: str, hint: str = REAL_NETWORK_HINT) -> NoReturn:
    """Raise `NotOnThisNetwork` for a call or an attribute, such as `net.reorg`."""
    raise NotOnThisNetwork(f"{feature} needs a chain, and this is a simulation", hint=hint)


class NeedsChain:
    """Replaces an inherited call. Unlike a property, it gives way to a user's own attribute."""

    def __init__(self, feature: str) -> None:
        self._feature = feature

    def __get__(self, instance: object, owner: type | None = None) -> Self:
        if instance is not None:
            raise_needs_chain(self._feature)
        return self


def raise_missing_attribute(instance: object, name: str, real_class: type, label: str) -> NoReturn:
    """Raise the error for an attribute that `instance` lacks, and `real_class` may have."""
    if not name.startswith("_") and (hasattr(real_class, name) or name == "keystore"):
        raise_needs_chain(f"{label}.{name}")
    raise AttributeError(
        f"{type(instance).__name__} has no attribute {name!r}", name=name, obj=instance
    )
