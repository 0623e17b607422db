"""Warns an app's author of names that the SDK's own attributes and options hide."""

from __future__ import annotations

import ast
from collections.abc import Iterable, Iterator
from types import FunctionType

from grail.calls.user_warnings import warn
from grail.contract.compiled.description import Description
from grail.contract.reflection import source
from grail.contract.reflection.instructions import summarize_bytecode

COIN_ATTRIBUTES = frozenset({"as_dict", "fields", "handle", "what"})
"""The attributes of a `CoinView` that a field may also be called."""

PLACE_PARAMETERS = frozenset({"app", "delay", "fee_limit", "holding", "once"})
"""The parameters of `wallet.place`, beside the fields of an escrow."""


EVENT_ATTRIBUTES = frozenset({"as_dict", "name", "values"})
"""The attributes of an `Event` that one of its values may also be called."""


class AppWarning(UserWarning):
    """An app works, but probably not as its author or its deployer means it."""


def warn_of_hidden_names(description: Description) -> None:
    """Issue a warning for each name that users cannot reach in the usual way.

    These are not errors, because each such name can still be reached in another way.
    """
    for text in _iter_name_clashes(description):
        warn(AppWarning(f"{text}, or choose another name"))


def warn_of_hidden_event_values(functions: Iterable[FunctionType]) -> None:
    """Issue the warnings about events from an app's source, where no description lists them."""
    emitting = (each for each in functions if "emit" in summarize_bytecode(each.__code__).names)
    clashes: set[tuple[str, str]] = set()
    for tree in filter(None, map(source.parse_function, emitting)):
        for node in ast.walk(tree):
            match node:
                case ast.Call(ast.Attribute(attr="emit"), [first], keywords):
                    event = ast.unparse(first).strip("'")
                    names = EVENT_ATTRIBUTES.intersection(each.arg for each in keywords)
                    clashes.update((event, name) for name in names)
    for event, name in sorted(clashes):
        warn(AppWarning(f"{_explain_event_value(event, name)}, or choose another name"))


def _explain_event_value(event: str, name: str) -> str:
    return f"{event}.{name}: events have this attribute; read event.values[{name!r}]"


def _iter_name_clashes(description: Description) -> Iterator[str]:
    escrow = description.escrow
    for coin in (*description.coins, *([escrow] if escrow else [])):
        for name in sorted(COIN_ATTRIBUTES & dict(coin.fields).keys()):
            yield f"{coin.name}.{name}: every coin has this attribute; read coin.fields[{name!r}]"
    for name in sorted(PLACE_PARAMETERS & dict(escrow.fields).keys()) if escrow else ():
        yield f"wallet.place takes {name}= as its own option, not as the escrow's field: remove it"
    for event in description.journal.events if description.journal else ():
        for name in sorted(EVENT_ATTRIBUTES & {column.name for column in event.columns}):
            yield _explain_event_value(event.name, name)
    if "inner" in description.methods:
        yield f"{description.name}.inner: every app has this attribute; write app.action('inner')"
