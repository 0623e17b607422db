"""`once=` in a simulation: a call with a key pays only the first time."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from copy import copy
from typing import TypeVar

from grail.contract.signed.shape import SIGNATURE
from grail.errors import InvalidInput
from grail.payments.operation import intent_of
from grail.simulation.arguments import Owned
from grail.simulation.world import Deployed

T = TypeVar("T")


def call_identity(app: Deployed, action: str, arguments: Sequence[object]) -> object:
    """Return the identity of an app's call. Prices, notes and secrets are no part of it."""
    kept = [each for each in arguments if not isinstance(each, Mapping) or SIGNATURE[-1] in each]
    return app.key, action, kept


def paid_once(wallet: Owned, key: str | None, identity: object, pay: Callable[[], T]) -> T:
    """Call `pay`, unless the wallet has paid under this key. Then return that result again.

    Raises `InvalidInput` if the key was used for a call with another `identity`.
    """
    if key is None:
        return pay()
    intent_of("", (), key)  # checks the key
    done = wallet.simulation.world.done
    if (wallet.number, key) not in done:
        done[wallet.number, key] = identity, (result := pay())
        return result
    earlier, result = done[wallet.number, key]
    if earlier != identity:
        raise InvalidInput(
            f"once={key!r:.40} belongs to another call of this wallet: nothing was paid",
            hint="give each call a key of its own",
        )
    if hasattr(type(result), "earlier"):
        result = copy(result)
        vars(result)["earlier"] = True
    again: T = result
    return again
