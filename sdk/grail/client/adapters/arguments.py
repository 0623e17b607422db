"""Puts adapters in the place of the exchanges among a call's arguments."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace

from grail.client.arguments.app_arguments import Arguments
from grail.client.guards.leaf_values import iter_input_leaves, replace_input_leaves
from grail.contract.datatypes.abi.scalars import EXCHANGE


def iter_exchange_arguments(arguments: Arguments) -> Iterator[tuple[str, int]]:
    """Yield the path and the number of each `grail.Exchange` that is not `NOBODY`."""
    for leaf in iter_input_leaves(arguments.types, arguments.private):
        if leaf.type is EXCHANGE and leaf.number:
            yield leaf.path, leaf.number


def choose_adapter(adapters: Sequence[int], held_apps: Iterable[int]) -> int:
    """Return the adapter that an exchange's name stands for in a call. The oldest comes first.

    Two machines may have deployed one each at the same moment. An app that holds the younger one
    compares its arguments with that one, so it gets that one.
    """
    oldest = adapters[0]
    if len(adapters) == 1:
        return oldest
    return next((number for number in held_apps if number in adapters), oldest)


def insert_adapters(arguments: Arguments, adapters: Mapping[int, int]) -> Arguments:
    """Return the arguments with these adapters, which are given by their exchanges' numbers."""
    exchanges = iter_exchange_arguments(arguments)
    by_path = {path: adapters[number] for path, number in exchanges if number in adapters}
    if not by_path:
        return arguments
    private = replace_input_leaves(arguments.types, arguments.private, by_path)
    return replace(arguments, private=private)
