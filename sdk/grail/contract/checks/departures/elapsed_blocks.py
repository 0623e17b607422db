"""Finds code that overlooks that an app has one `tx.blocks_since_last`, which each read resets."""

from __future__ import annotations

import ast
from collections.abc import Collection, Hashable, Iterable, Iterator, Sequence
from typing import Any

from grail.contract.app_class.utxo_classes import get_fields, get_maps
from grail.contract.checks.departures.operations import (
    Invocation,
    Opcode,
    SourcePath,
    TracedOperation,
    collect_inputs,
    collect_reachable,
)
from grail.contract.datatypes.declarations.app_code import AppCode
from grail.contract.language.doubts import Doubt, Flaw
from grail.zk import location

_CLOCKS = frozenset({"height", "last_block", "blocks_since_last"})
_PAYMENTS = "tx.pay_in", "tx.pay_out", "tx.mint", "tx.burn", "tx.mint_share", "tx.buy_shares"


def _list_reads(path: SourcePath) -> list[TracedOperation]:
    attributes = (op for op in path.operations if op.opcode is Opcode.ATTRIBUTE)
    return [op for op in attributes if op.name == "blocks_since_last"]


def _list_running_totals(value: TracedOperation) -> list[TracedOperation]:
    """Return the stores in which a value replaces a field that it is computed from: an index."""
    inputs = {op.key for op in collect_inputs(value)}
    return [
        store
        for store in collect_reachable(value, lambda op: op.uses)
        if store.opcode is Opcode.STORE
        and store.operands[0].key in inputs
        and _is_only_source(value, store)
    ]


def _is_only_source(value: TracedOperation, store: TracedOperation) -> bool:
    """Return False for an increment, to which the store adds the field's old value."""
    field, new_value = store.operands
    others = collect_reachable(new_value, lambda op: [] if op is value else op.inputs)
    return all(op.key != field.key for op in others)


def _collect_derived(read: TracedOperation) -> set[TracedOperation]:
    """Return what is computed from a count. A running total is right however often it grows."""

    def list_uses(value: TracedOperation) -> list[TracedOperation]:
        if value.opcode in (Opcode.COMPARISON, Opcode.STORE):
            return []
        return _list_running_totals(value) or value.uses

    return collect_reachable(read, list_uses)


def _find_reader(read: TracedOperation) -> tuple[Invocation, ast.AST]:
    """Return where a count is read. For a helper that only returns it, that is its call."""
    dependents = collect_reachable(read, lambda op: op.uses)
    storing = {op.invocation for op in dependents if op.opcode is Opcode.STORE}
    invocation = read.invocation
    node = read.node
    while invocation.result in dependents and invocation not in storing:
        if invocation.caller is None or not invocation.caller.call_nodes:
            break
        node = invocation.call_nodes[-1]
        invocation = invocation.caller
    return invocation, node


def _collect_targets(read: TracedOperation) -> dict[ast.AST, Hashable]:
    """Return for each assignment or payment that uses a count, which entry or payee gets it."""
    derived = _collect_derived(read)
    targets: dict[ast.AST, frozenset[Hashable]] = {}
    for op in derived:
        if op.opcode is Opcode.STORE:
            *accesses, owner = op.operands[0].access_chain
            selectors = [owner, *(key for access in accesses for key in access.operands[1:])]
        elif op.is_call("tx.pay_in", "tx.pay_out", "tx.mint"):
            selectors = [argument for argument in op.inputs if argument not in derived]
        else:
            continue
        keys = tuple(selector.key for selector in selectors)
        targets[op.node] = targets.get(op.node, frozenset()) | {keys}
    return dict(targets)


def _is_repeated_accrual(first: TracedOperation, second: TracedOperation) -> bool:
    first_invocation, first_node = _find_reader(first)
    second_invocation, second_node = _find_reader(second)
    if first_node is not second_node or first_invocation is second_invocation:
        return False
    result = second_invocation.result
    if result and result in _collect_derived(second) and not _list_running_totals(result):
        helper_call = second_invocation.call_nodes
        if any(use.invocation.call_nodes[: len(helper_call)] != helper_call for use in result.uses):
            return False  # the caller uses the count too
    targets = _collect_targets(first)
    return all(targets.get(node, keys) == keys for node, keys in _collect_targets(second).items())


