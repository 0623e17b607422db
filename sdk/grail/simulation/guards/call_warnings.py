"""Gathers the data for a simulated call's warnings, which the real client's code then gives."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from functools import partial

from grail.calls.user_warnings import PrivacyWarning, warn
from grail.client.arguments.escrows import LIMIT
from grail.client.exchanges.sizes import check_order
from grail.client.guards import privacy
from grail.client.guards.leaf_values import collect_numbers, iter_field_leaves, iter_row_leaves
from grail.client.maps.secret_trials import list_plain_results
from grail.contract.app_class.escrow import get_hinted_escrows
from grail.contract.datatypes.abi.composites import NoteType
from grail.contract.datatypes.abi.scalars import HASH, SEAL
from grail.contract.datatypes.abi.types import AbiType
from grail.contract.datatypes.maps.hashes import Note
from grail.contract.execution.plain.coins import Coin
from grail.contract.execution.plain.maps import get_map_reads, get_map_writes
from grail.errors import GrailError, Unsatisfied
from grail.simulation.engine.arguments import Coins
from grail.simulation.engine.plans import Plan, QuotePlan
from grail.simulation.engine.private_calls import classify_plain_call, vary_secret_arguments
from grail.simulation.engine.world import SATS_NUMBER, AppState, Deployed, Order, World
from grail.simulation.guards import late_payments
from grail.simulation.guards.call_losses import list_exchange_calls, measure_call_loss
from grail.simulation.guards.payees import iter_payment_risks
from grail.simulation.guards.used_addresses import is_address_used
from grail.simulation.reading.views import Views
from grail.types import OutPoint, Txid

_PLACEHOLDER_OUTPOINT = OutPoint(Txid(bytes(32)), 0)


def warn_of_large_trade(plan: Plan, slippage: int = 0) -> None:
    """Warn of a large trade. This costs a run, so payments below 1 % of a reserve skip it."""
    may_be_large = _has_large_payment(plan)
    if plan.called and not may_be_large:
        may_be_large = any(map(_has_large_payment, list_exchange_calls(plan)))
    if may_be_large and (message := measure_call_loss(plan).format_warning(slippage)):
        plan.check_funds()  # an error comes before a warning
        warn(UserWarning(message))


def _has_large_payment(plan: Plan) -> bool:
    reserves = plan.tx.main_utxo_after.holds
    if len(plan.gets) > len(plan.state.tokens):  # no field names these tokens: they only pass
        extra_count = len(plan.gets) - len(plan.state.tokens)
        reserves = *reserves[: len(plan.state.tokens) - 1], *[0] * extra_count, reserves[-1]
    for units, reserve in zip(plan.gets, reserves):  # noqa: B905 -- faster
        if units < 0 and -100 * units > reserve:
            return True
    return False


def check_order_limit(world: World, state: AppState, order: Order, written_minimum: object) -> None:
    """Check a new order that has a minimum. See `check_order`."""
    escrow = state.app.outline.escrow
    views = Views(world, state)
    fields = order.coin.fields
    assert escrow is not None
    if LIMIT not in (names := [name for name, _ in escrow.fields]):
        return
    limit_index = names.index(LIMIT)
    *units, sats = order.coin.holds

    def quote_payout(holds: dict[str, int]) -> Mapping[str, int]:
        holdings = (*(holds.get(name, 0) for name in views.token_names[:-1]), sats)
        unlimited_order = order._replace(
            coin=Coin(
                order.coin.kind, (*fields[:limit_index], 1, *fields[limit_index + 1 :]), holdings
            )
        )
        trial_state = replace(state, orders={_PLACEHOLDER_OUTPOINT: unlimited_order})
        rejection = None
        for name, method in state.app.plain.methods.items():
            if [
                (get_hinted_escrows(hint) or (None, 1))[1] > 1 for hint in method.types.values()
            ] == [True]:
                escrows = Coins([_PLACEHOLDER_OUTPOINT], are_escrows=True, is_one=False)
                try:
                    trial = QuotePlan(
                        world, trial_state, name, [escrows], order.owner, show_prints=False
                    )
                    return views.make_gets([*trial.tx.payouts[0].holds[:-1], 0])
                except Unsatisfied as exc:
                    rejection = exc
        if rejection:
            raise rejection
        return {}

    check_order(
        escrow.name,
        fields[limit_index],
        views.make_gets([*units, 0]),
        sats,
        quote_payout,
        tokens=world.labels.denominations,
        written_minimum=written_minimum,
    )


def can_leak_secret(app: Deployed, action: str) -> bool:
    """Whether an action takes a note, a seal or a private value, and so may leak it."""
    method = app.outline.get_method(action)
    return bool(method.private) or any(map(_has_secret, method.types.values()))


def _has_secret(type_: AbiType) -> bool:
    if type_ is SEAL or isinstance(type_, NoteType):
        return True
    return any(map(_has_secret, type_.children.values()))


def iter_risks(
    plan: Plan, user_values: Iterable[object] = (), other_steps: Sequence[Plan] = ()
) -> Iterator[Warning]:
    """Yield the risks of a call, which a preview accepts."""
    yield from _iter_leaks(plan, user_values, other_steps)
    yield from late_payments.iter_call_risks(plan)
    yield from iter_payment_risks(plan)


def _iter_leaks(
    plan: Plan, user_values: Iterable[object], other_steps: Sequence[Plan]
) -> Iterator[PrivacyWarning]:
    """Yield how this call, given `user_values`, would reveal a secret or its caller on a chain."""
    state = plan.state
    if not can_leak_secret(state.app, plan.name):
        return
    label = plan.format_call_name()
    note_apps = [value.app for value in user_values if isinstance(value, Note) and value.app]
    secrets = privacy.SecretArguments(state.app.contract, plan.iter_argument_leaves(), note_apps)
    stores_seal = partial(_stores_seal, state)
    yield from privacy.iter_secret_leaks(label, state.app.outline, secrets, stores_seal)
    if call := read_private_call(plan, other_steps):
        yield from privacy.iter_caller_leaks(label, call)


def _stores_seal(state: AppState, kind: int, seal: int) -> bool:
    coin_class = state.app.outline.coins[kind]
    coins = state.pool, *(position.coin for position in state.coins.values())
    return any(
        seal in collect_numbers(iter_field_leaves(coin_class, coin.fields), SEAL)
        for coin in coins
        if coin.kind == kind
    )


def read_private_call(
    plan: Plan, other_steps: Sequence[Plan] = (), *, any_note: bool = False
) -> privacy.PrivateCall | None:
    """Return what a chain's transaction would show of a private call; None for any other call.

    With `any_note`, each call counts that takes a note and ignores its sender.
    """
    caller = classify_plain_call(plan.state.app, plan.name, plan.tx)
    if not (caller.is_private or (any_note and caller.has_note)):
        return None
    *token_gains, sats_gain = plan.gets
    has_coins = any(plan.world.balances.get(plan.sender, {}).values())
    needs_coin = _needs_coin([plan, *other_steps]) if other_steps else not plan.pays_own_fee
    return privacy.PrivateCall(
        caller,
        pays_in=min(token_gains) < 0 or sats_gain < plan.carrier,
        pays_others=bool(plan.tx.paid),
        reads_hash_key=_reads_existing_hash_key(plan),
        spends_coin=needs_coin or (has_coins and not caller.avoids_coins),
        shares_transaction=bool(other_steps),
        pays_used_address=partial(is_address_used, plan.world, plan.sender),
        accepts_other_secrets=partial(_accepts_other_secrets, plan),
    )


def _needs_coin(steps: Sequence[Plan]) -> bool:
    """Whether a step names its sender, or the steps' payouts do not cover their costs and a fee."""
    gains = Counter[int]()
    for step in steps:
        for token, units in zip(step.state.tokens, step.gets, strict=True):
            gains[token] += units
    uses_sender = any(step.tx.reads_sender for step in steps)
    return uses_sender or min(gains.values()) < 0 or gains[SATS_NUMBER] <= 0


def _reads_existing_hash_key(plan: Plan) -> bool:
    return any(
        value is not None
        and key not in get_map_writes(entries)
        and collect_numbers(iter_row_leaves(declared_map.shape.keys, key), HASH)
        for declared_map, entries in zip(plan.state.app.plain.maps, plan.tx.maps, strict=False)
        for key, value in get_map_reads(entries).items()
    )


def _accepts_other_secrets(plan: Plan) -> bool:
    arguments = vary_secret_arguments(plan.state.app, plan.name, plan.arguments)
    try:
        trial = QuotePlan(
            plan.world, plan.state, plan.name, arguments, plan.sender, show_prints=False
        )
    except GrailError:
        return False
    return _summarize_results(trial) == _summarize_results(plan)


def _summarize_results(plan: Plan) -> object:
    app = plan.state.app
    leaves = list(iter_field_leaves(app.outline.coins[0], plan.tx.main_utxo_after.fields))
    for declared_map, entries in zip(app.plain.maps, plan.tx.maps, strict=False):
        for value in get_map_writes(entries).values():
            leaves += iter_row_leaves(declared_map.shape.values, value)
    return list_plain_results(leaves), plan.gets
