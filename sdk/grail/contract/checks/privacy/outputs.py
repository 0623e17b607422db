"""Lists the values of an execution path that its transaction shows.

They must determine all that `constrain_outcome` ties to the transaction. A value that is missing
here could leak a private argument.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterable, Iterator
from typing import NamedTuple

from grail.contract.app_class.other_apps.links import Invoke, Links, Terms
from grail.contract.app_class.utxo_classes import (
    SATS,
    Held,
    elements_of,
    get_coin_units,
    get_fields,
    get_list_fields,
    get_maps,
    get_stored_types,
)
from grail.contract.datatypes.bytes32.halves import count_elements, list_high_field_names
from grail.contract.datatypes.bytes32.traced import Split
from grail.contract.datatypes.declarations.chosen_tokens import Units
from grail.contract.datatypes.maps.journal import MapShape
from grail.contract.execution.traced.call import TracedCall
from grail.zk.circuit import Field


class Output(NamedTuple):
    """A part of the transaction, such as a field or a payment."""

    label: str
    values: list[Field]
    line: tuple[str, int] | None = None
    """The line that makes it, if the trace has one."""
    field: str = ""
    """For a field, the name by which methods assign it."""
    operations: tuple[str, ...] = ()
    """The methods of `tx` that set it, if the trace lacks their lines."""
    key: Hashable = None
    """For a map's entry, its `identify_key`. The values are public only together with that key."""


def identify_key(map_name: str, key: Iterable[Terms]) -> Hashable:
    """Return a value that is equal for two uses of one key."""
    return map_name, *key


def iter_outputs(call: TracedCall) -> Iterator[Output]:
    """Yield all that a transaction shows of a run. An action's result stays with its caller."""
    supply = [call.minted.element, call.burned.element]
    yield Output("the supply of the app's token", supply, operations=("mint", "burn"))
    yield from _iter_entries(call)
    for (owner, units), line in zip(call.paid, call.payment_lines, strict=True):
        sats = [units[SATS].element] if SATS in units else []
        yield Output("a payment", [owner.field, *sats, *_list_token_values(units)], line)
    for coin in call.live:
        yield from _iter_fields(coin, () if coin is call.main_utxo else ("open", "give"))
    if call.others:
        yield from _iter_calls(call.others.build_links())
    for coin in (*call.live, *call.answered):
        units = get_coin_units(coin)
        yield Output(f"the sats balance of {type(coin).__name__}", [units[SATS].element])
        yield Output(f"a token balance of {type(coin).__name__}", _list_token_values(units))


def _iter_calls(links: Links) -> Iterator[Output]:
    """Count all that another app is given as public. Its own outputs follow from that."""
    sums = [terms for call in links.calls for _, terms in call.arguments]
    for request in links.requests:
        sums += [terms for _, terms in request.arguments]
        if isinstance(request, Invoke):
            sums += [request.app, *request.tokens]
    values = [Field(dict(terms)) for terms in sums]
    yield Output("a call of another app", values, operations=("call", "swap", "deploy"))


def _iter_entries(call: TracedCall) -> Iterator[Output]:
    for shape, numbers, condition, line in call.recorder.published:
        label = f"the event {shape.name}"
        key = None
        if isinstance(shape, MapShape):
            label = f"an entry of {shape.name}"
            key_values = numbers[: count_elements(shape.keys)]
            key = identify_key(shape.name, (tuple(value.terms.items()) for value in key_values))
        yield Output(label, numbers, line, key=key)
        if condition is not None:
            yield Output(label, [condition], line)


def _iter_fields(coin: Held, operations: tuple[str, ...]) -> Iterator[Output]:
    """Yield a coin's fields. A map's root and size follow from its entries."""
    coin_class = type(coin)
    derived = {name for app_map in get_maps(coin_class).values() for name in app_map.fields}
    declared_names = _map_to_declared_names(coin_class)
    for stored_name, value in zip(get_stored_types(coin_class), elements_of(coin), strict=True):
        if stored_name not in derived:
            name = declared_names.get(stored_name, stored_name)
            yield Output(
                f"{coin_class.__name__}.{name}", [value], field=name, operations=operations
            )


def _map_to_declared_names(coin_class: type[Held]) -> dict[str, str]:
    """Return the field to which each item of a list, and each piece of a long value, belongs."""
    lists = get_list_fields(coin_class)
    names = {item: name for name, list_field in lists.items() for item in list_field.names}
    for name, type_ in get_fields(coin_class).items():
        if issubclass(type_, Split):
            names |= dict.fromkeys(list_high_field_names(name, type_.COUNT), names.get(name, name))
    return names


def _list_token_values(units: Units) -> list[Field]:
    """Return the amounts of tokens, and the ids of those that the caller has chosen."""
    values = [amount.element for token, amount in units.items() if token is not SATS]
    for token, amount in units.others.items():
        values += [token.value, amount.element]
    return values
