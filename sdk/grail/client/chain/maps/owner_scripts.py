"""Stores the scripts of the owners that a deployer has written into an app's maps."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from grail.client.guards.leaf_values import collect_numbers, iter_row_leaves
from grail.client.lists.entries import ParsedEntries
from grail.contract.datatypes.abi.scalars import OWNER
from grail.payments.session import Session


def store_owner_scripts(
    session: Session, vk: bytes, parsed_maps: Sequence[ParsedEntries], extra_numbers: Iterable[int]
) -> None:
    """Store the addresses among these entries and numbers. The app has only their hashes."""
    numbers = {*extra_numbers}
    for parsed in parsed_maps:
        for entry in parsed.entries:
            leaves = iter_row_leaves(parsed.shape.columns, (*entry.key, *entry.values))
            numbers.update(collect_numbers(leaves, OWNER))
    scripts = (session.ledger.find_owner_script(number) for number in numbers if number >> 128)
    session.known_apps.save_owners(vk, filter(None, scripts))
