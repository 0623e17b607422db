"""The file of `grail app costs --save`, and the comparison that `--check` makes with it.

The file is JSON: for each app and action, the lowest and highest constraints and vbytes. An app is
listed under the name of its class, and the line of its deploy says where that class is. If another
class has that name already, the app is listed as `FILE:CLASS`.
"""

from __future__ import annotations

import json
from collections.abc import Callable

import msgspec

from grail.contract.call import DEPLOY
from grail.contract.measure.costs import Costs, span
from grail.display.user_input import saved_json
from grail.errors import InvalidInput


class Figures(msgspec.Struct, forbid_unknown_fields=True, omit_defaults=True):
    """The saved costs of one action. Files of 0.4.0 lack `source`, and of 0.6.0 `children`."""

    constraints: tuple[int, int]
    vbytes: tuple[int, int]
    source: str = ""
    children: int = 0


Saved = dict[str, dict[str, Figures]]


def parse(raw: bytes) -> Saved:
    """Read a file of costs. Raises `InvalidInput`."""
    try:
        return msgspec.convert(saved_json(raw), Saved)
    except msgspec.ValidationError as exc:
        raise InvalidInput(
            f"not a file of costs: {exc}", hint="delete it and use --save, or name another --file"
        ) from exc


def key_of(saved: Saved, name: str, source: str, exists: Callable[[str], bool]) -> str:
    """Return the key of the class `name` from `source`, which is `FILE:CLASS`.

    `exists` says whether a saved source is still there. If not, its class may have moved.
    """
    sources = {key: each[DEPLOY].source for key, each in saved.items() if DEPLOY in each}
    for key, other in sources.items():
        if other == source:
            return key
    return source if sources.get(name) and exists(sources[name]) else name


def is_of_0_4(saved: Saved, key: str) -> bool:
    """Return whether version 0.4.0 has saved this app's costs."""
    return DEPLOY in saved.get(key, {}) and not saved[key][DEPLOY].source


def lacks_children(saved: Saved, costs: Costs, key: str) -> bool:
    """Return whether an app deploys children, and its saved costs count none, as those of 0.6.0."""
    are_saved = any(each.children for each in saved.get(key, {}).values())
    return not are_saved and any(each.children for each in costs.actions.values())


def with_app(saved: Saved, costs: Costs, key: str, source: str) -> str:
    """Return the file's text with this app's costs. Each action has one line, for short diffs."""
    own = {
        name: Figures(
            cost.constraints, cost.vbytes, source if name == DEPLOY else "", cost.children
        )
        for name, cost in costs.actions.items()
    }
    apps = []
    for app, actions in sorted({**saved, key: own}.items()):
        lines = ",\n".join(
            f"    {json.dumps(name)}: {json.dumps(msgspec.to_builtins(figures))}"
            for name, figures in sorted(actions.items())
        )
        apps.append(f"  {json.dumps(app)}: {{\n{lines}\n  }}")
    return "{\n" + ",\n".join(apps) + "\n}\n"


def changes(saved: Saved, costs: Costs, key: str, tolerance: float) -> list[str]:
    """Describe each difference of more than `tolerance` percent.

    A fall counts too: a file with too high figures would hide a later rise.
    """
    before = saved.get(key, {})
    found = [
        f"{name}: is in the file, but not in the app" for name in before.keys() - costs.actions
    ]
    for name, cost in costs.actions.items():
        if name not in before:
            found.append(f"{name}: is not in the file")
            continue
        for what in ("constraints", "vbytes"):
            old, new = getattr(before[name], what), getattr(cost, what)
            percent = max(
                (100 * (b - a) / max(a, 1) for a, b in zip(old, new, strict=True)), key=abs
            )
            if abs(percent) > tolerance:
                was, now = (f"{n:,}" if isinstance(n, int) else n for n in (span(old), span(new)))
                found.append(f"{name}: {what} were {was}, are {now} ({percent:+.1f} %)")
    return sorted(found)
