"""Lists the apps that an app's state holds as values, such as the exchange in a field.

Users must be able to name such an app in a call, or they could not take out what is recorded under
it. So the wallet's rules for arguments give way to what the state already has.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence

from grail.client.guards.leaf_values import iter_field_leaves, iter_row_leaves
from grail.contract.compiled.description import Description
from grail.contract.datatypes.abi.scalars import APP, EXCHANGE
from grail.contract.datatypes.abi.types import Leaf

type MapEntries = Mapping[tuple[int, ...], tuple[int, ...]]


def iter_held_apps(
    app: Description, coins: Iterable[tuple[int, Sequence[int]]], maps: Sequence[MapEntries]
) -> Iterator[int]:
    """Yield the number of each app in these coins, and then in the keys and values of the maps.

    A coin is given as its kind and its fields. An app may be yielded several times.
    """
    for kind, fields in coins:
        yield from _select_apps(iter_field_leaves(app.coins[kind], fields))

    for shape, entries in zip(app.maps, maps, strict=False):  # a callee comes without its maps
        columns = [*shape.keys, *shape.values]
        if any(column.abi in (APP, EXCHANGE) for column in columns):
            for key, value in entries.items():
                yield from _select_apps(iter_row_leaves(columns, [*key, *value]))


def _select_apps(leaves: Iterable[Leaf]) -> Iterator[int]:
    return (leaf.number for leaf in leaves if leaf.type in (APP, EXCHANGE) and leaf.number)
