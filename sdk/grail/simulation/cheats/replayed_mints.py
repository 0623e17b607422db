"""Finds the mints in a history, and rejects the cheats that no network can repeat."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterable, Mapping

from grail.errors import InvalidInput
from grail.simulation.engine.log import Row
from grail.simulation.engine.world import CHEAT, SATS_NUMBER, ZKBTC

Mints = Mapping[int, Mapping[int, int]]
"""The minted units, by the numbers of their token and of their receiver."""


def collect_mints(steps: Iterable[Row]) -> Mints:
    """Add up the mints of sats, zkBTC and issued tokens. Raises `InvalidInput` for other cheats."""
    mintable = {SATS_NUMBER, ZKBTC.fe}
    mints = defaultdict[int, Counter[int]](Counter)
    for kind, *parts in steps:
        if kind == "issue":
            _height, _issuer, token, *_ = parts
            mintable.add(token)
        elif kind == CHEAT:
            # `sim.set`, a mint to an app, and a mint in pickles 4 have only a summary.
            summary, *details = parts
            if not details or details[0] not in mintable:
                raise InvalidInput(
                    f"the history has a {summary}, which no network can repeat: nothing was sent",
                    hint="replay a simulation that reaches this state by calls. It may mint sats, "
                    "zkBTC and issued tokens to wallets",
                )
            token, units, owner, *_ = details
            mints[token][owner] += units
    return dict(mints)