def find_second_reads(paths: Sequence[SourcePath]) -> Iterator[Doubt]:
    """Yield each read of a method that is 0, unless it only repeats an accrual.

    It is a flaw if it is 0 on all paths. Otherwise, the paths with two reads may be impossible.
    """
    reads_by_path = list(filter(None, map(_list_reads, paths)))
    first_nodes = {_find_reader(reads[0])[1] for reads in reads_by_path}
    for first, *others in reads_by_path:
        for read in others:
            if read.uses and not _is_repeated_accrual(first, read):
                invocation, node = _find_reader(read)
                yield (Doubt if node in first_nodes else Flaw)(
                    invocation.locate(node),
                    "`tx.blocks_since_last` is 0 here, because an earlier read in the same call "
                    f"({location.format_location(*first.line)}) has reset it",
                    "read it once, with `blocks = tx.blocks_since_last`, and use `blocks` "
                    "everywhere. To pass it from `before` to an action, store it in a field",
                )


def collect_changes_without_read(paths: Iterable[SourcePath]) -> set[str]:
    """Return the parts of the state that some path changes without resetting the count."""
    changes = set[str]()
    for path in (path for path in paths if not _list_reads(path)):
        for op in path.operations:
            if op.opcode is Opcode.STORE:
                changes.add(op.operands[0].field_name)
            elif op.is_call(*_PAYMENTS):
                changes |= {"holds", "shares"}
    return changes - {""}


def find_skipped_reads(
    paths: Sequence[SourcePath], written_fields: Collection[str], unread_changes: set[str]
) -> Iterator[Doubt]:
    """Yield each test of the app's state that decides whether an action reads.

    It is a flaw if it depends on `unread_changes`: then a call can enable the read of an old count.
    """
    reading_paths = [path for path in paths if _list_reads(path)]
    reading_sides = {side for path in reading_paths for side in path.sides.items()}
    for path in (path for path in paths if not _list_reads(path)):
        for other in reading_paths:
            sites = [
                site for site, side in path.sides.items() if other.sides.get(site, side) != side
            ]
            if len(sites) != 1 or (sites[0], path.sides[sites[0]]) in reading_sides:
                continue
            branch = path.branches[sites[0]]
            names = {op.name for op in collect_inputs(branch) if op.opcode is not Opcode.PARAMETER}
            if names & {*written_fields, "holds", "shares"} and not names & _CLOCKS:
                yield (Flaw if names & unread_changes else Doubt)(
                    branch.line,
                    "this test can skip the read of `tx.blocks_since_last`. Only a read resets "
                    "the count, so the next read includes the skipped blocks",
                    "write `blocks = tx.blocks_since_last` above the test, and use `blocks`",
                )


def _belongs_to_one_user(value: TracedOperation, code: AppCode) -> bool:
    """Return whether this reads a coin parameter, or a map entry that the caller selects."""
    classes: Any = code.classes
    if value.opcode is Opcode.ITEM or value.is_call("get", "pop", "setdefault"):
        container = value.receiver or next(iter(value.operands), value)
        return container.field_name in get_maps(classes[0]) and any(
            op.opcode is Opcode.PARAMETER or op.name == "sender" for op in collect_inputs(value)
        )
    if value.opcode is Opcode.ATTRIBUTE or value.is_call("holds"):
        is_of_parameter = (value.receiver or value).access_chain[-1].opcode is Opcode.PARAMETER
        return is_of_parameter and any(value.name in {"holds", *get_fields(c)} for c in classes[1:])
    return False


def find_counts_per_user(path: SourcePath, code: AppCode) -> Iterator[Doubt]:
    """Yield a warning where the count is first applied to a single coin or map entry."""
    for read in _list_reads(path)[:1]:
        derived = _collect_derived(read)
        for op in path.operations:
            if op not in derived or op.name not in {"Add", "Sub", "Mult", "mul_div"}:
                continue
            others = (collect_inputs(operand) for operand in op.operands if operand not in derived)
            if any(_belongs_to_one_user(value, code) for inputs in others for value in inputs):
                yield Doubt(
                    op.line,
                    "`tx.blocks_since_last` is applied to one coin or map entry, but the whole app "
                    "has one count: this call resets it for all others",
                    "store `tx.height` in the coin or the entry as `since`, and use "
                    "`max(tx.height, since) - since`; or grow one index for all users in `before`",
                )
                break
