"""Finds the token that a number parameter counts, and the tokens that a parameter accepts."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import replace
from weakref import WeakKeyDictionary

from grail.client.async_app import AsyncDeployedApp
from grail.contract.abi.scalars import U64
from grail.contract.description import SATS, ExecutionPath, Method
from grail.draft.app_call import AppOnChain, Asked
from grail.errors import GrailError
from grail.payments.session import Session
from grail.protocol.charms.app import TOKEN, Contract
from grail.types import OutPoint
from grail.zk.refusal_kinds import names_token

SKEW = (2, 7, 17, 29, 43, 59, 73, 89)
"""Factors for the app's holdings in a trial. They keep equal reserves from looking alike."""

_FOUND: WeakKeyDictionary[Session, dict[tuple[Contract, str], tuple[OutPoint, dict[str, str]]]] = (
    WeakKeyDictionary()
)
"""The units that trials have found for each action, and the app's coin at that time."""


def units(app: AsyncDeployedApp, method: Method) -> dict[str, str]:
    """The unit of each number parameter for which it is known: a token's name, or `sats`.

    The description knows it if the method pays the number itself. For a bound such as "at most
    this amount", or for shares to burn, trial runs show which token moves by that number.
    """
    chain, found = app.now(), dict[str, str]()
    for name, ref in method.counts.items():
        if ref == SATS:
            found[name] = SATS
        elif token := chain.token(ref):
            found[name] = app.labels.show(token)
    unknown = [name for name in method.parameters if name not in found]
    if unknown and method.is_action and all(each is U64 for each in method.types.values()):
        assert chain.pool is not None
        known, key = _FOUND.setdefault(app.session, {}), (app.contract, method.name)
        at, tried = known.get(key, (None, {}))
        if at != chain.pool.outpoint:
            tried = {name: tried.get(name) or _tried(app, chain, method, name) for name in unknown}
            known[key] = chain.pool.outpoint, tried
        found |= tried
    return found


def _tried(app: AsyncDeployedApp, chain: AppOnChain, method: Method, name: str) -> str:
    """The one token that the action moves by the number `name`, within 1 %; or else ""."""
    assert chain.pool is not None
    held = {token: n for token, n in chain.pool.charms.items() if token.tag == TOKEN}
    number = min((chain.pool.units(token) for token in held), default=0) // 10
    if number < 1_000:  # rounding would hide the match
        return ""
    skewed = {token: chain.pool.units(token) * by for token, by in zip(held, SKEW, strict=False)}
    if max(skewed.values()) < 1 << 63:
        chain = replace(chain, pool=replace(chain.pool, charms={**chain.pool.charms, **skewed}))
    assert chain.pool is not None
    views = app.views(chain)
    for others in (min(number * 10**6, 1 << 62), 0):  # the others are maximums, or minimums
        given = {**dict.fromkeys(method.parameters, others), **method.defaults, name: number}
        with suppress(GrailError):
            outcome = chain.ask(Asked(method, private=given))
            before, after = views.of(chain.pool).holds, views.after(outcome)[0].holds
            moved = {each: after.get(each, 0) - before.get(each, 0) for each in {*before, *after}}
            moved[app.labels.show(app.contract.token)] = outcome.minted
            near = [each for each, n in moved.items() if abs(abs(n) - number) * 100 <= number]
            return near[0] if len(near) == 1 else ""
    return ""


def own_tokens(app: AsyncDeployedApp) -> list[str]:
    """The names of the tokens in the app's fields, in the order of the fields."""
    found = map(app.now().token, app.description.tokens)
    return [app.labels.show(token) for token in found if token is not None]


def takes_only_own_tokens(method: Method, name: str) -> bool:
    """Whether the method has the compiler's rule that this parameter is one of the app's tokens."""
    ways = (way for way in method.ways if isinstance(way, ExecutionPath))
    return any(names_token(claim.message, name) for way in ways for claim in way.claims)
