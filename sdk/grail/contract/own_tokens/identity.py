"""An app's own address and token as values: `self` as an `Owner`, and `self.token`.

Both are hashes of the app's id, and no fact of a transaction has them. So an app that uses one
stores it in a hidden field of its pool, which no action changes. A deployer could store another
value: wallets check these fields, and a circuit that deploys the app must do so too.

The amounts of the own token need no such trust. The operators count them for the real token.
"""

from __future__ import annotations

from collections.abc import Callable
from types import CodeType
from typing import TypeVar
from weakref import WeakKeyDictionary

from grail.contract.declarations.app_code import POOL, TX, AppCode
from grail.contract.language.edition import Correction
from grail.errors import InvalidInput

ADDRESS, TOKEN = "__own_address", "__own_token"
"""The names of the hidden fields. Python renames such a field of a class, so none clashes."""

FIELDS = (ADDRESS, TOKEN)

TOKEN_NAMES = frozenset({"token", "own_token"})
"""The attributes that mean an app's own token, unless its class gives them another meaning."""

IN_ESCROW = "an escrow cannot hold the app's own token"

_Result = TypeVar("_Result")

_traced: WeakKeyDictionary[type, tuple[list[CodeType], frozenset[str]]] = WeakKeyDictionary()
"""For each class, its code at its last trace, and the uncertain names that the trace needed."""


def token_names(code: AppCode, free: frozenset[str]) -> frozenset[str]:
    """Return which of these attributes mean the app's own token."""
    uncertain = _uncertain(code, free)
    certain = frozenset(name for name in free - uncertain if code.reads(POOL, name))
    if uncertain and (needed := _needed(code)) is not None:
        return certain | (uncertain & needed)
    return certain | _likely(code, uncertain)


def needs_trace(code: AppCode, free: frozenset[str]) -> bool:
    """Return whether `token_names` is only an estimate until `with_token_names` has run."""
    return bool(_uncertain(code, free)) and _needed(code) is None


def with_token_names(code: AppCode, free: frozenset[str], trace: Callable[[], _Result]) -> _Result:
    """Trace a class with the fewest names for its own token with which it works.

    So a helper can read `app.token`, and `hasattr(self, "token")` is false where that is handled.
    """
    uncertain, needed = _uncertain(code, free), frozenset[str]()
    while uncertain:
        _traced[code.app] = [], needed
        try:
            result = trace()
        except InvalidInput as error:
            # Another error may also come from a lack of the token, as with a parameter `Token`.
            more = uncertain & {_missing(error, code.app)} or _likely(code, uncertain)
            if more <= needed:
                raise
            needed |= more
            continue
        finally:
            _traced.pop(code.app, None)
        _traced[code.app] = [each.__code__ for each in code.functions], needed
        return result
    return trace()


def _uncertain(code: AppCode, free: frozenset[str]) -> frozenset[str]:
    """Return the names of which only a trace can tell whether the app needs them."""
    possible = (n for n in free if Correction.WHOLE_CLASS.applies and code.may_read(POOL, n))
    return frozenset(n for n in possible if code.asks_for(n) or not code.reads(POOL, n))


def _likely(code: AppCode, uncertain: frozenset[str]) -> frozenset[str]:
    return frozenset(name for name in uncertain if not code.asks_for(name))


def _missing(error: InvalidInput, app: type) -> str | None:
    """Return the attribute of the pool whose lack has caused an error."""
    cause = error.__cause__
    return cause.name if isinstance(cause, AttributeError) and type(cause.obj) is app else None


def _needed(code: AppCode) -> frozenset[str] | None:
    codes, needed = _traced.get(code.app, ([], None))  # a running trace has noted no code yet
    return needed if not codes or codes == [each.__code__ for each in code.functions] else None


def passes_tokens(code: AppCode, *, has_callees: bool) -> bool:
    """Return whether an app calls or deploys another app."""
    if has_callees and Correction.WHOLE_CLASS.applies and code.may_read(TX, "call"):
        return True
    return Correction.PASSING_TOKENS.applies and (
        code.reads(TX, "call") or code.reads(TX, "deploy")
    )
