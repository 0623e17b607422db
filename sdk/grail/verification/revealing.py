"""The model of `grail.reveal`, which changes no value."""

from __future__ import annotations

from enum import Enum

from grail.contract.datatypes.abi.scalars import Digest
from grail.verification import numbers
from grail.verification.paths import Unreadable, current
from grail.verification.smt import terms as t
from grail.verification.values import SymbolicId


def reveal(value: object) -> object:
    """Model `grail.reveal`, which returns its value.

    In a method, Python's own bools and integers become those of the app.
    """
    if current().in_invariant or isinstance(value, SymbolicId | Enum | Digest | str | bytes):
        return value
    if isinstance(value, numbers.Cond | bool):
        return numbers.Cond(numbers.convert_to_term(value), is_plain=False)
    if not numbers.is_number(value):
        raise Unreadable("reveal() of this value")
    return numbers.where(t.TRUE, value, value)
