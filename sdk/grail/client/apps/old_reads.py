"""Finds the faults that the compiler of 0.5.0 has left in an app, from its description alone.

A description does not say which release made it. So this module looks for what only that compiler
produced: a read that is used after a call which changes it. It can miss a value that is only
copied. The exact test needs the class: `net.app(name, Class)`. Apps share names such as `total`, so
a value is known by its wire.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator
from contextlib import suppress
from typing import NamedTuple, cast

from grail.calls.user_warnings import warn
from grail.contract.description import Description, ExecutionPath, Input, Terms
from grail.contract.other_apps.reads import SAME_APP
from grail.draft.app_call import AppOnChain
from grail.draft.other_apps import at_route
from grail.errors import GrailError
from grail.protocol.charms.app import TOKEN, Contract
from grail.protocol.charms.fact_list import IN, Fact, FieldRef, Name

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
    for name, way in (each for each in paths if each[1].links.uses and not each[1].links.requests):
        top = _Run(app, way, _facts(way))
        for what in (*_coins(top), *_maps(app, way), *_apps(top)):
            yield f"after a call, {name} still sees the old value of {what}"
        for field in _tokens(top):
            yield f"{name} takes {field}.token for the shares of that app, which has none"


def _paths(app: AppOnChain, method: str) -> list[ExecutionPath]:
    return [way for way in app.description.method(method).ways if isinstance(way, ExecutionPath)]


class _Run(NamedTuple):
    """The path that an app takes, and the wires of its facts in the outermost caller's circuit."""

    app: AppOnChain
    way: ExecutionPath
    wires: dict[Input, int]
    route: tuple[int, ...] = ()

    def link(self, number: Name, at: int) -> list[tuple[Fact, int]]:
        """Return the elements of the fact `call` or `read` of a field, each with its wire."""
        return [
            (fact, wire)
            for key, wire in self.wires.items()
            if isinstance(key, tuple) and isinstance(fact := key[0], Fact)
            if fact.number == number and fact.args[0] == at
        ]

    def read(self, at: int) -> set[int]:
        """Return the wires of the pool that a field names, as the transaction finds it."""
        return {wire for _, wire in self.link(Name.READ, at)}

    def callee(self, at: int) -> _Run:
        """Return the run of the app that a field names. Raises `LookupError` if there is none."""
        other, link = at_route(self.app, [at]), self.link(Name.CALL, at)
        action = other.description.compiled.bundle.actions[cast(int, link[0][0].args[3])].name
        paths = (way for name in other.description.methods for way in _paths(other, name))
        way = {each.action: each for each in paths}[action]
        wires = dict(zip(_facts(way), (wire for _, wire in link), strict=False))
        return _Run(other, way, wires, (*self.route, at))


def _facts(way: ExecutionPath) -> dict[Input, int]:
    """Return the wire of each fact in a path's own circuit."""
    facts = (each for each in way.inputs if each is not None and not isinstance(each, str))
    return {each: wire for wire, each in enumerate(facts, PUBLIC + 1)}


def _is_kept(way: ExecutionPath, terms: Terms) -> bool:
    """Whether a value is one of the transaction's facts, such as a field as it was."""
    return len(terms) == 1 and terms[0][1] == 1 and terms[0][0] in _facts(way).values()


def _changed(run: _Run) -> set[str]:
    """Return the fields and holdings of its pool that a call may change, as claims name them."""
    pool, names = run.way.coins[0], [*_places(run.app.description)]
    values = [*zip(names, pool.fields, strict=False), ("sats of the pool", pool.sats)]
    for ref, terms in pool.units:
        if isinstance(ref, FieldRef):
            values.append((f"{names[ref.field]} in the pool", terms))
    return {name for name, terms in values if not _is_kept(run.way, terms)}


