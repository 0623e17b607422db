"""Recognises the prints that only read numbers, strings and fields. They need no second run."""

from __future__ import annotations

from types import FunctionType

from grail.contract import source
from grail.contract.call import Call
from grail.contract.held import Sats
from grail.contract.plain.coins import PlainHeld
from grail.contract.plain.ids import PlainId, PlainText
from grail.contract.plain.numbers import PlainNumber, Truth
from grail.contract.reflection.instructions import summary

_BUILTIN_SCALARS = frozenset({type(None), bool, int, float, str, bytes})
_APP_SCALARS = (PlainNumber, Truth, PlainId, PlainText, Sats)


def is_pure(look: FunctionType) -> bool:
    """Return whether a look certainly has no side effect. See `debug.printing` for looks."""
    code = look.__code__
    used = summary(code)
    if look.__defaults__ or "getattr" in used.globals:  # `locals()` and `super()` are defaults
        return False
    readable = {"allowed"}  # the guard's own method
    for name in (*used.globals, *code.co_freevars):
        value = source.value_of(look, name)
        if isinstance(value, PlainHeld):
            readable.update(vars(value), ("holds", "height"))
        elif isinstance(value, Call):
            readable.update(("sender", "height"))
        elif type(value) not in _BUILTIN_SCALARS and not isinstance(value, _APP_SCALARS):
            return False
    return used.attributes <= readable
