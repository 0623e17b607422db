"""Remembers the source line of each rule of an app that was deployed from this machine.

An app's description has no lines, since they would change its id. With this record, a program that
lacks the class can still show its author which statement has refused a call.
"""

from __future__ import annotations

import json
from contextlib import suppress

from grail.contract.compiled.description import Description
from grail.contract.compiled.execution_paths import FailingPath
from grail.contract.reflection.source_text import read_line
from grail.errors import Unsatisfied
from grail.storage.store import APPS, Store
from grail.zk.location import format_location


def store_rule_lines(store: Store, description: Description) -> None:
    """Store the lines of a description that was compiled from a class."""
    locations: dict[tuple[str, int], int] = {}
    paths: dict[str, list[tuple[int, int]]] = {}
    for method in description.methods.values():
        for path in method.paths:
            runs = paths[
                _make_path_key(method.name, path.answers)
            ] = []  # (first constraint, its place)
            for rule in (path,) if isinstance(path, FailingPath) else path.claims:
                location_index = locations.setdefault((rule.file, rule.line), len(locations))
                if not runs or runs[-1][1] != location_index:
                    runs.append((getattr(rule, "first", -1), location_index))
    lines = [_format_source_line(file, line) for file, line in locations]
    store.write(_make_file_name(description), json.dumps([lines, paths]).encode())


def find_failed_line(store: Store, description: Description, error: Unsatisfied) -> str:
    """Return the location and text of the line that rejected a call; empty if it is unknown."""
    with suppress(ValueError, LookupError, TypeError):  # no record, or a damaged one
        lines, paths = json.loads(store.read(_make_file_name(description)) or b"")
        *_, method, answers, rule = error.ending
        failed_constraint = -1 if rule is None else rule  # -1: the path refuses every call
        candidates = [
            location_index
            for first, location_index in paths[_make_path_key(method, answers)]
            if first <= failed_constraint
        ]
        return str(lines[candidates[-1]])
    return ""


def _make_file_name(description: Description) -> str:
    return f"{APPS}/{description.compiled.vk.hex()}.lines"


def _make_path_key(method: str, branches: tuple[bool, ...]) -> str:
    return f"{method} {''.join(str(int(branch)) for branch in branches)}"


def _format_source_line(file: str, line: int) -> str:
    text = read_line(file, line)
    return f"{format_location(file, line)}: {text}" if text else ""
