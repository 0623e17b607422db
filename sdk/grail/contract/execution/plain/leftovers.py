"""Removes the values that simulations and audits have left in objects of the app's author.

A run as plain Python shares enums and `functools.cache`s with the original class. If the compiler
found a simulated number there instead of an `int`, the app's id would depend on what ran earlier.
"""

from __future__ import annotations

import gc
from dataclasses import is_dataclass
from enum import Flag
from functools import cache
from typing import Any

from grail.contract.datatypes.composites.runs import ORIGINAL_CLASS_ATTRIBUTE
from grail.contract.datatypes.declarations.app_code import AppCode
from grail.contract.execution.plain.constants import COLLECTIONS
from grail.contract.execution.plain.numbers import PlainNumber
from grail.runtime.code_origin import is_simulator_module

_CACHE_TYPE = type(cache(int))


def remove_simulated_values(code: AppCode) -> None:
    """Repair the flags that an app reaches, and clear its caches that hold a simulated value."""
    for value in code.objects:
        if isinstance(value, type) and issubclass(value, Flag):
            _repair_flag_combinations(value)
        elif isinstance(value, _CACHE_TYPE) and _holds_simulated_value(value):
            value.cache_clear()


def _repair_flag_combinations(flags: type[Flag]) -> None:
    """Replace simulated numbers by `int`s in Python's cache of flag combinations."""
    members: Any = flags._value2member_map_
    for key, member in list(members.items()):
        if isinstance(member._value_, PlainNumber):
            member._value_ = int(member._value_)
        if isinstance(key, PlainNumber):
            del members[key]
            members[int(key)] = member


def _holds_simulated_value(cached_function: object) -> bool:
    # Only the garbage collector can list a cache's entries.
    pending = gc.get_referents(cached_function)
    seen = set()
    while pending:
        value = pending.pop()
        kind = type(value)
        if id(value) in seen:
            continue
        seen.add(id(value))
        if is_simulator_module(kind.__module__) or ORIGINAL_CLASS_ATTRIBUTE in vars(kind):
            return True
        if isinstance(value, (*COLLECTIONS, dict)) or is_dataclass(kind):
            pending += gc.get_referents(value)
    return False
