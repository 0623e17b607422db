"""The entries that a deployer gives to a map: `alice.deploy(Airdrop, winners={bob: 100})`.

They are not on the chain. They are in the app's description, which the app's id binds and the
operators' hosts serve. The pool has only their root.
"""

from __future__ import annotations

import hashlib
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from collections.abc import Set as AbstractSet
from dataclasses import replace
from os import PathLike

from grail.bitcoin.script import ScriptType, classify
from grail.calls.user_warnings import warn
from grail.client.list_arguments import given_lists
from grail.client.lists.entries import Entries, read_entries, read_items
from grail.client.maps.views import Read
from grail.client.name_clashes import AppWarning
from grail.contract import app_bytes, compression
from grail.contract.abi.composites import FirstEntries
from grail.contract.abi.scalars import OWNER
from grail.contract.call import DEPLOY
from grail.contract.description import Description, ExecutionPath
from grail.contract.maps.journal import MapShape, pack_entries
from grail.contract.maps.journal_bytes import MAX_FIRST
from grail.display.progress import say
from grail.draft.draft import CARRIER
from grail.errors import TooLarge
from grail.payments.session import Session

ScriptOf = Callable[[int], bytes | None]
"""Returns the script of an owner, if it is known."""

_KEYS = {ScriptType.P2TR, ScriptType.P2WPKH}
"""The outputs whose owners can be `tx.sender`."""

_FEWER = "give fewer entries, or let an action add them"


def given_maps(description: Description) -> list[MapShape]:
    """Return the maps whose first entries the deployer gives."""
    types = description.method(DEPLOY).types
    return [each for each in description.maps if isinstance(types.get(each.name), FirstEntries)]


def read_maps(
    description: Description, parameters: Mapping[str, object], read: Read
) -> list[Entries]:
    """Read the maps and sets among a deploy's parameters. Raises `InvalidInput` and `TooLarge`."""
    return [read_entries(each, parameters[each.name], read) for each in given_maps(description)]


def read_lists(
    description: Description, parameters: Mapping[str, object], read: Read
) -> list[Entries]:
    """Read the list fields that are given as files, tables or iterators. Raises `InvalidInput`."""
    pool, found = description.coins[0], []
    types = dict(zip(dict(pool.fields), pool.types, strict=True))
    for name, items in given_lists(description).items():
        given = parameters.get(name)
        is_plain = isinstance(given, str | list | tuple | Mapping | AbstractSet)
        if isinstance(given, Iterable | PathLike) and not is_plain:
            found.append(read_items(name, types[items[0]].name, given, read))
    return found


def takes_money(description: Description) -> bool:
    """Return whether an app's deploy can pay tokens or sats into its pool."""
    ways = [way for way in description.method(DEPLOY).ways if isinstance(way, ExecutionPath)]
    return any(
        any(terms for _, terms in pool.units) or dict(pool.sats) not in ({}, {0: CARRIER})
        for pool in (way.coins[0] for way in ways)
    )


def report(found: Sequence[Entries], script_of: ScriptOf, *, pays_in: bool) -> None:
    """Tell the deployer what was read, and warn of what may be a mistake."""
    for each in found:
        doubts = [*each.doubts, *each.if_empty(pays_in=pays_in), *_never_senders(each, script_of)]
        say(each.summary())
        for doubt in doubts:
            warn(AppWarning(f"{each.shape.name}: {doubt}"))


def _never_senders(found: Entries, script_of: ScriptOf) -> Iterator[str]:
    owners = [at for at, column in enumerate(found.shape.keys) if column.abi is OWNER]
    places = [
        entry.place
        for entry in found.entries
        for at in owners
        if (script := script_of(entry.key[at])) and classify(script) not in _KEYS
    ]
    if places:
        others = f" and {len(places) - 1:,} more" * (len(places) > 1)
        yield (
            f"{places[0]}{others}: this address can be paid, but can never be tx.sender, so it "
            "cannot claim or sign. Only a taproot or P2WPKH address can"
        )


def keep_owners(session: Session, vk: bytes, found: Sequence[Entries], more: Iterable[int]) -> None:
    """Store the addresses among these entries and numbers. The app has only their hashes."""
    numbers = {*more}
    for each in found:
        numbers.update(n for entry in each.entries for n in (*entry.key, *entry.values))
    scripts = (session.ledger.owner_script(number) for number in numbers if number >> 128)
    session.known_apps.keep_owners(vk, filter(None, scripts))


def with_given(description: Description, found: Sequence[Entries]) -> tuple[Description, bytes]:
    """Return the description with these maps' entries, and its packed bytes. Raises `TooLarge`."""
    first = {each.shape.name: pack_entries(each.shape, each.pairs()) for each in found}
    if (size := sum(map(len, first.values()))) > MAX_FIRST:
        raise TooLarge(
            f"the first entries take {size:,} bytes, expected {MAX_FIRST:,}", hint=_FEWER
        )
    described, serialized = with_first(description, first)
    try:
        return described, compression.pack(serialized)
    except TooLarge as exc:
        exc.hint = _FEWER
        raise


def with_first(description: Description, first: Mapping[str, bytes]) -> tuple[Description, bytes]:
    """Return the description whose maps have these first entries, and its bytes."""
    assert description.journal is not None  # the caller has found maps
    maps = tuple(replace(shape, first=first.get(shape.name, b"")) for shape in description.maps)
    described = replace(description, journal=replace(description.journal, maps=maps))
    serialized = app_bytes.serialize(described)
    bundle = replace(described.compiled.bundle, about=hashlib.sha256(serialized).digest())
    return replace(described, compiled=replace(described.compiled, bundle=bundle)), serialized
