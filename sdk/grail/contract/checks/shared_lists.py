"""Refuses an app that relies on two fields sharing one list from one call to the next.

After `self.last = self.votes`, Python has one list with two names. A later call's
`self.votes[0] += 1` would change both fields. The chain stores each field by itself, so only one
would change. Sharing is harmless if no action changes the list in place.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

from grail.contract.call import DEPLOY
from grail.contract.held import Held, Layout, several_of
from grail.contract.list_fields import Cells, stored_lists
from grail.contract.traced.call import TracedCall
from grail.contract.watching.outside import Outside
from grail.errors import InvalidInput
from grail.zk import location


def check(layout: Layout, runs: Mapping[str, Sequence[TracedCall]]) -> None:
    """Raise `InvalidInput` with the line that shares a list. `runs` has all actions' paths."""
    changed: dict[str, str] = {}
    moved: set[tuple[str, str]] = set()
    for action, calls in runs.items():
        for call in calls if action != DEPLOY else ():
            for coin in call.ever:
                for name, (items, before) in [*stored_lists(coin).items()]:
                    if [*map(id, items)] != [*map(id, before)]:
                        changed.setdefault(_name(coin, name), action)
                    ends = [to for to, cells in _lists(call) if cells.items is items]
                    moved |= {(_name(coin, name), to) for to in ends}
    for _ in moved:  # a list that moves to a field may be changed there
        changed = {field: changed[to] for field, to in moved if to in changed} | changed
    outside = Outside(layout)
    for call in (call for calls in runs.values() for call in calls):
        lists = [*_lists(call)]
        for field, cells in lists:
            same = [(name, each) for name, each in lists if each.items is cells.items]
            if field in changed and (len(same) > 1 or cells.items in outside):
                others = [name for name, each in same if each is not cells]
                other = others[0] if others else "a list outside the app"
                line = max(each.assigned_at for _, each in same)
                raise InvalidInput(
                    f"{location.place(*line)}: {field} and {other} stay one list after this call, "
                    f"and {changed[field]} changes its items, but the chain stores a copy in each "
                    "field",
                    hint="assign a copy: list(..)",
                )


def _name(coin: Held, field: str) -> str:
    return f"{type(coin).__name__}.{field}"


def _lists(call: TracedCall) -> Iterator[tuple[str, Cells]]:
    """Yield the list fields that a run leaves on chain."""
    for coin in call.live:
        for name in several_of(type(coin)):
            yield _name(coin, name), getattr(coin, name)
