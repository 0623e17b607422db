"""Names what a user loses because a callee's payment to the called app arrives only later.

A deploy rejects most apps that would pay or credit too little (`contract.callee_checks`), but not
those of older releases, nor a payee that only a call or a later state reveals. Nor does it reject
an app that only records what it collects, because a treasury does that too.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Hashable, Iterable, Iterator, Mapping, Sequence
from enum import Enum, auto
from typing import TYPE_CHECKING, NamedTuple, Protocol

from grail.client.guards.leaf_values import collect_numbers, iter_field_leaves, iter_row_leaves
from grail.client.guards.name_clashes import AppWarning
from grail.contract.compiled.description import CoinClass
from grail.contract.datatypes.abi.scalars import OWNER, Internal
from grail.contract.datatypes.abi.types import Leaf
from grail.contract.datatypes.maps.journal import MapShape, Numbers
from grail.contract.execution.debug.recorded import CoinNumbers
from grail.contract.execution.plain.maps import get_map_writes
from grail.errors import GrailError

if TYPE_CHECKING:  # it loads the tracer, which most commands do not need
    from grail.contract.execution.plain.call import PlainCall

_NOT_COUNTED = "the action does not count it"


class Arrival(Enum):
    """When a trial gives an app the units that a callee pays it."""

    WAITING = auto()
    """They wait for `tx.collect`."""
    BEFORE = auto()
    """They are in the main UTXO from the start."""
    AT_CALL = auto()
    """The callee's call adds them to the main UTXO, so a difference of balances has them."""


class StoredValues(NamedTuple):
    """What a call stores, by the name of the field, the map or the class of coins.

    `of_users` has the entries and coins that name a user as an owner, and `of_app` all the rest.
    """

    of_users: Mapping[str, Collection[Hashable]]
    of_app: Mapping[str, Collection[Hashable]]


class CallResult[T](NamedTuple):
    """What a call's users get, by token, and what it stores.

    The users are the sender, and the owners among the arguments.
    """

    gains: Mapping[T, int]
    stored: StoredValues


class ArrivalTrials[T](Protocol):
    """Runs one call again, as if a callee's payment had arrived."""

    def compare(self, token: T, units: int, arrival: Arrival, /) -> Sequence[CallResult[T]]:
        """Return the results without and with these units. Raises `GrailError` for a rejection."""

    def replace_stored_sender(self) -> ArrivalTrials[T] | None:
        """Return the trials for a main UTXO whose fields name another owner instead of the sender.

        None if no field names the sender. Raises `GrailError` if the app then rejects the call.
        """


class _Shortfall[T](NamedTuple):
    """What the users would get more, and the names of the `StoredValues` that would differ."""

    gains: Counter[T]
    of_users: set[str]
    of_app: set[str]

    @property
    def affects_users(self) -> bool:
        return bool(self.gains or self.of_users)


def iter_late_payment_risks[T](
    label: str,
    payments: Iterable[tuple[T, int]],
    trials: ArrivalTrials[T],
    format_amount: Callable[[T, int], str],
) -> Iterator[Warning]:
    """Yield a risk if a call misses a payment that no later call makes up for.

    `payments` has the token and the units of each payment of a callee `to=` the called app.
    """
    totals = Counter[T]()
    for token, units in payments:
        totals[token] += units
    for token, units in (+totals).items():
        waiting, before, at_call = (_measure_shortfall(trials, token, units, a) for a in Arrival)
        cause = (
            f"its callee's payment of {format_amount(token, units)} reaches it only after this "
            "transaction"
        )
        users_shortfall = next((s for s in (waiting, before, at_call) if s.affects_users), None)
        # A later call finds the payment as the first two trials do.
        is_passed_on = waiting.affects_users or before.affects_users
        if users_shortfall and not (is_passed_on and _is_fixed_owner(trials, token, units)):
            loss = _describe_shortfall(users_shortfall, format_amount)
            effect = "a later caller can get your part" if is_passed_on else _NOT_COUNTED
            yield AppWarning(f"{label} {loss}: {cause}, so {effect}")
        elif missed_names := at_call.of_app - waiting.of_app - before.of_app:
            loss = f"stores a wrong value in {_join_names(missed_names)}"
            yield AppWarning(f"{label} {loss}: {cause}, so {_NOT_COUNTED}")


