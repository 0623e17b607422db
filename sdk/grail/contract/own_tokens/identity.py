"""An app's own address and token as values: `self` as an `Owner`, and `self.token`.

Both are hashes of the app's id, and no fact of a transaction has them. So an app that uses one
stores it in a hidden field of its pool, which no action changes. A deployer could store another
value: wallets check these fields, and a circuit that deploys the app must do so too.

The amounts of the own token need no such trust. The operators count them for the real token.
"""

from __future__ import annotations

import dis
import inspect
from collections.abc import Iterable, Iterator
from types import CodeType, FunctionType

from grail.contract.language.edition import Correction

ADDRESS, TOKEN = "__own_address", "__own_token"
"""The names of the hidden fields. Python renames such a field of a class, so none clashes."""

FIELDS = (ADDRESS, TOKEN)

TOKEN_NAMES = frozenset({"token", "own_token"})
"""The attributes that mean an app's own token, unless its class gives them another meaning."""

IN_ESCROW = "an escrow cannot hold the app's own token"

_VARIABLES = ("LOAD_FAST", "LOAD_DEREF", "STORE_FAST_LOAD_FAST")


def attributes_read(members: Iterable[object], at: int, names: frozenset[str]) -> frozenset[str]:
    """Return which of these attributes any method reads of its parameter number `at`."""
    found: set[str] = set()
    for member in members:
        function = getattr(member, "fget", member) if isinstance(member, property) else member
        if isinstance(function, FunctionType) and not hasattr(function, "is_invariant"):
            code = getattr(inspect.unwrap(function), "__code__", function.__code__)
            for variable in code.co_varnames[: code.co_argcount][at : at + 1]:
                found.update(_read(code, variable, names))
    return frozenset(found)


def passes_tokens(members: Iterable[object]) -> bool:
    """Return whether any of these methods calls or deploys another app."""
    calls = attributes_read(members, 1, frozenset({"call", "deploy"}))
    return bool(calls) and Correction.PASSING_TOKENS.applies


def _read(code: CodeType, variable: str, names: frozenset[str]) -> Iterator[str]:
    last = None
    for each in () if names.isdisjoint(code.co_names) else dis.get_instructions(code):
        if each.opname in {"LOAD_ATTR", "LOAD_METHOD"} and last == variable:
            yield from names & {each.argval}
        if each.opname != "EXTENDED_ARG":  # since Python 3.13, one step may load two variables
            last = each.argval if each.opname.startswith(_VARIABLES) else None
            last = last[-1] if isinstance(last, tuple) else last
    for inner in code.co_consts:
        if isinstance(inner, CodeType) and variable in inner.co_freevars:
            yield from _read(inner, variable, names)
