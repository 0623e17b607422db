"""Finds the rules in an app's source, and compiles its code without each of them, for the audit.

A rule is an `assert`, a call such as `tx.require(..)`, or an assignment to a field or a map. Each
side of an `and`, the condition of an `if`, and the limit in a `min` or `max` are rules too. An
assignment to a local variable is not a rule.
"""

from __future__ import annotations

import ast
from collections.abc import Collection, Iterator, Sequence
from copy import copy, deepcopy
from dataclasses import dataclass, field
from functools import partial
from pathlib import PurePath
from types import CodeType, FunctionType
from typing import Any, NamedTuple

from grail.contract.app_class.utxo_classes import (
    MainUtxo,
    collect_app_code,
    get_actions,
    get_maps,
    get_view_methods,
)
from grail.contract.datatypes.declarations.app_code import AppCode
from grail.contract.execution.debug import printing
from grail.contract.execution.debug.printed_effects import replace_results, split_conditional
from grail.contract.execution.tracer_checks import endless_loops
from grail.contract.reflection import source
from grail.contract.reflection.instructions import iter_code_objects
from grail.contract.reflection.source_text import differs_from_file, format_reload_hint
from grail.contract.reflection.traced_code import CodeReplacements
from grail.errors import InvalidInput

MAX_RULE_LENGTH = 70
"""Maximum number of characters of a rule in a report."""


class Mutation(NamedTuple):
    """A node in the syntax tree of some functions with the same code, and its replacement."""

    functions: Sequence[FunctionType]
    tree: ast.FunctionDef
    old: ast.AST
    new: ast.AST


@dataclass(frozen=True, eq=False)
class Rule:
    """One rule: its file and line, its source text, and the app's code without the rule.

    `name` is the only action or hook that runs the rule, or else the rule's function. A condition
    can be removed in two ways: by making it always true, or always false. `without` has each way.
    """

    name: str
    file: str
    line: int
    last_line: int
    text: str
    without: tuple[CodeReplacements, ...]
    mutations: tuple[Mutation, ...] = field(default=(), repr=False)
    """The change to the source for each item of `without`."""

    def __getstate__(self) -> dict[str, Any]:
        """Leave out the code, which `pickle` rejects. Only a running audit needs it."""
        return vars(self) | {"without": (), "mutations": ()}

    @property
    def place(self) -> str:
        """File and line, as in errors."""
        return f"{PurePath(self.file).name}:{self.line}"


def find_rules(app: type[MainUtxo]) -> list[Rule]:
    """Return all rules of an app and of the functions that it calls, sorted by file and line."""
    code = collect_app_code(app)
    maps = get_maps(app)
    called = {
        name: code.find_called_functions(name) for name in (*source.APP_HOOKS, *get_actions(app))
    }
    # an invariant may ask these after any step
    view_functions = code.find_called_functions(*get_view_methods(app))
    copies: dict[tuple[str, CodeType], list[FunctionType]] = {}  # a decorator makes several
    for function in _find_rule_functions(code):
        own = printing.get_original_code(function.__code__)
        copies.setdefault((own.co_filename, own), []).append(function)
    app_rules: list[Rule] = []
    for (_, own), functions in copies.items():
        callers = [name for name in called if any(each in called[name] for each in functions)]
        has_one = len(callers) == 1 and not any(each in view_functions for each in functions)
        app_rules += _extract_rules(callers[0] if has_one else own.co_name, functions, maps)
    return sorted(app_rules, key=lambda rule: (rule.file, rule.line))


def _find_rule_functions(code: AppCode) -> Iterator[FunctionType]:
    """Yield the functions that may have rules. A constructor only sets its object up."""
    printing.install_print_guards(code)
    printed = printing.find_debug_only_functions(code.named)
    app: Any = code.app
    called = code.find_called_functions(
        *source.APP_HOOKS, *get_actions(app), *get_view_methods(app)
    )
    methods = [
        f
        for f, owner in code.named.items()
        if owner and source.get_static_attribute(owner, f.__name__) is f
    ]
    for function in dict.fromkeys([*methods, *called]):
        own = function.__code__
        is_python = source.is_foreign(function.__globals__.get("__name__", ""), own.co_filename)
        is_setup = own.co_name in {"<lambda>", "__init__", "__post_init__", "__new__"}
        # `_parse_function` raises.
        is_needed = code.named.get(function) or source.parse_function(function)
        if is_needed and not (is_python or is_setup or function in printed):
            yield function


