"""Applies all rules to an app's methods. The rules that need no module of their own are here."""

from __future__ import annotations

import ast
import inspect
from collections.abc import Iterator
from typing import Any

from grail.contract.app_class.utxo_classes import (
    get_actions,
    get_class_attributes,
    get_view_methods,
)
from grail.contract.checks.departures import elapsed_blocks, quotients
from grail.contract.checks.departures.operations import (
    Opcode,
    SourcePath,
    TracedOperation,
    collect_reachable,
)
from grail.contract.checks.departures.source_paths import Trees, list_source_paths
from grail.contract.checks.function_values import collect_field_types, read_declared_types
from grail.contract.datatypes.declarations.app_code import AppCode
from grail.contract.datatypes.values import Signed
from grail.contract.language.doubts import Doubt, Flaw
from grail.contract.reflection import source
from grail.contract.reflection.instructions import summarize_bytecode


def find_departures(code: AppCode) -> Iterator[Doubt]:
    """Yield a warning for each line that probably relies on Python's meaning."""
    trees = _parse_functions(code)
    # Several paths may give different reasons for the same advice.
    warnings: dict[object, Doubt] = {}
    for warning in _apply_rules(code, trees) if trees else ():
        key = warning.line, warning.hint
        if key not in warnings or isinstance(warning, Flaw):
            warnings[key] = warning
    yield from warnings.values()


def list_actions_paying_both_ways(code: AppCode) -> list[str]:
    """Return the actions whose source has both `pay_in` and `pay_out`."""
    app: Any = code.app
    return [
        name for name in get_actions(app) if _uses_attributes(code, name, {"pay_in", "pay_out"})
    ]


def find_exact_refunds(
    code: AppCode, action: str
) -> Iterator[tuple[TracedOperation, TracedOperation]]:
    """Yield an action's only two payments of a token, if they cancel. A trace finds more."""
    for path in list_source_paths(code, _parse_functions(code), action):
        payments_by_token: dict[int, list[TracedOperation]] = {}
        for op in path.operations:
            token = op.get_argument(0, "token")
            if token and op.is_call("tx.pay_in", "tx.pay_out", "tx.leave", "tx.buy_shares"):
                payments_by_token.setdefault(token.key, []).append(op)
        for payments in payments_by_token.values():
            payments.sort(key=lambda op: op.name)
            if [op.name for op in payments] != ["tx.pay_in", "tx.pay_out"]:
                continue
            pay_in, pay_out = payments
            has_same_arguments = [a.key for a in pay_in.inputs] == [a.key for a in pay_out.inputs]
            if has_same_arguments and pay_in.get_argument(2, "to") is None:
                yield pay_in, pay_out


def _parse_functions(code: AppCode) -> Trees:
    return {f: tree for f in code.functions if (tree := source.parse_function(f))}


def _is_division(node: ast.AST) -> bool:
    name = getattr(node, "id", None) or getattr(node, "attr", None)
    return isinstance(node, ast.FloorDiv) or name in {"divmod", "mul_div"}


def _uses_attributes(code: AppCode, method: str, names: set[str]) -> bool:
    functions = code.find_called_functions(method, "before")
    return not names.difference(*(summarize_bytecode(f.__code__).attributes for f in functions))


def _apply_rules(code: AppCode, trees: Trees) -> Iterator[Doubt]:
    app: Any = code.app
    nodes = [node for tree in trees.values() for node in ast.walk(tree)]
    has_inversion = any(isinstance(node, ast.Invert) for node in nodes)
    needs_all_methods = has_inversion or code.uses("blocks_since_last", "buy_shares")
    if not needs_all_methods and not (code.uses("pay_in") and any(map(_is_division, nodes))):
        return
    views = dict(get_view_methods(app))
    for name, member in get_class_attributes(app).items():
        if isinstance(member, property) and member.fget and not name.startswith("_"):
            views[name] = member.fget
    view_functions = set(map(inspect.unwrap, views.values()))
    methods = {"start": app.start, **get_actions(app), **(views if has_inversion else {})}
    paths_by_method = {
        name: list_source_paths(code, trees, name)
        for name in methods
        if needs_all_methods or _uses_attributes(code, name, {"pay_in"})
    }
    action_paths = [path for name in get_actions(app) for path in paths_by_method.get(name, ())]
    unread_changes = elapsed_blocks.collect_changes_without_read(action_paths)
    written_fields = {
        op.operands[0].field_name
        for path in action_paths
        for op in path.operations
        if op.opcode is Opcode.STORE
    }
    field_types = collect_field_types(code)
    for name, paths in paths_by_method.items():
        types = *field_types.items(), *read_declared_types(methods[name]).items()
        signed_names = {variable for variable, type_ in types if type_ is Signed}
        yield from elapsed_blocks.find_skipped_reads(paths, written_fields - {""}, unread_changes)
        yield from elapsed_blocks.find_second_reads(paths)
        for path in paths:
            yield from elapsed_blocks.find_counts_per_user(path, code)
            yield from quotients.find_rounding_mistakes(path, view_functions, signed_names)
            yield from _find_overbooked_deposits(path)
            yield from _find_inverted_bools(path)


def _find_overbooked_deposits(path: SourcePath) -> Iterator[Doubt]:
    for purchase in (op for op in path.operations if op.is_call("tx.buy_shares")):
        token = purchase.get_argument(0, "token")
        amount = purchase.get_argument(1, "amount")
        if not token or not amount:
            continue
        for total in (op for op in path.operations if op.operator == "Add"):
            if amount.key not in (operand.key for operand in total.operands):
                continue
            if any(
                op.opcode is Opcode.STORE for op in collect_reachable(total, lambda op: op.uses)
            ):
                token_text = (
                    token.name if token.opcode is Opcode.PARAMETER else ast.unparse(token.node)
                )
                balance = f"self.holds({token_text})"
                yield Doubt(
                    total.line,
                    "this adds the whole amount of tx.buy_shares, which takes only the price of "
                    "whole shares. So the app records more than it gets",
                    f"write `held = {balance}` above tx.buy_shares, and add `{balance} - held` "
                    "below it",
                )


def _is_python_bool(test: TracedOperation) -> bool:
    if test.operator in {"Eq", "NotEq"}:
        return any(
            side.opcode is Opcode.COLLECTION or isinstance(side.constant, tuple | list)
            for side in test.operands
        )
    if test.operator in {"BitAnd", "BitOr", "BitXor"}:
        return all(map(_is_python_bool, test.operands))
    return (
        test.operator in {"In", "NotIn", "Is", "IsNot", "Not"}
        or (test.is_call("any", "all", "bool", "isinstance") and test.receiver is None)
        or type(test.constant) is bool
    )


def _find_inverted_bools(path: SourcePath) -> Iterator[Doubt]:
    for op in (op for op in path.operations if op.operator == "Invert"):
        if _is_python_bool(op.operands[0]):
            assert isinstance(op.node, ast.UnaryOp)
            yield Flaw(
                op.line,
                f"`{ast.unparse(op.node)}` is always true: its operand is Python's own bool, "
                "which `~` turns into -1 or -2",
                f"write `(not ({ast.unparse(op.node.operand)}))`",
            )
