"""Finds the bugs that the compiler of 0.5.0 has left in an app, from its description alone.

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

from grail.contract.app_class.other_apps.reads import SAME_APP
from grail.contract.compiled.claims import Terms
from grail.contract.compiled.description import Description
from grail.contract.compiled.execution_paths import ExecutionPath, Input
from grail.draft.app_call import AppOnChain
from grail.draft.other_apps import follow_route
from grail.errors import GrailError
from grail.protocol.charms.app import TOKEN, Contract
from grail.protocol.charms.fact_list import IN, Fact, FieldRef, Name

PUBLIC_WIRES = 3
"""The wires before those of an action's facts: the halves of the digest, and the facts' hash."""


def explain_stale_reads(name: str, app: AppOnChain) -> str:
    """Describe an app's stale read, or a field `token` that it takes for shares. Else return ""."""
    with suppress(LookupError, GrailError):  # a stranger's description may contradict itself
        for bug in _find_compiler_bugs(app):
            message = f"{name} was compiled by 0.5.0, and does not do what its Python says: {bug}"
            return f"{message}. Its author should deploy it again"
    return ""


def _find_compiler_bugs(app: AppOnChain) -> Iterator[str]:
    paths = [(name, path) for name in app.description.methods for path in _list_paths(app, name)]
    if any(claim.message == SAME_APP for _, path in paths for claim in path.claims):
        return
    for name, path in (pair for pair in paths if pair[1].links.uses and not pair[1].links.requests):
        root = _PathRun(app, path, _map_facts_to_wires(path))
        for value_name in (
            *_find_stale_coin_reads(root),
            *_find_stale_map_reads(app, path),
            *_find_stale_app_reads(root),
        ):
            yield f"after a call, {name} still sees the old value of {value_name}"
        for field in _find_misread_token_fields(root):
            yield f"{name} mistakes {field}.token for the shares of that app, which has none"


def _list_paths(app: AppOnChain, method: str) -> list[ExecutionPath]:
    return [
        path for path in app.description.get_method(method).paths if isinstance(path, ExecutionPath)
    ]


class _PathRun(NamedTuple):
    """The path that an app takes, and the wires of its facts in the outermost caller's circuit."""

    app: AppOnChain
    path: ExecutionPath
    wires: dict[Input, int]
    route: tuple[int, ...] = ()

    def find_link_wires(self, number: Name, field_index: int) -> list[tuple[Fact, int]]:
        """Return the elements of the fact `call` or `read` of a field, each with its wire."""
        return [
            (fact, wire)
            for key, wire in self.wires.items()
            if isinstance(key, tuple) and isinstance(fact := key[0], Fact)
            if fact.number == number and fact.args[0] == field_index
        ]

    def find_read_wires(self, field_index: int) -> set[int]:
        """Return the wires of the main UTXO that a field names, before the transaction."""
        return {wire for _, wire in self.find_link_wires(Name.READ, field_index)}

    def get_callee_run(self, field_index: int) -> _PathRun:
        """Return the run of the app that a field names. Raises `LookupError` if there is none."""
        callee = follow_route(self.app, [field_index])
        link = self.find_link_wires(Name.CALL, field_index)
        action = callee.description.compiled.bundle.actions[cast(int, link[0][0].args[3])].name
        paths = (path for name in callee.description.methods for path in _list_paths(callee, name))
        path = {candidate.action: candidate for candidate in paths}[action]
        wires = dict(zip(_map_facts_to_wires(path), (wire for _, wire in link), strict=False))
        return _PathRun(callee, path, wires, (*self.route, field_index))


def _map_facts_to_wires(path: ExecutionPath) -> dict[Input, int]:
    """Return the wire of each fact in a path's own circuit."""
    facts = (source for source in path.inputs if source is not None and not isinstance(source, str))
    return {fact: wire for wire, fact in enumerate(facts, PUBLIC_WIRES + 1)}


def _is_unchanged_fact(path: ExecutionPath, terms: Terms) -> bool:
    """Whether a value is one of the transaction's facts, such as a field as it was."""
    return (
        len(terms) == 1 and terms[0][1] == 1 and terms[0][0] in _map_facts_to_wires(path).values()
    )


def _find_changed_values(run: _PathRun) -> set[str]:
    """Return the main UTXO's fields and holdings that a call may change, as claims name them."""
    main_utxo = run.path.main_utxo_after
    names = [*_index_fields(run.app.description)]
    values = [*zip(names, main_utxo.fields, strict=False), ("sats of the pool", main_utxo.sats)]
    for ref, terms in main_utxo.units:
        if isinstance(ref, FieldRef):
            values.append((f"{names[ref.field]} in the pool", terms))
    return {name for name, terms in values if not _is_unchanged_fact(run.path, terms)}


