"""Remembers the source line of each rule of an app that was deployed from this machine.

An app's description has no lines, since they would change its id. With this record, a program that
lacks the class can still show its author which statement has refused a call.
"""

from __future__ import annotations

import json
import linecache
from contextlib import suppress

from grail.contract.description import Description, FailingPath
from grail.errors import Unsatisfied
from grail.storage.store import APPS, Store
from grail.zk.location import place


def keep_lines(store: Store, description: Description) -> None:
    """Store the lines of a description that was compiled from a class."""
    places: dict[tuple[str, int], int] = {}
    paths: dict[str, list[tuple[int, int]]] = {}
    for method in description.methods.values():
        for way in method.ways:
            runs = paths[_path(method.name, way.answers)] = []  # (first constraint, its place)
            for rule in (way,) if isinstance(way, FailingPath) else way.claims:
                at = places.setdefault((rule.file, rule.line), len(places))
                if not runs or runs[-1][1] != at:
                    runs.append((getattr(rule, "first", -1), at))
    lines = [_shown(file, line) for file, line in places]
    store.write(_name(description), json.dumps([lines, paths]).encode())


def line_of(store: Store, description: Description, error: Unsatisfied) -> str:
    """Return the place and the text of the line that has refused a call, or "" if it is unknown."""
    with suppress(ValueError, LookupError, TypeError):  # no record, or a damaged one
        lines, paths = json.loads(store.read(_name(description)) or b"")
        *_, method, answers, rule = error.ending
        failed = -1 if rule is None else rule  # -1: the path refuses every call
        before = [at for first, at in paths[_path(method, answers)] if first <= failed]
        return str(lines[before[-1]])
    return ""


def _name(description: Description) -> str:
    return f"{APPS}/{description.compiled.vk.hex()}.lines"


def _path(method: str, answers: tuple[bool, ...]) -> str:
    return f"{method} {''.join(str(int(each)) for each in answers)}"


def _shown(file: str, line: int) -> str:
    text = linecache.getline(file, line).strip()
    return f"{place(file, line)}: {text}" if text else ""
