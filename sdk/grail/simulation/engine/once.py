"""`once=` in a simulation: a call with a key pays only the first time."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence
from contextvars import copy_context
from typing import Any

from grail.calls import block_hooks
from grail.contract.datatypes.abi.message_shape import SIGNATURE_INPUTS
from grail.payments.operation import (
    check_has_idempotency_key,
    make_key_reused_error,
    parse_idempotency_key,
    require_idempotency_keys,
)
from grail.simulation.compiling import has_same_rules
from grail.simulation.engine.arguments import Owned, WrittenArguments
from grail.simulation.engine.changes import DEFERRED_COMMITS, DeferredCommit, commit_transaction
from grail.simulation.engine.private_calls import wrap_private_values
from grail.simulation.engine.rows import find_first_entries
from grail.simulation.engine.world import Deployed, World
from grail.user_input.quantities import MAX


def make_call_identity(
    app: Deployed, action: str, arguments: Sequence[object], omitted: Collection[str] = ()
) -> tuple[object, ...]:
    """Return the identity of an app's call, without prices, notes, secrets, and the `omitted`."""
    stable_arguments = {
        name: argument
        for name, argument in zip(app.plain.methods[action].types, arguments, strict=False)
        if name not in omitted
        and (not isinstance(argument, Mapping) or SIGNATURE_INPUTS[-1] in argument)
    }
    if isinstance(arguments, WrittenArguments) and (request := arguments.parsed.max_request):
        stable_arguments[request.parameter] = MAX  # a repeat would find another number
    values = wrap_private_values(app.outline.get_method(action), stable_arguments)
    return app.key, action, list(values.values())


def pay_once[T](wallet: Owned, key: str | None, identity: object, pay: Callable[[], T]) -> T:
    """Call `pay`, unless the wallet has paid under this key. Then return that result again.

    `pay` makes one commit. Under a key, that commit waits until the result exists, and then stores
    the result too. So an interrupt cannot part a payment from its key. If the payment makes a
    block, keepers then get their round.

    Raises `InvalidInput` if the key was used for a call with another `identity`.
    """
    world = wallet.simulation.world
    hooks = wallet.simulation.hooks
    if not hooks:
        return _pay_unless_repeated(wallet, key, identity, pay)
    check_has_idempotency_key(key)
    height = world.height
    # `pay` may call this function too
    with (
        block_hooks.pause_hooks(),
        require_idempotency_keys(required=False),
    ):
        result = _pay_unless_repeated(wallet, key, identity, pay)
    if world.height != height:
        hooks.after_block()
    return result


def _pay_unless_repeated[T](
    wallet: Owned, key: str | None, identity: object, pay: Callable[[], T]
) -> T:
    world = wallet.simulation.world
    if key is None:
        return stamp_fee(world, _pay_and_stamp_result(world, pay))
    full_key = wallet.number, parse_idempotency_key(key)
    if (earlier_call := _find_earlier_call(wallet, key)) is None:
        context = copy_context()
        deferred = list[DeferredCommit]()
        context.run(DEFERRED_COMMITS.set, deferred)
        result = context.run(_pay_and_stamp_result, world, pay)
        [(step, balances, effects, blocks, plans)] = deferred
        store_result = world.done.__setitem__, (full_key, (identity, result))
        commit_transaction(world, step, balances, [*effects, store_result], blocks, plans=plans)
        return stamp_fee(world, result)
    if earlier_call[0] != identity:
        raise make_key_reused_error(full_key[1], getattr(earlier_call[1], "what", "a deploy"))
    repeated_result: T = mark_as_repeat(earlier_call[1])
    return repeated_result


def find_earlier_identity(wallet: Owned, key: str) -> object:
    """Return the identity of the call that has paid under this key, or None."""
    earlier_call = _find_earlier_call(wallet, key)
    return earlier_call and earlier_call[0]


def find_earlier_result(wallet: Owned, key: str) -> Any:
    """Return the result of the call that has paid under this key, or None."""
    earlier_call = _find_earlier_call(wallet, key)
    return earlier_call and earlier_call[1]


def _find_earlier_call(wallet: Owned, key: str) -> Any:
    """Return the identity and the result of the call with a key, or None."""
    calls_by_key = wallet.simulation.world.done
    return calls_by_key.get((wallet.number, parse_idempotency_key(key))) or calls_by_key.get(
        (wallet.number, key)
    )


def has_used_key(wallet: Owned, key: str | None) -> bool:
    """Return whether a wallet has made a call with this idempotency key."""
    return key is not None and _find_earlier_call(wallet, key) is not None


def find_earlier_deploy(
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
    if (
        key is None
        or (earlier_call := _find_earlier_call(wallet, key)) is None
        or not isinstance(earlier_call[1], Deployed)
    ):
        return None
    world = wallet.simulation.world
    old = earlier_call[1]
    _, old_name, old_arguments = earlier_call[0]
    if old.outline.name != app.outline.name:
        difference = "which is another class"
    elif old.outline != app.outline or not has_same_rules(old.plain, app.plain):
        difference = "whose class, or a constant that it reads, was edited since"
    elif old_arguments != arguments:
        difference = "with other arguments"
    elif entries and entries != find_first_entries(world.steps, old.key):
        difference = "with other first entries"
    else:
        if name is not None and name != old_name:
            world.labels.give(name, old.contract.token)
        if world.checker is not None:
            world.checker.warn_of_edited_invariants(old, app.plain.rules.app)
        return old.with_class(app.plain.rules.app)
    raise make_key_reused_error(
        parse_idempotency_key(key), f"a deploy of {old.outline.name}, {difference}"
    )


def _pay_and_stamp_result[T](world: World, pay: Callable[[], T]) -> T:
    sent_at = (world.height + 1, world.count)
    result = pay()
    if hasattr(type(result), "_sent_at"):
        vars(result)["_sent_at"] = sent_at
    return result


def stamp_fee[T](world: World, result: T) -> T:
    """Give a receipt the miners' fee that a running market has just charged."""
    if world.meter is not None and hasattr(type(result), "_sent_at"):
        vars(result)["fee"] = world.meter.last_fee
    return result


def mark_as_repeat(result: Any) -> Any:
    """Return a copy of a receipt, with `earlier` set."""
    if not hasattr(type(result), "earlier"):
        return result
    clone = object.__new__(type(result))
    vars(clone).update(vars(result), earlier=True)
    if "steps" in vars(clone):
        vars(clone)["steps"] = tuple(map(mark_as_repeat, clone.steps))
    return clone