def _iter_call_spans(root: _PathRun) -> Iterator[tuple[_PathRun, int, _PathRun | None, int, int]]:
    """Yield each call and read in order: caller, field, callee's run, and constraint range."""
    messages = {claim.first: claim.message for claim in root.path.claims}
    stack = [(root, root.path.own)]
    for first, end in sorted(root.path.links.spans):
        while len(stack) > 1 and stack[-1][1] <= first:
            stack.pop()
        run = stack[-1][0]
        field, _, method = messages[first].partition(".")
        field_index = _index_fields(run.app.description)[field]
        peer = follow_route(run.app, [field_index]).description
        if method == "before":
            yield run, field_index, None, first, end
        elif method in peer.methods and peer.get_method(method).is_action:
            stack.append((callee := run.get_callee_run(field_index), end))
            yield run, field_index, callee, first, end


def _index_fields(app: Description) -> dict[str, int]:
    return {name: index for index, (name, _) in enumerate(app.main_utxo.fields)}


def _find_used_names(
    path: ExecutionPath, start: int, wires: Collection[int] | None = None
) -> set[str]:
    """Return the names of the values that constraints from `start` on check: those of `wires`."""
    sides = (side for claim in path.claims if claim.first >= start for side in claim.sides)
    return {name for _, name, terms in sides if wires is None or any(w in wires for w, _ in terms)}


def _find_stale_app_reads(root: _PathRun) -> Iterator[str]:
    """Yield what is read of an app that an earlier call has changed."""
    callee_runs: dict[Contract, _PathRun] = {}
    reads = {use.route: use.accesses for use in root.path.links.uses if not use.method}
    for run, field_index, callee, _, end in _iter_call_spans(root):
        if callee is not None:
            callee_runs[callee.app.contract] = callee
        elif earlier_run := callee_runs.get(follow_route(run.app, [field_index]).contract):
            description = earlier_run.app.description
            stale = _find_changed_values(earlier_run) & _find_used_names(
                root.path, end, run.find_read_wires(field_index)
            )
            written_maps = {access.map for access in earlier_run.path.accesses if access.is_write}
            read_maps = {access.map for access in reads[*run.route, field_index]}
            stale |= {description.maps[map_index].name for map_index in written_maps & read_maps}
            yield from (f"{description.name}.{name}" for name in sorted(stale))


def _find_stale_map_reads(app: AppOnChain, path: ExecutionPath) -> Iterator[str]:
    """Yield the maps of which an entry is opened as it was, after a call that writes them."""
    order = {source: index for index, source in enumerate(path.inputs)}
    reads = {use.route: use for use in path.links.uses if not use.method}
    for call in (use for use in path.links.uses if use.method and use.route in reads):
        read = reads[call.route]
        written_maps = {call_access.map for call_access in call.accesses if call_access.is_write}
        for index, access in enumerate(read.accesses):
            if (
                access.map in written_maps
                and order[f"{read.prefix}#{index}#0"] > order[f"{call.prefix}#0#0"]
            ):
                callee = follow_route(app, call.route).description
                yield f"{callee.name}.{callee.maps[access.map].name}"


def _find_stale_coin_reads(root: _PathRun) -> Iterator[str]:
    """Yield the fields of passed coins that are first read after the call that changes them."""
    claims = root.path.claims
    for _, _, callee, first, end in (
        _iter_call_spans(root) if any(u.coins for u in root.path.calls) else ()
    ):
        sides = (side for claim in claims if first <= claim.first < end for side in claim.sides)
        last_wire = max((wire for _, _, terms in sides for wire, _ in terms), default=None)
        if last_wire is None or callee is None:
            continue
        changed_terms = [
            ((callee.wires[fact], 1),) for fact in _iter_changed_coin_facts(callee.path)
        ]
        for claim in claims:
            if re.fullmatch(r"\w+ takes another coin as \w+", claim.message):
                _, name, terms = claim.sides[0]  # wires are numbered as the method makes them
                if claim.sides[1][2] in changed_terms and terms[0][0] > last_wire:
                    yield name


def _iter_changed_coin_facts(path: ExecutionPath) -> Iterator[Fact]:
    """Yield the facts of the fields that a path changes in the coins that it takes and keeps."""
    wires = _map_facts_to_wires(path)
    facts: dict[Terms, Input] = {((wire, 1),): fact for fact, wire in wires.items()}
    for coin in path.coins[1:]:
        serial = facts.get(coin.fields[0])
        if isinstance(serial, Fact) and serial.args[:2] == (IN, coin.kind):
            for index, terms in enumerate(coin.fields):
                if facts.get(terms) != (fact := Fact(Name.STATE, (*serial.args[:3], index))):
                    yield fact


def _find_misread_token_fields(root: _PathRun) -> Iterator[str]:
    """Yield the app fields whose shares are counted, though that app has only a field `token`."""
    field_indices = _index_fields(root.app.description)
    for field in root.app.description.apps:
        peer = follow_route(root.app, [field_indices[field]]).description
        actions = peer.compiled.bundle.actions.values()
        if "token" in _index_fields(peer) and not any(
            TOKEN in action.changes for action in actions
        ):
            read_names = _find_used_names(root.path, 0, root.find_read_wires(field_indices[field]))
            if (
                f"{field} in the pool" in _find_used_names(root.path, 0)
                or "shares in the pool" in read_names
            ):
                yield field
