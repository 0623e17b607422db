"""Names the argument that a call really lacks.

Python fills parameters from the left, so it always blames the last one. For `transfer(500, bob)` it
misses `to`, although the kinds of the values show that the token is missing.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence
from enum import Flag, auto
from functools import wraps
from inspect import signature
from itertools import combinations, islice
from numbers import Number
from typing import Any

from grail.errors import GrailError, InsufficientFunds, InvalidInput

MAX_PLACEMENTS = 1_000
"""Maximum number of ways to place a call's values. An app's action may have many parameters."""


class ArgumentKind(Flag):
    """The kinds of values that this module tells apart."""

    NUMBER = auto()
    BOOLEAN = auto()
    NAME = auto()
    WALLET = auto()
    TOKEN = auto()
    APP = auto()
    DICT = auto()
    OTHER = auto()
    ANY = NUMBER | BOOLEAN | NAME | WALLET | TOKEN | APP | DICT | OTHER
    ANY_TOKEN = NAME | TOKEN
    PAYEE = NAME | WALLET | APP | OTHER


_KINDS_BY_CLASS = {
    "bool": ArgumentKind.BOOLEAN,
    "NoneType": ArgumentKind.ANY,
    "Aio": ArgumentKind.ANY,
    "dict": ArgumentKind.DICT,
    "App": ArgumentKind.TOKEN,
    **dict.fromkeys(("Wallet", "AsyncWallet"), ArgumentKind.WALLET),
    **dict.fromkeys(
        ("Contract", "DeployedApp", "AsyncDeployedApp", "SimulatedApp"), ArgumentKind.APP
    ),
}
"""By name, because these classes belong to later layers."""

_KINDS_BY_PARAMETER = {
    **dict.fromkeys(("sats", "units", "amount", "a", "b"), ArgumentKind.NUMBER),
    **dict.fromkeys(("shares", "supply", "rate", "number"), ArgumentKind.NUMBER),
    **dict.fromkeys(("token", "give", "take", "asset_a", "asset_b"), ArgumentKind.ANY_TOKEN),
    **dict.fromkeys(("pool", "which"), ArgumentKind.NAME | ArgumentKind.APP | ArgumentKind.OTHER),
    **dict.fromkeys(("placed", "action"), ArgumentKind.OTHER),
    "holding": ArgumentKind.DICT | ArgumentKind.OTHER,
    "to": ArgumentKind.PAYEE,
    "wallet": ArgumentKind.WALLET,
    "app": ArgumentKind.APP,
}


def _classify_value(value: object, unknown: ArgumentKind) -> ArgumentKind:
    if isinstance(value, str):
        if "bitcoin:" in value.lower():  # a link may stand for the amount and the payee
            return ArgumentKind.ANY
        if not value[:1].isalpha() and " " in value:  # such as "1.5 USD"
            return ArgumentKind.NUMBER
        may_be_amount = not value[:1].isalpha() or value.lower() in ("max", "all")
        return ArgumentKind.NAME | ArgumentKind.NUMBER if may_be_amount else ArgumentKind.NAME
    for base in type(value).__mro__:
        if base.__name__ in _KINDS_BY_CLASS:
            return _KINDS_BY_CLASS[base.__name__]
    return ArgumentKind.NUMBER if isinstance(value, Number) else unknown


def describe_skipped(
    parameters: Mapping[str, ArgumentKind], values: Sequence[object], *, is_short: bool = True
) -> str:
    """Name the parameters that positional values have skipped, or return "" if none is known.

    Unless the call `is_short` of a required argument, only a value of a known kind shows a skip.
    Any other value, such as an order or a route, may be just what its parameter takes.
    """
    names = list(parameters)
    unknown = ArgumentKind.OTHER if is_short else ArgumentKind.ANY
    kinds = [_classify_value(value, unknown) for value in values]
    choices = list[list[str]]()
    for placement in islice(combinations(names, len(kinds)), MAX_PLACEMENTS):
        if all(kind & parameters[name] for name, kind in zip(placement, kinds, strict=True)):
            end = names.index(placement[-1]) if placement else 0
            choices.append([name for name in names[:end] if name not in placement])
    fewest = min(map(len, choices), default=0)
    if not fewest:
        return ""
    skipped = " or ".join(" and ".join(choice) for choice in choices if len(choice) == fewest)
    return f"the missing {'argument is' if fewest == 1 else 'arguments are'} {skipped}"


def add_missing_hint(
    error: Exception, method: Any, args: Sequence[object], keywords: Collection[str]
) -> None:
    """Add a hint to a method's error if its positional `args`, after self, skip a parameter."""
    if isinstance(error, InsufficientFunds):  # the method has accepted its arguments
        return
    _, *declared = signature(method).parameters.values()
    names = [each.name for each in declared if each.kind <= each.VAR_POSITIONAL]
    if method.__name__ == "transfer":
        names[0] = "token"  # its parameter is named `app`
    kinds = {
        name: _KINDS_BY_PARAMETER.get(name, ArgumentKind.ANY)
        for name in names
        if name not in keywords
    }
    is_short = any(
        each.kind < each.VAR_POSITIONAL and each.default is each.empty and each.name not in keywords
        for each in declared[len(args) :]
    )
    if not (skipped := describe_skipped(kinds, args, is_short=is_short)):
        return
    hint = f"{skipped}, in {method.__name__}({', '.join(n for n in names if n != 'args')})"
    if not isinstance(error, GrailError):
        error.add_note(f"hint: {hint}")
    elif skipped not in error.hint:
        error.hint = f"{hint}; {error.hint}".removesuffix("; ")


def explain_missing_arguments[**P, T](method: Callable[P, T]) -> Callable[P, T]:
    """Decorate a method, so that its errors get the hint of `add_missing_hint`."""

    @wraps(method)
    def call_method(*args: P.args, **kwargs: P.kwargs) -> T:
        try:
            return method(*args, **kwargs)
        except (TypeError, InvalidInput) as error:
            add_missing_hint(error, method, args[1:], kwargs)
            raise

    return call_method
