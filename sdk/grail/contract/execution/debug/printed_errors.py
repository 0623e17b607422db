"""Tells an author that code is compiled only because a `print` reaches one of its checks."""

from __future__ import annotations

import ast
import traceback
from types import FunctionType
from typing import Any

from grail.contract.datatypes.declarations.app_code import AppCode
from grail.contract.execution.debug import printing
from grail.errors import InvalidInput
from grail.zk import location

_PREFIX = "the print at "


def blame_print(code: AppCode, error: InvalidInput, helper: FunctionType | None = None) -> None:
    """Name the print and its check in the hint, if the print has led to this error.

    A syntax error has no traceback, so it comes with the `helper` that it is in.
    """
    if error.hint.startswith(_PREFIX):
        return
    lines = {
        (frame.f_code.co_filename, line)
        for each in filter(None, (error, error.__cause__))
        for frame, line in traceback.walk_tb(each.__traceback__)
    }
    plan = printing.PrintPlan(code)
    kept = [(function, node) for function, node, is_sure in plan.findings if is_sure]
    for function, node in reversed(kept):  # a condition comes before the call that it leads to
        file = function.__code__.co_filename
        own_lines = {(file, line) for line in range(node.lineno, (node.end_lineno or 0) + 1)}
        if lines & own_lines or helper in plan.checks.list_helpers(function, node):
            check: Any
            owner, check = plan.checks.find_check(function, node)
            error.hint = (
                f"{_PREFIX}{location.format_location(file, node.lineno)} makes "
                f"`{ast.unparse(node):.60}` "
                f"part of the app, because `{ast.unparse(check):.60}` at "
                f"{location.format_location(owner.__code__.co_filename, check.lineno)} may "
                "reject or change "
                "a call. Move that check into the action, or delete it: a print without checks "
                f"may use any Python. Otherwise, {error.hint}"
            )
            return
