"""Hints for names that users know from other tools, where our equivalent behaves differently."""

from __future__ import annotations

from collections.abc import Callable, Coroutine, Iterable, Iterator
from contextlib import contextmanager
from functools import wraps
from typing import Any

_KEYWORD_HINTS = {
    ("swap", "timeout"): "use patience=SECONDS; it limits the wait for a block, not the whole call",
}

UPGRADE_HINT = (
    "deploy a new app and move the money, because a deployed app's rules cannot change "
    "(docs/how-to/migrate-an-app.md)"
)

_WALLET_HINTS = {
    "bump_fee": "use raise_fee(receipt, rate); it adds a child transaction (CPFP) by default, "
    'and replaces the transaction (RBF) with by="replacement"',
    "upgrade": UPGRADE_HINT,
}


def find_keyword_hint(call: str, keywords: Iterable[str]) -> str:
    """Return the hint for a keyword that `call` lacks, or an empty string if there is none."""
    for keyword in keywords:
        if hint := _KEYWORD_HINTS.get((call, keyword)):
            return hint
    return ""


def explain_keywords[**P, T](
    method: Callable[P, Coroutine[Any, Any, T]],
) -> Callable[P, Coroutine[Any, Any, T]]:
    """Decorate a coroutine function, to add a hint to Python's error for an unknown keyword."""

    @wraps(method)
    async def call_method(*args: P.args, **kwargs: P.kwargs) -> T:
        try:
            coroutine = method(*args, **kwargs)
        except TypeError as error:
            if hint := find_keyword_hint(method.__name__, kwargs):
                error.add_note(f"hint: {hint}")
            raise
        return await coroutine

    return call_method


@contextmanager
def explain_wallet_attribute(name: str) -> Iterator[None]:
    """Add a hint to the block's `AttributeError`, if a wallet has a method that is like `name`."""
    try:
        yield
    except AttributeError as error:
        if name in _WALLET_HINTS:
            error.add_note(f"hint: {_WALLET_HINTS[name]}")
        raise
