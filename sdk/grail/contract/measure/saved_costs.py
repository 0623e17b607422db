"""The file of `grail app costs --save`, and the comparison that `--check` makes with it.

The file is JSON: for each app and action, the lowest and highest constraints and vbytes. An app is
listed under the name of its class, and the line of its deploy says where that class is. If another
class has that name already, the app is listed as `FILE:CLASS`.
"""

from __future__ import annotations

import json
from collections.abc import Callable

import msgspec

from grail.contract.app_class.call import DEPLOY
from grail.contract.measure.costs import Costs, span
from grail.errors import InvalidInput
from grail.user_input.saved_files import decode_json_file


class Figures(msgspec.Struct, forbid_unknown_fields=True, omit_defaults=True):
    """The saved costs of one action. Files of 0.4.0 lack `source`, and of 0.6.0 `children`."""

    constraints: tuple[int, int]
    vbytes: tuple[int, int]
    source: str = ""
    children: int = 0


SavedCosts = dict[str, dict[str, Figures]]


def parse_costs_file(raw: bytes) -> SavedCosts:
    """Read a file of costs. Raises `InvalidInput`."""
    try:
        return msgspec.convert(decode_json_file(raw), SavedCosts)
    except msgspec.ValidationError as exc:
        raise InvalidInput(
            f"not a valid costs file: {exc}",
            hint="delete it and use --save, or specify another --file",
        ) from exc


def find_app_key(saved: SavedCosts, name: str, source: str, exists: Callable[[str], bool]) -> str:
    """Return the key of the class `name` from `source`, which is `FILE:CLASS`.

    `exists` says whether a saved source is still there. If not, its class may have moved.
    """
    sources = {key: actions[DEPLOY].source for key, actions in saved.items() if DEPLOY in actions}
    for key, saved_source in sources.items():
        if saved_source == source:
            return key
    return source if sources.get(name) and exists(sources[name]) else name


def is_saved_by_0_4(saved: SavedCosts, key: str) -> bool:
    """Return whether version 0.4.0 has saved this app's costs."""
    return DEPLOY in saved.get(key, {}) and not saved[key][DEPLOY].source


def lacks_children(saved: SavedCosts, costs: Costs, key: str) -> bool:
    """Return whether an app deploys children, and its saved costs count none, as those of 0.6.0."""
    has_saved_children = any(cost.children for cost in saved.get(key, {}).values())
    return not has_saved_children and any(cost.children for cost in costs.actions.values())


def format_updated_file(saved: SavedCosts, costs: Costs, key: str, source: str) -> str:
    """Return the file's text with this app's costs. Each action has one line, for short diffs."""
    app_figures = {}
    for name, cost in costs.actions.items():
        saved_source = source if name == DEPLOY else ""
        app_figures[name] = Figures(cost.constraints, cost.vbytes, saved_source, cost.children)
    apps = []
    for app, actions in sorted({**saved, key: app_figures}.items()):
        lines = ",\n".join(
            f"    {json.dumps(name)}: {json.dumps(msgspec.to_builtins(figures))}"
            for name, figures in sorted(actions.items())
        )
        apps.append(f"  {json.dumps(app)}: {{\n{lines}\n  }}")
    return "{\n" + ",\n".join(apps) + "\n}\n"


def describe_cost_changes(saved: SavedCosts, costs: Costs, key: str, tolerance: float) -> list[str]:
    """Describe each difference of more than `tolerance` percent.

    A fall counts too: a file with too high figures would hide a later rise.
    """
    saved_actions = saved.get(key, {})
    differences = [
        f"{name}: is in the file, but not in the app"
        for name in saved_actions.keys() - costs.actions
    ]
    for name, cost in costs.actions.items():
        if name not in saved_actions:
            differences.append(f"{name}: is not in the file")
            continue
        for metric in ("constraints", "vbytes"):
            old = getattr(saved_actions[name], metric)
            new = getattr(cost, metric)
            percent = max(
                (100 * (b - a) / max(a, 1) for a, b in zip(old, new, strict=True)), key=abs
            )
            if abs(percent) > tolerance:
                old_text, new_text = (
                    f"{n:,}" if isinstance(n, int) else n for n in (span(old), span(new))
                )
                differences.append(
                    f"{name}: {metric} were {old_text}, are {new_text} ({percent:+.1f} %)"
                )
    return sorted(differences)
