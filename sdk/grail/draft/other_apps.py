"""The parts of a draft that concern the apps that an app calls or reads, and what it collects."""
# ruff: noqa: D102 -- `AppOnChain` has the docstrings of `OnChain`

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import Any, Protocol, Self, TypeVar, cast

from grail.contract.bytes32 import halves
from grail.contract.description import Description, ExecutionPath, FactKey, Outcome
from grail.contract.maps.tree import Tree
from grail.contract.maps.witness import Access, OfOther
from grail.contract.other_apps import rules
from grail.contract.other_apps.links import Request, Use
from grail.draft.draft import CARRIER, Draft
from grail.errors import InvalidInput, Unavailable
from grail.protocol.charms.app import App, Contract
from grail.protocol.charms.fact_list import LINKS, AppRef, Fact, Name, pool_facts, width
from grail.wallet.coins import Coin


class OnChain(Protocol):
    """An app, as far as this module needs it. `AppOnChain` documents the members."""

    @property
    def description(self) -> Description: ...
    @property
    def contract(self) -> Contract: ...
    @property
    def pool(self) -> Coin | None: ...
    @property
    def script(self) -> bytes: ...
    @property
    def peers(self) -> Mapping[int, Self]: ...
    @property
    def waiting(self) -> Sequence[Coin]: ...
    @property
    def trees_at(self) -> Callable[[Coin | None], Sequence[Tree]]: ...
    @property
    def transit(self) -> Any: ...
    def token(self, ref: AppRef) -> App | None: ...
    def _facts(self, coins: Sequence[Coin], sender: bytes) -> dict[FactKey, int]: ...


AnApp = TypeVar("AnApp", bound=OnChain)


def at_route(app: AnApp, route: Sequence[int]) -> AnApp:
    """Return the app to which these app fields lead. Raises `Unavailable` if it is not known."""
    for at in route:
        if at not in app.peers:
            raise Unavailable(
                f"{app.description.name} uses another app, which this machine has not opened",
                hint="open the app again with net.app(..), which fetches the apps that it names",
            )
        app = app.peers[at]
    return app


def passed(foreign: Mapping[str, Coin], use: Use) -> tuple[Coin, ...]:
    """Return the coins that a call passes to its callee. Raises `InvalidInput`."""
    if not foreign.keys() >= {*use.coins}:
        raise contradiction(use.method)
    return tuple(foreign[name] for name in use.coins)


def arguments(outcome: Outcome, use: Use | Request) -> dict[str, int]:
    """Return the values that a call passes to its callee, by the names of its parameters."""
    found: dict[str, int] = {}
    for name, terms in use.arguments:  # the high half of a `Bytes32` comes before the low one
        whole = halves.parameter_of(name)
        found[whole] = (found.get(whole, 0) << 128) + outcome.value(terms)
    return found


def seen_by(
    app: OnChain, foreign: Mapping[str, Coin], way: ExecutionPath
) -> tuple[Mapping[FactKey, int], Sequence[OfOther]]:
    """Return the facts and the maps of the other apps, for one execution path of a call."""
    coins = {use.route: passed(foreign, use) for use in way.calls}
    facts: dict[FactKey, int] = {}
    for link in way.facts_of_others:
        given = coins.get(cast("tuple[int, ...]", link.args[:1]), ())
        facts |= {(link, i): value for i, value in enumerate(_elements(app, link, given))}
    uses = (use for use in way.links.uses if use.accesses)
    return facts, [OfOther(use.prefix, use.accesses, _trees(app, use)) for use in uses]


def _elements(app: OnChain, link: Fact, coins: Sequence[Coin] = ()) -> list[int]:
    """Return the elements of a fact `call` or `read`. Outputs are not known yet, and count as 0."""
    other = at_route(app, cast("tuple[int, ...]", link.args[:1]))
    bundle = other.description.compiled.bundle
    if bundle.class_id != link.args[1]:
        raise InvalidInput(
            f"{app.description.name} names an app of another class than it was written for, so "
            "the operators sign no action that uses it",
            hint="deploy the app again, with an app of the field's class",
        )
    facts = other._facts([cast(Coin, other.pool), *coins], app.script)  # noqa: SLF001 -- one subject
    if link.number == Name.READ:
        return [facts.get(fact, 0) for fact in pool_facts(bundle.kinds[0])]
    if (action := bundle.actions.get(cast(int, link.args[3]))) is None:
        raise contradiction(app.description.name)
    values: list[int] = []
    for fact in action.facts:
        is_link = fact.number in LINKS
        values += _elements(other, fact) if is_link else [facts.get(fact, 0)] * width(fact, action)
    return values


def _trees(app: OnChain, use: Use) -> Sequence[Tree]:
    other = at_route(app, use.route)
    check_accesses(other.description, use.accesses, app.description.name)
    return other.trees_at(other.pool)


def check_accesses(other: Description, accesses: Sequence[Access], name: str) -> None:
    """Raise `InvalidInput` if the app `name` uses maps that another app does not have."""
    for access in accesses:
        shape = other.maps[access.map] if 0 <= access.map < len(other.maps) else None
        if not shape or access.conditions(shape) not in {0, 1}:
            raise contradiction(name)


def contradiction(name: str) -> InvalidInput:
    """Return the error for a description whose parts do not fit together."""
    return InvalidInput(f"{name}: the app's description contradicts itself")


def check_order(calls: Sequence[tuple[OnChain, ExecutionPath]]) -> None:
    """Raise `InvalidInput` if the reads of all actions of a transaction fit no order."""
    acting = {app.contract: (app, way) for app, way in calls}
    callers = dict[Contract, Contract | None].fromkeys(acting)
    reads, invoked = [], []
    for app, way in calls:
        if app.transit is not None and app.transit.callers:
            callers[app.contract] = app.transit.callers[-1]
            invoked += [app.contract] * app.transit.is_invoked
        for use in (use for use in way.links.uses if len(use.route) == 1):
            other = at_route(app, use.route).contract
            if use.method:
                callers[other] = app.contract
            else:
                reads.append((app.contract, other))

    def action_of(contract: Contract) -> str:
        app, way = acting[contract]
        return f"{app.description.name}.{way.action.partition('.')[0]}"

    rules.check_order(callers, reads, action_of, invoked)


def add_read(draft: Draft, calls: Iterable[tuple[OnChain, ExecutionPath]]) -> None:
    """Spend the pool of each app that is only read, and make it again as it was."""
    for app, way in calls:
        for use in way.links.uses:
            other = at_route(app, use.route)
            if other.contract not in draft.guarded:
                pool = cast(Coin, other.pool)
                draft.spend_guarded(other.contract, pool)
                draft.pay_guard(other.contract, pool.sats, pool.charms)


def received(app: OnChain, fact: Fact) -> Iterator[tuple[Coin, int]]:
    """Yield the waiting payments that a fact `received` counts, each with its amount."""
    token = app.token(fact.refs[0]) if fact.refs else None
    for coin in app.waiting:
        if not fact.refs and not coin.charms:
            yield coin, coin.sats - CARRIER
        elif token is not None and token in coin.charms:
            yield coin, coin.units(token)


def collected(app: OnChain, way: ExecutionPath) -> list[Coin]:
    """Return the waiting payments that an execution path collects."""
    if not app.waiting:
        return []
    facts = app.description.compiled.bundle.action(way.action).facts
    return [coin for f in facts if f.number == Name.RECEIVED for coin, _ in received(app, f)]
