"""Completes a loaded app whose file lacked the source of a function, once its cell has run."""

from __future__ import annotations

import sys
from types import FunctionType

from grail.contract.execution.plain.app import PlainApp
from grail.contract.execution.plain.edits import Rules
from grail.contract.reflection.missing_code import (
    find_missing_code,
    list_missing_cells,
    replace_placeholder,
)


class IncompleteApp:
    """An app that was built around placeholders. `rules` keeps the hashes of its deploy."""

    def __init__(self, plain: PlainApp, rules: Rules, placeholders: list[FunctionType]) -> None:
        self.plain = plain
        self.rules = rules
        self._placeholders = placeholders
        self._names = list_missing_cells(placeholders)
        self._definitions: list[object] = [None] * len(self._names)

    def adopt_cells(self) -> bool:
        """Replace the placeholders whose cells have run, and return whether the app has changed."""
        program = vars(sys.modules["__main__"])
        definitions = [program.get(name) for name in self._names]
        if all(new is old for new, old in zip(definitions, self._definitions, strict=True)):
            return False
        self._definitions = definitions
        for function in self._placeholders:
            replace_placeholder(function)
        return not all(find_missing_code(function.__code__) for function in self._placeholders)


def find_incomplete_app(plain: PlainApp, saved: Rules | None) -> IncompleteApp | None:
    """Return None if an app has all its code. `saved` has the rules from its pickle, if any."""
    placeholders = [
        original
        for copier in plain.list_copiers()
        for original in copier.originals
        if isinstance(original, FunctionType) and find_missing_code(original.__code__)
    ]
    return (
        IncompleteApp(plain, saved or plain.portable_rules, placeholders) if placeholders else None
    )
