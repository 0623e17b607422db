"""Recognises the prints that only read numbers, strings and fields. They need no second run."""

from __future__ import annotations

from types import FunctionType

from grail.contract.app_class.call import Call
from grail.contract.app_class.utxo_classes import Sats
from grail.contract.execution.plain.coins import PlainHeld
from grail.contract.execution.plain.ids import PlainId, PlainText
from grail.contract.execution.plain.numbers import PlainNumber, Truth
from grail.contract.reflection import source
from grail.contract.reflection.instructions import summarize_bytecode

_BUILTIN_SCALARS = frozenset({type(None), bool, int, float, str, bytes})
_APP_SCALARS = (PlainNumber, Truth, PlainId, PlainText, Sats)


def is_pure_debug_code(debug_code: FunctionType) -> bool:
    """Return whether debug code certainly has no side effect. See `debug.printing`."""
    code = debug_code.__code__
    code_summary = summarize_bytecode(code)
    # `locals()` and `super()` are defaults
    if debug_code.__defaults__ or "getattr" in code_summary.globals:
        return False
    safe_attributes = {"allowed"}  # the guard's own method
    for name in (*code_summary.globals, *code.co_freevars):
        value = source.resolve_name(debug_code, name)
        if isinstance(value, PlainHeld):
            safe_attributes.update(vars(value), ("holds", "height"))
        elif isinstance(value, Call):
            safe_attributes.update(("sender", "height"))
        elif type(value) not in _BUILTIN_SCALARS and not isinstance(value, _APP_SCALARS):
            return False
    return code_summary.attributes <= safe_attributes