# ---------------------------------------------------------------------- reading the source


def _extract_rules(
    name: str, functions: Sequence[FunctionType], maps: Collection[str]
) -> Iterator[Rule]:
    """Yield the rules of some functions that have the same code."""
    function = functions[0]
    tree = _parse_function(function)
    _DebugCallRemover(printing.find_skipped_nodes(function, tree)).visit(tree)
    ast.fix_missing_locations(tree)  # a rule's line may be that of a node that replaces debug code
    for node in ast.walk(tree):
        if _calls_wrapped(node, function):
            continue
        for place, text, changes in _mutate_node(node, maps):
            mutations = tuple(
                Mutation(functions, tree, node, _keep_walrus_assignments(node, change))
                for change in changes
            )
            without = tuple(compile_mutations([mutation]) for mutation in mutations)
            words = " ".join(text.split())
            label = words if len(words) <= MAX_RULE_LENGTH else f"{words[: MAX_RULE_LENGTH - 3]}..."
            last = place.end_lineno or place.lineno
            yield Rule(
                name, function.__code__.co_filename, place.lineno, last, label, without, mutations
            )


def _calls_wrapped(node: ast.AST, function: FunctionType) -> bool:
    """Return whether this is the statement with which a decorator runs its method."""
    match node:
        case ast.Expr(ast.Call(ast.Name(name))) if hasattr(function, "__wrapped__"):
            return source.resolve_name(function, name) is vars(function)["__wrapped__"]
    return False


def _parse_function(function: FunctionType) -> ast.FunctionDef:
    """Return the function's syntax tree without decorators and types.

    Raises `InvalidInput` if the source is not available.
    """
    tree = deepcopy(source.parse_function(function))
    if not isinstance(tree, ast.FunctionDef):
        is_edited = differs_from_file(function)
        hint = format_reload_hint(function.__module__) if is_edited else "save the app in a file"
        raise InvalidInput(f"the source of {function.__qualname__} is not available", hint=hint)
    tree.decorator_list = []
    tree.returns = None
    for node in ast.walk(tree.args):
        if isinstance(node, ast.arg):
            node.annotation = None
    # placeholders: the function keeps its own defaults
    tree.args.defaults = [ast.Constant(None) for _ in tree.args.defaults]
    tree.args.kw_defaults = [node and ast.Constant(None) for node in tree.args.kw_defaults]
    return tree


RuleMutation = tuple[Any, str, Sequence[ast.AST]]
"""A rule that `_mutate_node` found in a syntax node: the part of the node that has the rule's line
number, the rule's text, and replacements for the node that lack the rule."""


def _mutate_node(node: ast.AST, maps: Collection[str]) -> Iterator[RuleMutation]:
    """Yield the rules in a node, each with versions of the node without the rule."""
    match node:
        case ast.Expr(value=ast.Call(func=ast.Attribute(value=ast.Name(id="tx"), attr="emit"))):
            pass  # an event protects nothing
        case (
            ast.Assign(targets=[ast.Subscript(value=ast.Attribute(attr=name))], value=value)
            | ast.AugAssign(target=ast.Subscript(value=ast.Attribute(attr=name)), value=value)
        ) if name in maps:
            yield node, ast.unparse(node), [_keep_side_effects([value])]
        case ast.Expr(value=ast.Call(args=args, keywords=keywords)):
            yield (
                node,
                ast.unparse(node),
                [_keep_side_effects([*args, *(keyword.value for keyword in keywords)])],
            )
        case ast.Delete(targets=[ast.Subscript(value=ast.Attribute(attr=name))]) if name in maps:
            yield node, ast.unparse(node), [ast.Pass()]
        case ast.Assert():
            yield node, ast.unparse(node), [ast.Pass()]
        case ast.Assign(targets=[ast.Attribute()], value=value):
            yield node, ast.unparse(node), [_keep_side_effects([value])]
        case ast.AugAssign(target=ast.Attribute(), value=value):
            yield node, ast.unparse(node), [_keep_side_effects([value])]
        case ast.If(test=test, body=[ast.Raise() as refusal], orelse=orelse):  # as an `assert`
            lines = ast.Pass(lineno=test.lineno, end_lineno=refusal.end_lineno)
            yield lines, f"if {ast.unparse(test)}", [_make_block(orelse)]
        case ast.If(test=test, body=body, orelse=orelse):
            yield test, f"if {ast.unparse(test)}", [_make_block(body), _make_block(orelse)]
        case ast.IfExp(test=test, body=yes, orelse=no):
            yield test, f"if {ast.unparse(test)}", [yes, no]
        case ast.BoolOp(op=ast.And(), values=sides):
            for i, side in enumerate(sides):
                if isinstance(side, ast.Tuple):  # what remains of a printed operand
                    continue
                rest = _omit_item(sides, i)
                others = rest[0] if len(rest) == 1 else ast.BoolOp(ast.And(), rest)
                yield side, ast.unparse(side), [others]
        case ast.BinOp(op=ast.BitAnd(), left=left, right=right) if not _is_number(node):
            yield left, ast.unparse(left), [right]
            yield right, ast.unparse(right), [left]
        case ast.Compare(left=left, ops=[first, second], comparators=[middle, right]):
            lower = ast.Compare(left, [first], [middle])
            upper = ast.Compare(middle, [second], [right])
            yield left, ast.unparse(lower), [upper]
            yield right, ast.unparse(upper), [lower]
        case ast.Call():
            yield from _mutate_call(node)


