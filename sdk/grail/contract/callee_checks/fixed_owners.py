"""Finds the owners that an app keeps for ever, such as the treasury that gets a vault's fees.

A deployed app's fixed owner is older than a new caller, so it is never that caller. The functions
here read only source, because a caller's trace omits the callee's actions that it does not call.
"""

from __future__ import annotations

import ast
from typing import Any

from grail.contract.app_class.utxo_classes import (
    collect_app_code,
    get_actions,
    get_fields,
    get_list_fields,
)
from grail.contract.datatypes.values import Owner
from grail.contract.reflection import source

_INDIRECT_ASSIGNMENTS = frozenset({"setattr", "vars", "__setattr__", "__dict__"})
"""The names with which code can assign an attribute that it does not spell out."""


def list_fixed_owner_fields(app: Any) -> list[str]:
    """Return the fields of the type `Owner` that certainly no action assigns."""
    changeable = set[str]()
    for list_field in get_list_fields(app).values():  # a list changes without an assignment
        changeable.update(list_field.names)

    for function in collect_app_code(app).find_called_functions(*get_actions(app), "before"):
        tree = source.parse_function(function)
        if tree is None:
            return []
        for node in ast.walk(tree):
            match node:
                case ast.Name(name) | ast.Attribute(attr=name) if name in _INDIRECT_ASSIGNMENTS:
                    return []
                case ast.Attribute(attr=name, ctx=ast.Store()):
                    changeable.add(name)

    owners = (name for name, type_ in get_fields(app).items() if type_ is Owner)
    return [name for name in owners if name not in changeable]
