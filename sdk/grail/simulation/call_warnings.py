"""Finds the facts for a simulated call's warnings. The chain's code decides, and words them."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from weakref import WeakKeyDictionary

from grail.calls.user_warnings import warn
from grail.client.app_escrows import LIMIT
from grail.client.exchanges.sizes import check_order
from grail.client.maps import privacy
from grail.contract.escrow import escrows_of
from grail.contract.maps.hashes import Note
from grail.contract.plain.coins import Coin
from grail.contract.plain.maps import reads_of, writes_of
from grail.contract.values import Seal
from grail.errors import Unsatisfied
from grail.simulation.arguments import Coins
from grail.simulation.history import is_hidden
from grail.simulation.log import Log
from grail.simulation.plans import Plan, Trial
from grail.simulation.receipts import size_warning
from grail.simulation.views import Views
from grail.simulation.world import AppState, Deployed, Order, World
from grail.types import OutPoint, Txid

_NOWHERE = OutPoint(Txid(bytes(32)), 0)


def warn_of_size(plan: Plan) -> None:
    """Give `size_warning`. It takes a second run, so payments below 1 % of the pool skip it."""
    for units, held in zip(plan.gets, plan.tx.after[0].holds):  # noqa: B905 -- faster
        if units < 0 and -100 * units > held:
            if said := size_warning(plan):
                plan.balances()  # an error comes before a warning
                warn(UserWarning(said))
            return


def warn_of_order(world: World, state: AppState, order: Order) -> None:
    """Give the warnings for a new order that has a minimum. See `check_order`."""
    left, views, fields = state.app.outline.escrow, Views(world, state), order.coin.fields
    assert left is not None
    if LIMIT not in (names := [name for name, _ in left.fields]):
        return
    at, (*units, sats) = names.index(LIMIT), order.coin.holds

    def gets(holds: dict[str, int]) -> Mapping[str, int]:
        held = (*(holds.get(name, 0) for name in views.token_names[:-1]), sats)
        free = order._replace(
            coin=Coin(order.coin.kind, (*fields[:at], 1, *fields[at + 1 :]), held)
        )
        alone, refused = replace(state, orders={_NOWHERE: free}), None
        for name, method in state.app.plain.methods.items():
            if [(escrows_of(hint) or (None, 1))[1] > 1 for hint in method.types.values()] == [True]:
                given = Coins([_NOWHERE], are_escrows=True, is_one=False)
                try:
                    trial = Trial(world, alone, name, [given], order.owner, shows=False)
                    return views.units([*trial.tx.payouts[0].holds[:-1], 0])
                except Unsatisfied as exc:
                    refused = exc
        if refused:
            raise refused
        return {}

    check_order(left.name, fields[at], views.units([*units, 0]), sats, gets)


def may_leak(app: Deployed, action: str) -> bool:
    """Whether an action takes a note or a seal. No other action needs `warn_of_leaks`."""
    hints = app.plain.methods[action].types.values()
    return any(isinstance(hint, type) and issubclass(hint, Note | Seal) for hint in hints)


def warn_of_leaks(plan: Plan, *typed: object) -> None:
    """Warn if a chain would reveal a secret or a private caller. `typed` are the user's values."""
    state = plan.state
    if not may_leak(state.app, plan.name):
        return
    if any(isinstance(n, Note) and n.app not in (None, bytes(state.app.contract)) for n in typed):
        privacy.warn_of_foreign_note(plan.what())
    types = state.app.plain.methods[plan.name].types
    if seals := {
        each for name, each in zip(types, plan.arguments, strict=True) if types[name] is Seal
    }:
        coins = state.pool, *(each.coin for each in state.coins.values())
        for kind in sorted({coin.kind for coin in coins if not seals.isdisjoint(coin.fields)}):
            privacy.warn_of_reused_seal(plan.what(), state.app.outline.coins[kind].name)
    if plan.is_private:
        privacy.warn_of_leak(plan.what(), _leak(plan))


def _leak(plan: Plan) -> str:
    pays_in = min(plan.gets[:-1]) < 0 or plan.gets[-1] < plan.carrier
    if pays_in and not any(
        found is not None and key not in writes_of(entries)
        for entries in plan.tx.maps
        for key, found in reads_of(entries).items()
    ):
        return ""  # a deposit, which has no earlier call to hide
    if not plan.pays_own_fee:
        return privacy.format_coin_leak(pays_in=pays_in, pays_others=bool(plan.tx.paid))
    seen = _senders(plan.state.log)
    return privacy.format_address_leak(
        pays_a_payer=plan.sender in seen.named, pays_a_payee=plan.sender in seen.hidden
    )


@dataclass
class _Senders:
    """The senders in the first `rows` of an app's log: those that a chain shows, and the others."""

    rows: int = 0
    named: set[int] = field(default_factory=set)
    hidden: set[int] = field(default_factory=set)


_seen: WeakKeyDictionary[Log, _Senders] = WeakKeyDictionary()


def _senders(log: Log) -> _Senders:
    seen = _seen.setdefault(log, _Senders())
    for at in range(seen.rows, len(log)):
        _, _, sender, journal, *_ = log[at]
        (seen.hidden if is_hidden(journal) else seen.named).add(sender)
    seen.rows = len(log)
    return seen
