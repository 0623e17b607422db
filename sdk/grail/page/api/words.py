"""An app's values in words, as the page shows them."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping
from typing import Any

from grail.client.app_coins import CoinView
from grail.client.app_results import CalledApp
from grail.client.maps.views import MapView, Published, Record, SetView, is_removed
from grail.contract.bytes32.halves import HexBytes
from grail.contract.maps.hashes import Digest
from grail.display import Id, amount, text_of
from grail.errors import escaped
from grail.markup import is_member
from grail.page.names import short

INTERNAL = frozenset({"last_block", "opened", "shares"})
"""The fields that the SDK adds to the state of every app."""

HASH = re.compile(r"[0-9a-f]{64}")

ARROW = "\N{RIGHTWARDS ARROW}"


def shown(value: object) -> str:
    """A value as text. A hash is an `Id`, which the page shortens."""
    if isinstance(value, bool):
        return "yes" if value else "no"
    if is_member(value):
        return text_of(value)
    if isinstance(value, Digest | HexBytes):
        return Id(repr(value))
    if isinstance(value, Record):
        return listed(vars(value))
    if isinstance(value, list | tuple):
        return "; ".join(map(in_line, value)) or "empty"
    if isinstance(value, str):
        return Id(value) if HASH.fullmatch(value) else escaped(short(value)) or "empty"
    return text_of(value) if isinstance(value, int) else str(value)


def in_line(value: object) -> str:
    """A value as a part of a sentence. A hash is cut short."""
    return _cut(shown(value))


def _cut(text: str) -> str:
    return HASH.sub(lambda found: f"{found[0][:10]}\N{HORIZONTAL ELLIPSIS}", text)


def listed(values: Mapping[str, Any]) -> str:
    """Names with their values, as one line."""
    return ", ".join(f"{name} {in_line(value)}" for name, value in values.items())


def held(holds: Mapping[str, int]) -> str:
    """Units of tokens, as one line."""
    return ", ".join(amount(n, short(token)) for token, n in holds.items())


def is_map(value: object) -> bool:
    """Whether the value of a field is a map or a set."""
    return isinstance(value, MapView | SetView)


def changes(before: CoinView | None, after: CoinView) -> Iterator[tuple[str, Any, Any]]:
    """The name, the old and the new value of each changed field, except maps and internal ones.

    The app's units of a token count as the field `holds TOKEN`.
    """
    if before is None:
        return
    for name, new in after.fields.items():
        hidden = is_map(new) or name in INTERNAL - {"shares"}
        if not hidden and (old := before.fields.get(name)) != new:
            yield name, old, new
    for token in sorted({*before.holds, *after.holds}):
        if (old := before.holds.get(token, 0)) != (new := after.holds.get(token, 0)):
            yield f"holds {token}", old, new


def change_rows(before: CoinView | None, after: CoinView, did: Published) -> list[tuple[str, str]]:
    """The fields and the entries of maps that an action changes, as names and texts."""
    rows = []
    for name, old, new in changes(before, after):
        called = "units issued" if name == "shares" else " ".join(map(short, name.split(" ")))
        called = f"app {called}" if name.startswith("holds ") else called
        rows.append((called, f"{in_line(old)} {ARROW} {in_line(new)}"))
    return rows + _write_rows(did)


def _write_rows(did: Published) -> list[tuple[str, str]]:
    rows = []
    for name, value in did.wrote.items():
        said = "is removed" if is_removed(did.wrote, name) else f"{ARROW} {in_line(value)}"
        rows.append((_cut(escaped(name)), said))
    return rows


def event_rows(did: Published) -> list[tuple[str, str]]:
    """The events of an action, as names and texts."""
    return [(f"event {event.name}", listed(event.values) or "emitted") for event in did.events]


def contents(coin: CoinView) -> str:
    """A coin's fields and holdings, as one line."""
    fields = listed({name: value for name, value in coin.fields.items() if name != "serial"})
    holds = f"holds {held(coin.holds)}" if coin.holds else ""
    return ", ".join(filter(None, (fields, holds))) or "empty"


def coin_rows(coins: Iterable[CoinView], ended: Iterable[CoinView]) -> list[tuple[str, str]]:
    """The guarded coins that an action leaves and closes, as names and texts."""
    rows = [(f"{coin.what} {coin.serial}", contents(coin)) for coin in coins]
    return rows + [(f"{coin.what} {coin.serial}", "is closed") for coin in ended]


def called_rows(called: Iterable[CalledApp]) -> list[tuple[str, str]]:
    """What the callees and the children of an action do, as names and texts."""
    rows = []
    for app in called:
        own = [("gets" if n > 0 else "pays", held({t: abs(n)})) for t, n in app.gains.items()]
        own = own if app.state is None else [("is new", contents(app.state))]
        own += [*coin_rows(app.coins, app.ended), *_write_rows(app), *event_rows(app)]
        rows += [(f"{app.app}: {name}", text) for name, text in own]
    return rows