def _is_number(node: ast.expr) -> bool:
    """Return whether the syntax shows that an operand of `&` is a number, and so no rule."""
    match node:
        case ast.BinOp(op=ast.BitAnd() | ast.BitOr() | ast.BitXor(), left=left, right=right):
            return _is_number(left) or _is_number(right)
        case ast.UnaryOp(op=ast.Invert(), operand=operand):
            return _is_number(operand)
        case ast.Name(id=name) | ast.Attribute(attr=name):
            return name.isupper()
    return isinstance(node, ast.BinOp) or type(getattr(node, "value", None)) is int


def _mutate_call(call: ast.Call) -> Iterator[RuleMutation]:
    keywords = call.keywords
    match call.func, call.args:
        case ast.Name(id="where"), [test, yes, no]:
            yield test, ast.unparse(call), [yes, no]
        case ast.Name(id="min" | "max"), [_, _, *_]:
            yield call, ast.unparse(call), call.args
        case ast.Attribute(attr="pay_in" | "pay_out"), _:
            for i, keyword in enumerate(keywords):
                if keyword.arg in {"to", "out_of"}:
                    rest = ast.Call(call.func, call.args, _omit_item(keywords, i))
                    yield keyword, ast.unparse(keyword), [rest]
        case ast.Attribute(attr="open"), [coin, ast.Dict(keys=keys, values=values)]:
            for i, (key, value) in enumerate(zip(keys, values, strict=True)):
                held = ast.Dict(_omit_item(keys, i), _omit_item(values, i))
                text = ast.unparse(ast.Dict([key], [value]))
                yield value, text, [ast.Call(call.func, [coin, held], keywords)]


def _keep_walrus_assignments(old: ast.AST, new: ast.AST) -> ast.AST:
    """Return `new`, after those assignments by `:=` in `old` that it lacks."""
    new_nodes = list(ast.walk(new))
    inside = ast.walk(old.test if isinstance(old, ast.If | ast.IfExp) else old)
    lost: list[ast.expr] = [
        n for n in inside if isinstance(n, ast.NamedExpr) and n not in new_nodes
    ]
    if not lost:
        return new
    if isinstance(new, ast.expr):
        return ast.Subscript(ast.Tuple([*lost, new], ast.Load()), ast.Constant(-1), ast.Load())
    assert isinstance(new, ast.stmt)
    return _make_block([*map(ast.Expr, lost), new])


def _omit_item[T](items: list[T], i: int) -> list[T]:
    return items[:i] + items[i + 1 :]


def _keep_side_effects(values: Sequence[ast.expr]) -> ast.stmt:
    """Return what remains of a removed statement: its expressions that call a method of `tx`."""
    effects = [value for value in values if any(map(_is_tx_call, ast.walk(value)))]
    return ast.Expr(ast.Tuple(effects, ast.Load())) if effects else ast.Pass()


def _is_tx_call(node: ast.AST) -> bool:
    """Return whether this is a call such as `tx.burn(..)`."""
    match node:
        case ast.Call(func=ast.Attribute(value=ast.Name(id="tx"))):
            return True
    return False


def _make_block(body: Sequence[ast.stmt]) -> ast.stmt:
    return ast.If(ast.Constant(value=True), list(body) or [ast.Pass()], [])


