"""`once=` in a simulation: a call with a key pays only the first time."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from contextvars import copy_context
from typing import Any, TypeVar

from grail.calls import block_hooks
from grail.contract.abi.message_shape import SIGNATURE
from grail.contract.call import DEPLOY
from grail.payments.operation import (
    check_has_idempotency_key,
    make_key_reused_error,
    parse_idempotency_key,
    require_idempotency_keys,
)
from grail.simulation.arguments import Owned
from grail.simulation.changes import HELD, Change, commit
from grail.simulation.compiling import has_same_rules
from grail.simulation.world import Deployed, World

T = TypeVar("T")


def call_identity(app: Deployed, action: str, arguments: Sequence[object]) -> object:
    """Return the identity of an app's call. Prices, notes and secrets are no part of it."""
    kept = [each for each in arguments if not isinstance(each, Mapping) or SIGNATURE[-1] in each]
    return app.key, action, kept


def paid_once(wallet: Owned, key: str | None, identity: object, pay: Callable[[], T]) -> T:
    """Call `pay`, unless the wallet has paid under this key. Then return that result again.

    `pay` makes one commit. Under a key, that commit waits until the result exists, and then stores
    the result too. So an interrupt cannot part a payment from its key. If the payment makes a
    block, keepers then get their round.

    Raises `InvalidInput` if the key was used for a call with another `identity`.
    """
    world, hooks = wallet.simulation.world, wallet.simulation.hooks
    if not hooks:
        return _paid_once(wallet, key, identity, pay)
    check_has_idempotency_key(key)
    height = world.height
    with (
        block_hooks.pause_hooks(),
        require_idempotency_keys(required=False),
    ):  # `pay` may call this function too
        result = _paid_once(wallet, key, identity, pay)
    if world.height != height:
        hooks.after_block()
    return result


def _paid_once(wallet: Owned, key: str | None, identity: object, pay: Callable[[], T]) -> T:
    world = wallet.simulation.world
    if key is None:
        return _paid(world, pay)
    at = wallet.number, parse_idempotency_key(key)
    if (done := _done(wallet, key)) is None:
        context, held = copy_context(), list[Change]()
        context.run(HELD.set, held)
        result = context.run(_paid, world, pay)
        [(step, balances, effects, blocks)] = held
        kept = world.done.__setitem__, (at, (identity, result))
        commit(world, step, balances, [*effects, kept], blocks)
        return result
    if done[0] != identity:
        raise make_key_reused_error(at[1], getattr(done[1], "what", "a deploy"))
    again: T = _as_earlier(done[1])
    return again


def _done(wallet: Owned, key: str) -> Any:
    """Return the identity and the result of the call with a key, or None."""
    done = wallet.simulation.world.done
    return done.get((wallet.number, parse_idempotency_key(key))) or done.get((wallet.number, key))


def earlier_deploy(
    wallet: Owned,
    key: str | None,
    app: Deployed,
    name: str | None,
    *,
    arguments: Sequence[tuple[str, int]],
    entries: Mapping[str, object],
) -> Deployed | None:
    """Return the app that a deploy with this key has made, or None. A new `name` names it too.

    As on a chain, a repeat has the same rules, arguments and first entries. Raises `InvalidInput`.
    """
    if key is None or (done := _done(wallet, key)) is None or not isinstance(done[1], Deployed):
        return None
    world, old, (_, old_name, old_arguments) = wallet.simulation.world, done[1], done[0]
    if old.outline.name != app.outline.name:
        difference = "which is another class"
    elif old.outline != app.outline or not has_same_rules(old.plain, app.plain):
        difference = "whose class, or a constant that it reads, was edited since"
    elif old_arguments != arguments:
        difference = "with other arguments"
    elif entries and entries != next(s[4] for s in world.steps if s[:2] == (DEPLOY, old.key)):
        difference = "with other first entries"
    else:
        if name is not None and name != old_name:
            world.labels.give(name, old.contract.token)
        return old.with_class(app.plain.rules.app)
    raise make_key_reused_error(
        parse_idempotency_key(key), f"a deploy of {old.outline.name}, {difference}"
    )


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
