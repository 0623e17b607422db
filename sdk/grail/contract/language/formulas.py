"""The names of computed values, for errors. A value's name is its formula."""

from __future__ import annotations

from grail.zk.circuit import MAX_NAME, Field
from grail.zk.gadgets.bits import Bool
from grail.zk.gadgets.integers import UInt
from grail.zk.gadgets.signed import SInt


def name_condition(condition: Bool, template: str, *parts: Bool | UInt | SInt) -> Bool:
    """Give a condition a name for errors, unless it is a constant."""
    if condition.field.is_constant:
        return condition
    return Bool(condition.field.named(format_formula(template, *(part.field for part in parts))))


def format_formula(template: str, *parts: Field) -> str:
    """Put the parts' names into the formula. Returns "" if one has no name, or it gets too long."""
    name = template.format(*(part.name for part in parts))
    return name if all(part.name for part in parts) and len(name) <= MAX_NAME else ""