def _spans(top: _Run) -> Iterator[tuple[_Run, int, _Run | None, int, int]]:
    """Yield each call and read in order: who makes it, the field, a call's run, its constraints."""
    said = {claim.first: claim.message for claim in top.way.claims}
    inside = [(top, top.way.own)]
    for first, end in sorted(top.way.links.spans):
        while len(inside) > 1 and inside[-1][1] <= first:
            inside.pop()
        run, (field, _, method) = inside[-1][0], said[first].partition(".")
        at = _places(run.app.description)[field]
        other = at_route(run.app, [at]).description
        if method == "before":
            yield run, at, None, first, end
        elif method in other.methods and other.method(method).is_action:
            inside.append((callee := run.callee(at), end))
            yield run, at, callee, first, end


def _places(app: Description) -> dict[str, int]:
    return {name: at for at, (name, _) in enumerate(app.coins[0].fields)}


def _used(way: ExecutionPath, start: int, wires: Collection[int] | None = None) -> set[str]:
    """Return the names of the values that constraints from `start` on check: those of `wires`."""
    sides = (side for claim in way.claims if claim.first >= start for side in claim.sides)
    return {name for _, name, terms in sides if wires is None or any(w in wires for w, _ in terms)}


def _apps(top: _Run) -> Iterator[str]:
    """Yield what is read of an app that an earlier call has changed."""
    called: dict[Contract, _Run] = {}
    reads = {use.route: use.accesses for use in top.way.links.uses if not use.method}
    for run, at, callee, _, end in _spans(top):
        if callee is not None:
            called[callee.app.contract] = callee
        elif earlier := called.get(at_route(run.app, [at]).contract):
            described = earlier.app.description
            stale = _changed(earlier) & _used(top.way, end, run.read(at))
            written = {each.map for each in earlier.way.accesses if each.is_write}
            opened = {each.map for each in reads[*run.route, at]}
            stale |= {described.maps[each].name for each in written & opened}
            yield from (f"{described.name}.{name}" for name in sorted(stale))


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


def _coins(top: _Run) -> Iterator[str]:
    """Yield the fields of passed coins that are first read after the call that changes them."""
    claims = top.way.claims
    for _, _, callee, first, end in _spans(top) if any(u.coins for u in top.way.calls) else ():
        sides = (side for claim in claims if first <= claim.first < end for side in claim.sides)
        last = max((wire for _, _, terms in sides for wire, _ in terms), default=None)
        if last is None or callee is None:
            continue
        changed = [((callee.wires[fact], 1),) for fact in _changed_in_coins(callee.way)]
        for claim in claims:
            if re.fullmatch(r"\w+ takes another coin as \w+", claim.message):
                _, name, terms = claim.sides[0]  # wires are numbered as the method makes them
                if claim.sides[1][2] in changed and terms[0][0] > last:
                    yield name


def _changed_in_coins(way: ExecutionPath) -> Iterator[Fact]:
    """Yield the facts of the fields that a path changes in the coins that it takes and keeps."""
    wires = _facts(way)
    facts: dict[Terms, Input] = {((wire, 1),): fact for fact, wire in wires.items()}
    for coin in way.coins[1:]:
        serial = facts.get(coin.fields[0])
        if isinstance(serial, Fact) and serial.args[:2] == (IN, coin.kind):
            for at, terms in enumerate(coin.fields):
                if facts.get(terms) != (fact := Fact(Name.STATE, (*serial.args[:3], at))):
                    yield fact


def _tokens(top: _Run) -> Iterator[str]:
    """Yield the app fields whose shares are counted, though that app has only a field `token`."""
    places = _places(top.app.description)
    for field in top.app.description.apps:
        other = at_route(top.app, [places[field]]).description
        actions = other.compiled.bundle.actions.values()
        if "token" in _places(other) and not any(TOKEN in each.changes for each in actions):
            read = _used(top.way, 0, top.read(places[field]))
            if f"{field} in the pool" in _used(top.way, 0) or "shares in the pool" in read:
                yield field
