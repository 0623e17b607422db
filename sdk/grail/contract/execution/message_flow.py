"""Follows a formatted text through an app's source, to show that no rule depends on its digits.

A trace has a value's name in place of its digits, and cannot see all uses of a string. So any use
that is not listed here keeps the ban on formatting.
"""

from __future__ import annotations

import ast
import builtins
import inspect
from collections.abc import Collection, Iterator
from types import FunctionType

from grail.contract.app_class.utxo_classes import is_view_method
from grail.contract.datatypes.declarations.app_code import AppCode
from grail.contract.datatypes.declarations.methods import is_action
from grail.contract.execution.debug.printed_effects import EffectFinder, has_alias
from grail.contract.reflection import source

_PLAIN_DECORATORS = frozenset({"staticmethod", "classmethod", "property"})
_TEXT_OPERATORS = frozenset({"__add__", "__radd__", "__getattr__", "__getattribute__"})


class MessageFlow:
    """Judges the texts of one app. `messages` has the nodes of its messages and prints."""

    def __init__(self, code: AppCode, messages: Collection[ast.AST]) -> None:
        self._code = code
        self._messages = messages
        self._functions = {
            node: function
            for function in code.functions
            if (tree := source.parse_function(function))
            for node in ast.walk(tree)
        }
        self._parents = {
            part: node for node in self._functions for part in ast.iter_child_nodes(node)
        }

    def is_only_message(self, text: ast.AST) -> bool:
        """Return whether no code looks into a text."""
        if any(function.__name__ in _TEXT_OPERATORS for function in self._code.functions):
            return False  # `a + text` or `getattr(a, text)` may run code of the app
        whole = parent if isinstance(parent := self._parents.get(text), ast.BinOp) else text
        is_never_empty = not isinstance(whole, ast.Call) and any(
            isinstance(part, ast.Constant) and part.value for part in ast.iter_child_nodes(whole)
        )
        carriers = [text]
        for node in carriers:
            if self._stays_in_message(node) or (is_never_empty and self._asks_for_message(node)):
                continue
            if (onward := self._follow(node)) is None:
                return False
            carriers += (each for each in onward if each not in carriers)
        return True

    def _stays_in_message(self, node: ast.AST) -> bool:
        """Return whether a node is a whole message, or a part of one that decides nothing."""
        message = node
        while (parent := self._parents.get(message)) and parent in self._messages:
            message = parent
        if message is node:
            return node in self._messages
        match parent:
            case ast.keyword() | ast.Call(ast.Attribute()):
                return False  # each call computes the message of `tx.require`, and may fail in it
        finder = EffectFinder(self._code)
        return not any(
            isinstance(part, ast.NamedExpr)
            or finder.find_node_effect(self._functions[node], part, in_print=False)
            for part in ast.walk(message)
        )

    def _asks_for_message(self, node: ast.AST) -> bool:
        match self._parents.get(node):
            case ast.If() | ast.UnaryOp() | ast.Compare(comparators=[ast.Constant(None | "")]):
                return isinstance(node, ast.Name)
        return False

    def _follow(self, node: ast.AST) -> list[ast.AST] | None:
        """Return the nodes that get the text next, or None for a use that may look into it."""
        match parent := self._parents.get(node):
            case ast.Assign([ast.Name(name)]) | ast.AnnAssign(ast.Name(name)):
                return self._list_reads(self._functions[node], name)
            case ast.AugAssign(ast.Name(name), ast.Add()) | ast.Call(
                ast.Attribute(ast.Name(name), "append")
            ):
                function = self._functions[node]
                return self._list_reads(function, name) if self._is_own(function, name) else None
            case ast.Return():
                return self._list_references(parent)
            case ast.Call(callee) if callee is node:
                return [parent]
            case ast.IfExp(test) if test is not node:
                return [parent]
            case (
                ast.BinOp(op=ast.Add())
                | ast.JoinedStr()
                | ast.FormattedValue()
                | ast.List()
                | ast.Tuple()
                | ast.ListComp()
                | ast.GeneratorExp()
                | ast.keyword()
                | ast.Call(ast.Attribute(ast.Constant(), "join"))
            ):
                return [parent]
            case ast.Call(ast.Name(name)) if name.endswith("Error") and name in vars(builtins):
                return [parent]
            case ast.Expr() | ast.Attribute(attr="append"):
                return []
            # No attribute has the name that a trace formats from a runtime value, so these fail.
            case ast.Call(ast.Name("getattr"), [_, key]) | ast.Call(
                ast.Name("setattr"), [ast.Name("self"), key, _]
            ) if key is node:
                return []
            case ast.Call():
                return self._enter_helper(parent, node)
        return None

    def _iter_names(self, function: FunctionType, name: str) -> Iterator[ast.Name]:
        tree = source.parse_function(function)
        nodes = ast.walk(tree) if tree else ()
        return (node for node in nodes if isinstance(node, ast.Name) and node.id == name)

    def _list_reads(self, function: FunctionType, name: str) -> list[ast.AST]:
        return [each for each in self._iter_names(function, name) if isinstance(each.ctx, ast.Load)]

    def _is_own(self, function: FunctionType, name: str) -> bool:
        """Return whether a variable gets only new lists and texts, which have no other name."""
        stores = (n for n in self._iter_names(function, name) if isinstance(n.ctx, ast.Store))
        writes = [each for n in stores if not isinstance(each := self._parents[n], ast.AugAssign)]
        is_parameter = name in inspect.signature(function, follow_wrapped=False).parameters
        if is_parameter or any(len(getattr(each, "targets", ())) > 1 for each in writes):
            return False
        literals = ast.List | ast.Constant | ast.JoinedStr
        return bool(writes) and all(isinstance(getattr(w, "value", None), literals) for w in writes)

    def _list_references(self, result: ast.Return) -> list[ast.AST] | None:
        """Return the nodes that name the function with this `return`, if only they can call it."""
        function = self._functions[result]
        tree: ast.AST = result
        while not isinstance(tree, ast.FunctionDef | ast.AsyncFunctionDef):
            tree = self._parents[tree]
        member = getattr(self._code.app, tree.name, None)
        if (
            is_action(member)
            or is_view_method(tree.name, member)
            or not _PLAIN_DECORATORS.issuperset(map(ast.unparse, tree.decorator_list))
            or self._code.has_dynamic_lookup
            or has_alias(self._code, function)
        ):
            return None
        return [n for n in self._parents if getattr(n, "attr", getattr(n, "id", "")) == tree.name]

    def _enter_helper(self, call: ast.Call, argument: ast.AST) -> list[ast.AST] | None:
        """Return the reads of the parameter that gets an argument."""
        members = EffectFinder(self._code).list_members(self._functions[call], call.func)
        helper = source.unwrap_function(members[0]) if len(members) == 1 else None
        tree = source.parse_function(helper) if helper and helper in self._code.functions else None
        if not helper or not isinstance(tree, ast.FunctionDef):
            return None
        decorators = set(map(ast.unparse, tree.decorator_list))
        has_wrapper = not decorators <= _PLAIN_DECORATORS
        if has_wrapper or any(isinstance(each, ast.Starred) for each in call.args):
            return None
        names = [each.arg for each in (*tree.args.posonlyargs, *tree.args.args)]
        if names[:1] in (["self"], ["cls"]) and ast.unparse(call.func) == f"self.{tree.name}":
            del names[0]
        elif "." in helper.__qualname__.split("<locals>.")[-1] and "staticmethod" not in decorators:
            return None  # it may or may not be bound
        parameters = dict[ast.AST, str | None](zip(call.args, names, strict=False))
        if not tree.args.kwarg:
            parameters.update((keyword, keyword.arg) for keyword in call.keywords)
        return self._list_reads(helper, name) if (name := parameters.get(argument)) else None