def _measure_shortfall[T](
    trials: ArrivalTrials[T], token: T, units: int, arrival: Arrival
) -> _Shortfall[T]:
    try:
        actual, trial = trials.compare(token, units, arrival)
    except GrailError:  # the app rejects the call in that state
        return _Shortfall(Counter(), set(), set())
    gains = Counter(trial.gains)
    gains.subtract(actual.gains)
    return _Shortfall(+gains, *map(_find_differences, actual.stored, trial.stored))


def _find_differences(first: Mapping[str, object], second: Mapping[str, object]) -> set[str]:
    return {name for name in first.keys() | second.keys() if first.get(name) != second.get(name)}


def _is_fixed_owner[T](trials: ArrivalTrials[T], token: T, units: int) -> bool:
    """Whether the sender has a part only as a stored owner, who also gets it in a later call."""
    try:
        other_trials = trials.replace_stored_sender()
    except GrailError:  # only that owner may make this call
        return True
    return other_trials is not None and not any(
        _measure_shortfall(other_trials, token, units, arrival).affects_users for arrival in Arrival
    )


def _describe_shortfall[T](shortfall: _Shortfall[T], format_amount: Callable[[T, int], str]) -> str:
    if not shortfall.gains:
        return f"stores a wrong value for you in {_join_names(shortfall.of_users)}"
    amounts = " and ".join(format_amount(*each) for each in shortfall.gains.items())
    return f"pays you {amounts} too little"


def _join_names(names: Iterable[str]) -> str:
    return " and ".join(f"`{name}`" for name in sorted(names))


def group_stored_values(
    coin_classes: Sequence[CoinClass],
    coins: Sequence[CoinNumbers],
    writes: Iterable[tuple[MapShape, Mapping[Numbers, Numbers]]],
    users: Collection[int],
) -> StoredValues:
    """Group the coins that a call leaves, of which the main UTXO is the first, and its writes."""
    of_users = defaultdict[str, set[Hashable]](set)
    of_app = defaultdict[str, set[Hashable]](set)

    def add_value(name: str, leaves: Iterable[Leaf], value: Hashable) -> None:
        has_user = any(owner in users for owner in collect_numbers(leaves, OWNER))
        (of_users if has_user else of_app)[name].add(value)

    (_, main_fields, _), *guarded_coins = coins
    for leaf in iter_field_leaves(coin_classes[0], main_fields):
        if not isinstance(leaf.type, Internal):
            of_app[leaf.path].add(leaf.number)
    for kind, fields, holdings in guarded_coins:
        coin_class = coin_classes[kind]
        add_value(coin_class.name, iter_field_leaves(coin_class, fields), (fields, holdings))
    for shape, entries in writes:
        for key, value in entries.items():
            add_value(shape.name, iter_row_leaves(shape.columns, (*key, *value)), (key, value))
    return StoredValues(dict(of_users), dict(of_app))


def group_plain_values(
    coin_classes: Sequence[CoinClass], tx: PlainCall, users: Collection[int]
) -> StoredValues:
    """Run `group_stored_values` for a call that has run as plain Python."""
    shapes = (declared_map.shape for declared_map in tx.inputs[0].maps)
    writes = zip(shapes, map(get_map_writes, tx.maps), strict=False)
    return group_stored_values(coin_classes, tx.after, writes, users)


def find_owner_fields(coin_class: CoinClass, fields: Sequence[int], owner: int) -> list[int]:
    """Return the indexes of a coin's fields that have this owner."""
    pairs = enumerate(zip(coin_class.types, fields, strict=False))
    return [index for index, (type_, number) in pairs if type_ is OWNER and number == owner]
