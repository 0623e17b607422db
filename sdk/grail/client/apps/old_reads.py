"""Finds the faults that the compiler of 0.5.0 has left in an app, from its description alone.

A description does not say which release made it. So this module looks for what only that compiler
produced: a read that is used after a call which changes it. It can miss a value that is only
copied. The exact test needs the class: `net.app(name, Class)`.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from contextlib import suppress

from grail.calls.user_warnings import warn
from grail.contract.description import Description, ExecutionPath, Terms
from grail.contract.language.reads import SAME_APP
from grail.draft.app_call import AppOnChain
from grail.draft.other_apps import at_route
from grail.errors import GrailError
from grail.protocol.charms.app import TOKEN, Contract
from grail.protocol.charms.fact_list import FieldRef

PUBLIC = 3
"""The wires before those of an action's facts: the halves of the digest, and the facts' hash."""


def warn_of_old_reads(name: str, app: AppOnChain) -> None:
    """Warn if an app was compiled with a stale read, or took a field `token` for shares."""
    with suppress(LookupError, GrailError):  # a stranger's description may contradict itself
        for fault in _faults(app):
            said = f"{name} was compiled by 0.5.0, and does not do what its Python says: {fault}"
            warn(UserWarning(f"{said}. Its author should deploy it again"))
            return


def _faults(app: AppOnChain) -> Iterator[str]:
    paths = [(name, way) for name in app.description.methods for way in _paths(app, name)]
    if any(claim.message == SAME_APP for _, way in paths for claim in way.claims):
        return
    for name, way in (each for each in paths if each[1].links.uses):
        for what in (*_coins(app, way), *_maps(app, way), *_apps(app, way)):
            yield f"after a call, {name} still sees the old value of {what}"
        for field in _tokens(app, way):
            yield f"{name} takes {field}.token for the shares of that app, which has none"


def _paths(app: AppOnChain, method: str) -> list[ExecutionPath]:
    return [way for way in app.description.method(method).ways if isinstance(way, ExecutionPath)]


def _is_kept(way: ExecutionPath, terms: Terms) -> bool:
    """Whether a value is one of the transaction's facts, such as a field as it was."""
    facts = sum(each is not None and not isinstance(each, str) for each in way.inputs)
    return len(terms) == 1 and terms[0][1] == 1 and PUBLIC < terms[0][0] <= PUBLIC + facts


def _changed(app: AppOnChain, method: str, *, of_pool: bool) -> Iterator[str]:
    """Yield what an action may change in the pool or else in coins, as claims name it."""
    described = app.description
    for way in _paths(app, method):
        if of_pool:
            yield from (described.maps[each.map].name for each in way.accesses if each.is_write)
        for coin in way.coins[:1] if of_pool else way.coins[1:]:
            names = [name for name, _ in described.coins[coin.kind].fields]
            values = [*zip(names, coin.fields, strict=False), ("sats of the pool", coin.sats)]
            for ref, terms in coin.units if of_pool else ():
                if isinstance(ref, FieldRef):
                    values.append((f"{names[ref.field]} in the pool", terms))
            yield from (name for name, terms in values if not _is_kept(way, terms))


def _spans(app: AppOnChain, way: ExecutionPath) -> Iterator[tuple[AppOnChain, str, int, int]]:
    """Yield each call, read and question in order: its app, its method, and its constraints."""
    said = {claim.first: claim.message for claim in way.claims}
    inside = [(app, way.own)]
    for first, end in sorted(way.links.spans):
        while len(inside) > 1 and inside[-1][1] <= first:
            inside.pop()
        field, _, method = said[first].partition(".")
        other = at_route(inside[-1][0], [_places(inside[-1][0].description)[field]])
        inside.append((other, end))
        yield other, method, first, end


def _places(app: Description) -> dict[str, int]:
    return {name: at for at, (name, _) in enumerate(app.coins[0].fields)}


def _used(way: ExecutionPath, names: Iterable[str], start: int) -> Iterator[str]:
    """Yield those names whose values a constraint from `start` on checks or looks up."""
    later = [claim for claim in way.claims if claim.first >= start]
    used = {name for claim in later for _, name, _ in claim.sides}
    used |= {claim.message.partition(": ")[0] for claim in later}
    return (name for name in names if name in used)


def _apps(app: AppOnChain, way: ExecutionPath) -> Iterator[str]:
    """Yield what is read of an app that an earlier call has changed."""
    called: dict[Contract, str] = {}
    for other, method, _, end in _spans(app, way):
        described = other.description
        if method == "before" and other.contract in called:
            changed = _changed(other, called[other.contract], of_pool=True)
            yield from (f"{described.name}.{name}" for name in _used(way, changed, end))
        elif method in described.methods and described.method(method).is_action:
            called[other.contract] = method


def _maps(app: AppOnChain, way: ExecutionPath) -> Iterator[str]:
    """Yield the maps of which an entry is opened as it was, after a call that writes them."""
    order = {each: at for at, each in enumerate(way.inputs)}
    reads = {use.route: use for use in way.links.uses if not use.method}
    for call in (each for each in way.links.uses if each.method and each.route in reads):
        read, written = reads[call.route], {each.map for each in call.accesses if each.is_write}
        for at, access in enumerate(read.accesses):
            if (
                access.map in written
                and order[f"{read.prefix}#{at}#0"] > order[f"{call.prefix}#0#0"]
            ):
                other = at_route(app, call.route).description
                yield f"{other.name}.{other.maps[access.map].name}"


def _coins(app: AppOnChain, way: ExecutionPath) -> Iterator[str]:
    """Yield the fields of passed coins that are first read after the call that changes them."""
    for other, method, first, end in _spans(app, way) if any(u.coins for u in way.calls) else ():
        sides = (side for claim in way.claims if first <= claim.first < end for side in claim.sides)
        last = max((wire for _, _, terms in sides for wire, _ in terms), default=None)
        if last is None or method == "before":
            continue
        changed = {*_changed(other, method, of_pool=False)}
        for claim in way.claims:
            if re.fullmatch(r"\w+ takes another coin as \w+", claim.message):
                _, name, terms = claim.sides[0]  # wires are numbered as the method makes them
                if name.partition(".")[2] in changed and terms[0][0] > last:
                    yield name


def _tokens(app: AppOnChain, way: ExecutionPath) -> Iterator[str]:
    """Yield the app fields whose shares are counted, though that app has only a field `token`."""
    places = _places(app.description)
    for field in app.description.apps:
        other = at_route(app, [places[field]]).description
        actions = other.compiled.bundle.actions.values()
        if "token" in _places(other) and not any(TOKEN in each.changes for each in actions):
            is_read = any(use.route == (places[field],) for use in way.links.uses)
            if any(_used(way, [f"{field} in the pool", *["shares in the pool"] * is_read], 0)):
                yield field
