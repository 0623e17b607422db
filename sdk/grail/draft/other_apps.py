"""Drafts an app's calls and reads of other apps, and the payments that it collects."""
# ruff: noqa: D102 -- `AppOnChain` has the docstrings of `AppLike`

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import Any, Protocol, Self, cast

from grail.contract.app_class.other_apps import rules
from grail.contract.app_class.other_apps.links import Request, Use
from grail.contract.compiled.description import Description
from grail.contract.compiled.execution_paths import ExecutionPath, FactKey, Outcome
from grail.contract.datatypes.bytes32 import halves
from grail.contract.datatypes.maps.tree import Tree
from grail.contract.datatypes.maps.witness import Access, OtherAppAccesses
from grail.draft.draft import CARRIER, Draft
from grail.errors import InvalidInput, Unavailable
from grail.protocol.charms.app import App, Contract
from grail.protocol.charms.fact_list import LINKS, AppRef, Fact, Name, pool_facts, width
from grail.wallet.coins import Coin


class AppLike(Protocol):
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
    def _build_facts(self, coins: Sequence[Coin], sender: bytes) -> dict[FactKey, int]: ...


def follow_route[AppT: AppLike](app: AppT, route: Sequence[int]) -> AppT:
    """Return the app to which these app fields lead. Raises `Unavailable` if it is not known."""
    for field_index in route:
        if field_index not in app.peers:
            raise Unavailable(
                f"{app.description.name} uses another app, which this machine has not opened",
                hint="open the app again with net.app(...), which fetches the apps that it uses",
            )
        app = app.peers[field_index]
    return app


def get_passed_coins(foreign: Mapping[str, Coin], use: Use) -> tuple[Coin, ...]:
    """Return the coins that a call passes to its callee. Raises `InvalidInput`."""
    if not foreign.keys() >= {*use.coins}:
        raise make_contradiction_error(use.method)
    return tuple(foreign[name] for name in use.coins)


def evaluate_arguments(outcome: Outcome, use: Use | Request) -> dict[str, int]:
    """Return the values that a call passes to its callee, by the names of its parameters."""
    values: dict[str, int] = {}
    for name, terms in use.arguments:  # the high half of a `Bytes32` comes before the low one
        parameter = halves.strip_piece_suffix(name)
        values[parameter] = (values.get(parameter, 0) << 128) + outcome.evaluate_terms(terms)
    return values


def collect_facts_and_maps(
    app: AppLike, foreign: Mapping[str, Coin], path: ExecutionPath
) -> tuple[Mapping[FactKey, int], Sequence[OtherAppAccesses]]:
    """Return the facts and the maps of the other apps, for one execution path of a call."""
    coins = {use.route: get_passed_coins(foreign, use) for use in path.calls}
    facts: dict[FactKey, int] = {}
    for link in path.facts_of_others:
        passed_coins = coins.get(cast("tuple[int, ...]", link.args[:1]), ())
        facts |= {
            (link, i): value
            for i, value in enumerate(_compute_link_elements(app, link, passed_coins))
        }
    uses = (use for use in path.links.uses if use.accesses)
    return facts, [
        OtherAppAccesses(use.prefix, use.accesses, _load_accessed_trees(app, use)) for use in uses
    ]


def _compute_link_elements(app: AppLike, link: Fact, coins: Sequence[Coin] = ()) -> list[int]:
    """Return the elements of a fact `call` or `read`. Outputs are not known yet, and count as 0."""
    other = follow_route(app, cast("tuple[int, ...]", link.args[:1]))
    bundle = other.description.compiled.bundle
    if bundle.class_id != link.args[1]:
        raise InvalidInput(
            f"{app.description.name} refers to an app of the wrong class, so "
            "the operators sign no action that uses that app",
            hint="deploy the app again, with an app of the field's class",
        )
    facts = other._build_facts([cast(Coin, other.pool), *coins], app.script)  # noqa: SLF001 -- one subject
    if link.number == Name.READ:
        return [facts.get(fact, 0) for fact in pool_facts(bundle.main_kind)]
    if (action := bundle.actions.get(cast(int, link.args[3]))) is None:
        raise make_contradiction_error(app.description.name)
    values: list[int] = []
    for fact in action.facts:
        is_link = fact.number in LINKS
        values += (
            _compute_link_elements(other, fact)
            if is_link
            else [facts.get(fact, 0)] * width(fact, action)
        )
    return values


def _load_accessed_trees(app: AppLike, use: Use) -> Sequence[Tree]:
    other = follow_route(app, use.route)
    check_map_accesses(other.description, use.accesses, app.description.name)
    return other.trees_at(other.pool)


def check_map_accesses(other: Description, accesses: Sequence[Access], name: str) -> None:
    """Raise `InvalidInput` if the app `name` uses maps that another app does not have."""
    for access in accesses:
        shape = other.maps[access.map] if 0 <= access.map < len(other.maps) else None
        if not shape or access.count_conditions(shape) not in {0, 1}:
            raise make_contradiction_error(name)


def make_contradiction_error(name: str) -> InvalidInput:
    """Return the error for a description whose parts do not fit together."""
    return InvalidInput(f"{name}: the app's description is inconsistent")


def check_read_order(calls: Sequence[tuple[AppLike, ExecutionPath]]) -> None:
    """Raise `InvalidInput` if no order of a transaction's actions agrees with their reads."""
    calls_by_contract = {app.contract: (app, path) for app, path in calls}
    callers = dict[Contract, Contract | None].fromkeys(calls_by_contract)
    reads = []
    invoked = []
    for app, path in calls:
        if app.transit is not None and app.transit.callers:
            callers[app.contract] = app.transit.callers[-1]
            invoked += [app.contract] * app.transit.is_invoked
        for use in (use for use in path.links.uses if len(use.route) == 1):
            other = follow_route(app, use.route).contract
            if use.method:
                callers[other] = app.contract
            else:
                reads.append((app.contract, other))

    def format_action_name(contract: Contract) -> str:
        app, path = calls_by_contract[contract]
        return f"{app.description.name}.{path.action.partition('.')[0]}"

    rules.check_serial_order(callers, reads, format_action_name, invoked)


def add_read_only_apps(draft: Draft, calls: Iterable[tuple[AppLike, ExecutionPath]]) -> None:
    """Spend the main UTXO of each app that is only read, and recreate it unchanged."""
    for app, path in calls:
        for use in path.links.uses:
            other = follow_route(app, use.route)
            if other.contract not in draft.guarded:
                main_utxo = cast(Coin, other.pool)
                draft.spend_guarded(other.contract, main_utxo)
                draft.pay_guard(other.contract, main_utxo.sats, main_utxo.charms)


def iter_received_payments(app: AppLike, fact: Fact) -> Iterator[tuple[Coin, int]]:
    """Yield the waiting payments that a fact `received` counts, each with its amount."""
    token = app.token(fact.refs[0]) if fact.refs else None
    for coin in app.waiting:
        if not fact.refs and not coin.charms:
            yield coin, coin.sats - CARRIER
        elif token is not None and token in coin.charms:
            yield coin, coin.units(token)


def list_collected_payments(app: AppLike, path: ExecutionPath) -> list[Coin]:
    """Return the waiting payments that an execution path collects."""
    if not app.waiting:
        return []
    facts = app.description.compiled.bundle.action(path.action).facts
    return [
        coin
        for fact in facts
        if fact.number == Name.RECEIVED
        for coin, _ in iter_received_payments(app, fact)
    ]
