"""The errors for what a simulation does not have."""

from __future__ import annotations

from typing import NoReturn

from grail.errors import NotOnThisNetwork

ELSEWHERE = "open grail.local(automine=True) in place of grail.simulate(), or try sim.replay(net)"


def lacks(what: str, hint: str = ELSEWHERE) -> NoReturn:
    """Raise `NotOnThisNetwork` for a call or an attribute, such as `net.reorg`."""
    raise NotOnThisNetwork(f"{what} needs a chain, and this is a simulation", hint=hint)


def missing(asked: object, name: str, real: type, called: str) -> NoReturn:
    """Raise the error for an attribute that an object lacks, and the class `real` may have."""
    if not name.startswith("_") and (hasattr(real, name) or name == "keystore"):
        lacks(f"{called}.{name}")
    raise AttributeError(f"{type(asked).__name__} has no attribute {name!r}", name=name, obj=asked)
