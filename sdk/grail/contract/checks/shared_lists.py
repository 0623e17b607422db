"""Rejects an app that relies on two fields sharing one list from one call to the next.

After `self.last = self.votes`, Python has one list with two names. A later call's
`self.votes[0] += 1` would change both fields. The chain stores each field by itself, so only one
would change. Sharing is harmless if no action changes the list in place.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

from grail.contract.app_class.call import DEPLOY
from grail.contract.app_class.layout import Layout
from grail.contract.app_class.utxo_classes import Held, get_list_fields
from grail.contract.datatypes.list_fields import Cells, get_loaded_lists
from grail.contract.execution.traced.call import TracedCall
from grail.contract.execution.tracer_checks.outside import ExternalContainers
from grail.errors import InvalidInput
from grail.zk import location


def check_list_aliasing(layout: Layout, runs: Mapping[str, Sequence[TracedCall]]) -> None:
    """Raise `InvalidInput` with the line that shares a list. `runs` has all actions' paths."""
    mutating_actions = _find_mutating_actions(runs)
    outside = ExternalContainers(layout)
    for calls in runs.values():
        for call in calls:
            _check_stored_lists(call, mutating_actions, outside)


def _find_mutating_actions(runs: Mapping[str, Sequence[TracedCall]]) -> dict[str, str]:
    """Map each field whose list may be changed in place to an action that changes it."""
    mutating_actions: dict[str, str] = {}
    moves: set[tuple[str, str]] = set()
    for action, calls in runs.items():
        if action == DEPLOY:
            continue
        for call in calls:
            for coin in call.ever:
                # A copy, because reading the list fields below may load more lists.
                for name, (items, initial_items) in list(get_loaded_lists(coin).items()):
                    field = _qualify_field_name(coin, name)
                    if list(map(id, items)) != list(map(id, initial_items)):
                        mutating_actions.setdefault(field, action)
                    targets = [
                        target for target, cells in _iter_list_fields(call) if cells.items is items
                    ]
                    moves |= {(field, target) for target in targets}
    # A list that moves to a field may be changed there. Each round follows one more move.
    for _ in moves:
        inherited = {
            field: mutating_actions[target] for field, target in moves if target in mutating_actions
        }
        mutating_actions = inherited | mutating_actions
    return mutating_actions


def _check_stored_lists(
    call: TracedCall, mutating_actions: Mapping[str, str], outside: ExternalContainers
) -> None:
    lists = list(_iter_list_fields(call))
    for field, cells in lists:
        aliases = [(name, alias) for name, alias in lists if alias.items is cells.items]
        if field in mutating_actions and (len(aliases) > 1 or cells.items in outside):
            others = [name for name, alias in aliases if alias is not cells]
            other = others[0] if others else "a list outside the app"
            line = max(alias.assigned_at for _, alias in aliases)
            raise InvalidInput(
                f"{location.format_location(*line)}: "
                f"{field} and {other} are the same list after this call, "
                f"and {mutating_actions[field]} changes its items, but the chain stores a copy "
                "in each field",
                hint="assign a copy: list(...)",
            )


def _qualify_field_name(coin: Held, field: str) -> str:
    return f"{type(coin).__name__}.{field}"


def _iter_list_fields(call: TracedCall) -> Iterator[tuple[str, Cells]]:
    """Yield the list fields that a run leaves on chain."""
    for coin in call.live:
        for name in get_list_fields(type(coin)):
            yield _qualify_field_name(coin, name), getattr(coin, name)
