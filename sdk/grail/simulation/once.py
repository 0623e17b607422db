"""`once=` in a simulation: a call with a key pays only the first time."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from contextvars import copy_context
from typing import Any, TypeVar

from grail.contract.abi.message_shape import SIGNATURE
from grail.payments.operation import key_taken, read_key
from grail.simulation.arguments import Owned
from grail.simulation.changes import HELD, Change, commit
from grail.simulation.world import Deployed, World

T = TypeVar("T")


def call_identity(app: Deployed, action: str, arguments: Sequence[object]) -> object:
    """Return the identity of an app's call. Prices, notes and secrets are no part of it."""
    kept = [each for each in arguments if not isinstance(each, Mapping) or SIGNATURE[-1] in each]
    return app.key, action, kept


def paid_once(wallet: Owned, key: str | None, identity: object, pay: Callable[[], T]) -> T:
    """Call `pay`, unless the wallet has paid under this key. Then return that result again.

    `pay` makes one commit. Under a key, that commit waits until the result exists, and then stores
    the result too. So an interrupt cannot part a payment from its key.

    Raises `InvalidInput` if the key was used for a call with another `identity`.
    """
    world = wallet.simulation.world
    if key is None:
        return _paid(world, pay)
    at = wallet.number, read_key(key)
    if (done := world.done.get(at) or world.done.get((wallet.number, key))) is None:
        context, held = copy_context(), list[Change]()
        context.run(HELD.set, held)
        result = context.run(_paid, world, pay)
        [(step, balances, effects, blocks)] = held
        kept = world.done.__setitem__, (at, (identity, result))
        commit(world, step, balances, [*effects, kept], blocks)
        return result
    if done[0] != identity:
        raise key_taken(at[1], getattr(done[1], "what", "a deploy"))
    again: T = _as_earlier(done[1])
    return again


def _paid(world: World, pay: Callable[[], T]) -> T:
    sent_at, result = (world.height + 1, world.count), pay()
    if hasattr(type(result), "_sent_at"):
        vars(result)["_sent_at"] = sent_at
    return result


def _as_earlier(result: Any) -> Any:
    if not hasattr(type(result), "earlier"):
        return result
    again = object.__new__(type(result))
    vars(again).update(vars(result), earlier=True)
    if "steps" in vars(again):
        vars(again)["steps"] = tuple(map(_as_earlier, again.steps))
    return again