def _copy_with_replacements(node: Any, replacements: dict[ast.AST, ast.AST]) -> Any:
    """Copy a syntax tree. Each replacement is used up, since it may contain the old node."""
    if isinstance(node, list):
        return [_copy_with_replacements(item, replacements) for item in node]
    if not isinstance(node, ast.AST):
        return node
    while node in replacements:
        node = replacements.pop(node)
    duplicate = copy(node)
    for name, child in ast.iter_fields(node):
        setattr(duplicate, name, _copy_with_replacements(child, replacements))
    return duplicate


class _DebugCallRemover(ast.NodeTransformer):
    """Takes out prints and breakpoints, which are no rules."""

    def __init__(self, looks: Collection[ast.AST]) -> None:
        self._looks = looks

    def visit(self, node: ast.AST) -> Any:
        if isinstance(getattr(node, "ctx", None), ast.Store):  # a loop that stays needs its target
            return self.generic_visit(node)
        if node in self._looks and isinstance(node, ast.stmt | ast.expr):
            return ast.Pass() if isinstance(node, ast.stmt) else ast.Constant(None)
        if isinstance(node, ast.Call) and getattr(node.func, "id", "") == "print":
            effects = list(self._iter_kept_parts(node)) if node.func in self._looks else node.args
            node = ast.copy_location(ast.Tuple(effects, ast.Load()), node)
        return self.generic_visit(node)

    def _pack_kept_parts(self, result: ast.expr) -> ast.expr:
        return ast.Tuple(list(self._iter_kept_parts(ast.Expr(result))), ast.Load())

    def _iter_kept_parts(self, node: ast.AST) -> Iterator[ast.expr]:
        """Yield the largest expressions inside a node that have no debug code."""
        for child in ast.iter_child_nodes(node):
            parts = (part for part in ast.walk(child) if isinstance(part, ast.expr))
            is_printed = isinstance(child, ast.JoinedStr | ast.FormattedValue)
            conditions, results = split_conditional(child, lambda each: each not in self._looks)
            if (
                conditions
                and isinstance(child, ast.expr)
                and not any(each in self._looks for each in conditions)
            ):
                replace_results(child, results, self._pack_kept_parts)
                yield (
                    ast.List([ast.Starred(child, ast.Load())], ast.Load())
                    if isinstance(child, ast.GeneratorExp)
                    else child
                )
            elif is_printed or any(part in self._looks for part in parts):
                yield from self._iter_kept_parts(child)
            elif isinstance(child, ast.expr):
                yield child


def compile_mutations(mutations: Sequence[Mutation]) -> CodeReplacements:
    """Return the code of each function that these mutations change."""
    codes: dict[FunctionType, CodeType] = {}
    for tree, functions in {each.tree: each.functions for each in mutations}.items():
        replacements: dict[ast.AST, ast.AST] = {}
        for _, _, old, new in mutations:
            # Two rules share a node if they are sides of one condition, which then goes entirely.
            is_shared = old in replacements and isinstance(old, ast.expr)
            replacements[old] = ast.Constant(value=True) if is_shared else new
        mutant = ast.fix_missing_locations(_copy_with_replacements(tree, replacements))
        codes |= dict.fromkeys(functions, _compile_mutant(mutant, functions[0]))
    return codes


def _compile_mutant(tree: ast.FunctionDef, function: FunctionType) -> CodeType:
    """Compile a function's changed tree. Without a rule, a loop may never end."""
    own = function.__code__
    compile_tree = partial(_compile_with_closure, own)
    if endless_loops.find_unbounded_loops([function]):
        return endless_loops.compile_with_loop_timeouts(tree, own, compile_tree)
    return compile_tree(tree)


def _compile_with_closure(original: CodeType, tree: ast.FunctionDef) -> CodeType:
    """Compile a function so that it takes the same closure as its own code."""
    free = [ast.Expr(ast.Name(name, ast.Load())) for name in original.co_freevars]
    changed = copy(tree)
    changed.body = [*tree.body, ast.Return(), *free]
    parameters = ast.arguments([], list(map(ast.arg, original.co_freevars)), None, [], [], None, [])
    owner = original.co_qualname.split(".")[-2:-1]  # its name is part of each `self.__private`
    name = "___" + "".join(filter(str.isidentifier, owner))  # must not hide the class itself
    inside = ast.ClassDef(name, [], [], [changed], [])
    module = ast.Module([ast.FunctionDef("_", parameters, [inside], [])], [])
    code = compile(ast.fix_missing_locations(module), original.co_filename, "exec")
    # after the module, the function and the class around it
    return list(iter_code_objects(code))[3]
