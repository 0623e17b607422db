"""Checks an app's source for Python code that cannot work in an app, before any of it runs.

The compiler runs a method on symbolic values, which overload Python's operators to record them.
`is`, `isinstance` and `case True` cannot be overloaded. Nor does the compiler notice that a method
ignores the result of a comparison. A rule in such a form would have no effect.

So only the forms in `SUPPORTED_SYNTAX` are allowed. Any other form raises an error with its line
and a suggestion.
"""

from __future__ import annotations

import ast
import builtins
from collections.abc import Iterator, Mapping
from types import FunctionType
from typing import NoReturn

from grail.contract.app_class.utxo_classes import Pooled, Sats, collect_app_code, is_action, place
from grail.contract.datatypes.declarations.app_code import AppCode
from grail.contract.edition import Correction
from grail.contract.execution.debug import printing
from grail.contract.language.doubts import Doubt
from grail.contract.reflection import source
from grail.contract.reflection.instructions import discards_comparison, summarize_bytecode
from grail.contract.reflection.source_text import differs_from_file, format_reload_hint
from grail.errors import InvalidInput
from grail.runtime.code_origin import (
    Origin,
    find_origin,
)
from grail.zk import location

SUPPORTED_SYNTAX: Mapping[str, tuple[type[ast.AST], ...]] = {
    "numbers, strings, `True`, `False`, `None`, names": (ast.Constant, ast.Name, ast.expr_context),
    "`+ - * // % ** << >> & | ^ ~`, `+=` and the like": (
        *(ast.BinOp, ast.UnaryOp, ast.operator, ast.unaryop, ast.AugAssign),
    ),
    "`== != < <= > >=`, `in`, `not in`, `and`, `or`, `not`": (
        ast.Compare,
        ast.cmpop,
        ast.BoolOp,
        ast.boolop,
    ),
    "`a = b`, `a: U64 = b`, `:=`, `a, b = b, a`": (
        ast.Assign,
        ast.AnnAssign,
        ast.NamedExpr,
        ast.Starred,
    ),
    "`del items[key]`": (ast.Delete,),
    "`if`, `elif`, `else`, `a if b else c`": (ast.If, ast.IfExp),
    "`match` with numbers, strings, names, `|`, `_`, and tuples of these": (
        *(ast.Match, ast.match_case, ast.MatchValue, ast.MatchAs, ast.MatchOr),
        *(ast.MatchSequence, ast.MatchStar, ast.MatchSingleton),
    ),
    "`for`, `while`, `break`, `continue` over a fixed number of things": (
        *(ast.For, ast.While, ast.Break, ast.Continue),
    ),
    "tuples, lists, dicts, their parts, and comprehensions": (
        *(ast.Tuple, ast.List, ast.Dict, ast.Set, ast.Subscript, ast.Slice, ast.comprehension),
        *(ast.ListComp, ast.SetComp, ast.DictComp, ast.GeneratorExp),
    ),
    "`assert`, `raise`, `tx.require(..)`, and calls of methods and functions": (
        *(ast.Assert, ast.Raise, ast.Call, ast.keyword, ast.Attribute, ast.Expr, ast.Pass),
    ),
    "`return`, functions inside a method, `lambda`, `import`": (
        *(ast.Return, ast.FunctionDef, ast.Lambda, ast.arguments, ast.arg, ast.Nonlocal),
        *(ast.Import, ast.ImportFrom, ast.alias),
    ),
}
"""The Python syntax that a method may use. docs/how-to/write-an-app.md lists it."""

_ALLOWED_NODES = tuple(kind for kinds in SUPPORTED_SYNTAX.values() for kind in kinds)

_FORBIDDEN_NODES: Mapping[str, tuple[str, str]] = {
    **dict.fromkeys(
        ("Try", "TryStar"),
        ("`try`, which would swallow a refusal,", "test the case first: if amount > 0: .."),
    ),
    "With": ("`with`", "write the statements without `with`"),
    "Global": ("`global`, whose variable is not on chain,", "use a field of the app"),
    "ClassDef": ("a class inside a method", "write it in the app's class"),
    "Yield": ("`yield`, which makes a generator that nobody would run,", "return a list"),
    "YieldFrom": ("`yield`, which makes a generator that nobody would run,", "return a list"),
    "MatchClass": (
        "`case` with a class, which never matches the compiler's symbolic values,",
        "compare values; for two classes of coins write two actions",
    ),
    "MatchMapping": ("`case` with a dict", "compare values: case 3, or case (3, 5)"),
    "JoinedStr": ("an f-string outside a message", "compare numbers, not their digits"),
    "FormattedValue": ("an f-string outside a message", "compare numbers, not their digits"),
}
"""Forbidden forms that people may try, each with its description and a suggestion."""

_COMPARE_NUMBERS_HINT = "compare numbers, not their digits: 1_000 <= code <= 9_999"

RUNS_ONLY_ONCE = "the call runs only once, when the app is compiled"
"""Why an app cannot ask anything outside itself."""

_FORBIDDEN_BUILTINS: Mapping[str, str] = {
    **dict.fromkeys(
        ("isinstance", "issubclass", "callable"),
        "write one action for each class of coins, or keep the difference in a field",
    ),
    **dict.fromkeys(("str", "repr", "ascii", "format", "bytes"), _COMPARE_NUMBERS_HINT),
    **dict.fromkeys(("id", "hash"), "compare the values themselves"),
    **dict.fromkeys(
        ("eval", "exec", "compile", "open", "input", "globals", "locals", "vars", "dir"),
        f"{RUNS_ONLY_ONCE}: take what you need as a parameter",
    ),
}
"""Built-in functions that cannot see the value of an app's number, each with a suggestion."""

_PURE_MODULES = frozenset(
    {"", "builtins", "collections", "dataclasses", "functools", "itertools", "math", "operator"}
    | {"typing", "types", "abc", "enum", "__main__", "_operator", "_functools", "_collections"}
    | {"copy"}
)
"""Standard modules whose functions only compute."""

_UNSUPPORTED_MODULES = {
    "bisect": "count the items instead: sum(limit <= n for limit in LIMITS)",
    "heapq": "use min, max or sorted",
    "statistics": "compute it with sum, sorted and //",
    **dict.fromkeys(("decimal", "fractions"), "compute with integers: amount * 3 // 100"),
}
"""Standard modules that only compute too, but are refused; each with what to write instead."""

NONDETERMINISTIC_MODULES = frozenset({"random", "secrets", "time", "datetime", "uuid", "os"})
"""Standard modules whose results change from one run to the next."""

_MUTATING_METHODS = frozenset(
    {"append", "extend", "insert", "pop", "remove", "clear", "add", "discard", "update"}
    | {"setdefault", "popitem", "sort", "reverse"}
)
"""Methods that change a list, a set or a dict."""


_FORBIDDEN_OPCODES = {"IS_OP": "`is`", "MATCH_CLASS": "`case` with a class"}
"""Opcodes of forbidden forms, for functions without available source."""


def check_app(app: type[Pooled]) -> list[Doubt]:
    """Raise `InvalidInput`, with the line, for the first syntax that an app may not use.

    This also guards the app's prints and breakpoints, which may use any form. Returns a doubt for
    each function that has no source, and for which that matters, and for misleading forms.
    """
    code = collect_app_code(app)
    doubts = list[Doubt]()
    for _, error in find_errors(code):
        raise error
    for function in _list_compiled_functions(code):
        tree = source.parse_function(function)
        doubts += (
            _find_missing_source_risks(function)
            if tree is None
            else _find_precedence_mistakes(function, tree)
        )
    return [*doubts, *printing.find_unclear_prints(code)]


def find_errors(code: AppCode) -> Iterator[tuple[FunctionType, InvalidInput]]:
    """Yield the function and an error for each line with syntax that an app may not use."""
    printing.install_print_guards(code)
    for function in code.functions:
        if error := _find_unverifiable_rule(function):
            yield function, error
            return  # the other checks would blame the author's text
    for function in _list_compiled_functions(code):
        tree = source.parse_function(function)
        try:
            _check_breakpoints(function)
            if tree is None:
                _check_bytecode(function)
        except InvalidInput as error:
            yield function, error
        errors = [] if tree is None else _FunctionChecker(function, tree, code).find_errors()
        module = function.__globals__.get("__name__", "")
        # `singledispatch` would see a placeholder
        dispatches_on_type = hasattr(function, "dispatch")
        if (errors or dispatches_on_type) and source.is_foreign(
            module, function.__code__.co_filename
        ):
            message = f"{function.__name__} has a decorator of {module} that cannot work in an app"
            errors = [InvalidInput(f"{place(function)}: {message}", hint="write a plain function")]
        yield from ((function, problem) for problem in errors)


def _find_unverifiable_rule(function: FunctionType) -> InvalidInput | None:
    """Return an error if an edit has replaced a function's source, and a rule may be lost in it."""
    if source.parse_function(function) is not None or not differs_from_file(function):
        return None
    bytecode = summarize_bytecode(function.__code__)
    if not (
        bytecode.has_handler
        or bytecode.stored_globals
        or _FORBIDDEN_OPCODES.keys() & bytecode.opnames
        or {*_FORBIDDEN_BUILTINS, "type", "hasattr"}.intersection(bytecode.globals)
        or discards_comparison(function.__code__)
    ):
        return None
    return InvalidInput(
        f"{place(function)}: Python runs another {function.__code__.co_name} than this file has, "
        "and its rules cannot be checked without its source",
        hint=f"{format_reload_hint(function.__module__)}. If this error stays, delete __pycache__",
    )


def _list_compiled_functions(code: AppCode) -> list[FunctionType]:
    """Return the functions that the compiler runs, in the order of their lines."""
    print_only = (
        printing.find_debug_only_functions(code.named)
        if Correction.GUARDED_PRINTS.applies
        else set()
    )
    functions = (function for function in code.named if function not in print_only)
    return sorted(functions, key=lambda f: (f.__code__.co_filename, f.__code__.co_firstlineno))


def _find_precedence_mistakes(function: FunctionType, tree: source.FunctionNode) -> Iterator[Doubt]:
    """Find `a > 1 & b > 2`, which Python reads as `a > (1 & b) > 2`."""
    for node in (child for child in ast.walk(tree) if isinstance(child, ast.Compare)):
        for side in node.comparators[:-1]:
            if isinstance(side, ast.BinOp) and isinstance(side.op, ast.BitAnd | ast.BitOr):
                yield Doubt(
                    (function.__code__.co_filename, node.lineno),
                    f"Python computes `{ast.unparse(side)}` first, and then both comparisons",
                    "put each comparison in parentheses; or give that number a name first",
                )


def _find_missing_source_risks(function: FunctionType) -> Iterator[Doubt]:
    """Yield a warning for each risk that cannot be checked without the function's source."""
    code = function.__code__
    referenced = list(source.iter_referenced_values(function))
    position = (code.co_filename, code.co_firstlineno)
    prefix = f"{code.co_name} has no source"
    if printing.uses_debug_function(code) and printing.find_print_guard(code) is None:
        message = (
            f"{prefix}, so what its `print` computes is part of the app, which gets another id"
        )
        yield Doubt(position, message, "define it in a file or a cell")
    if any(
        callable(value) and source.get_stdlib_module(value) in NONDETERMINISTIC_MODULES
        for value in referenced
    ):
        yield Doubt(
            position,
            f"{prefix}, and may read a clock or chance: {RUNS_ONLY_ONCE}",
            "take a parameter",
        )


def _raise_syntax_error(function: FunctionType, line: int, message: str, hint: str) -> NoReturn:
    file = function.__code__.co_filename
    raise InvalidInput(
        f"{location.place(file, line)}: {message}",
        hint=f"{hint} (docs/how-to/write-an-app.md: which Python works)",
    )


def _check_breakpoints(function: FunctionType) -> None:
    """Reject an unguarded breakpoint, which would stop the compiler instead of a call."""
    code = function.__code__
    has_breakpoint = "breakpoint" in summarize_bytecode(code).globals
    if (
        has_breakpoint
        and printing.find_print_guard(code) is None
        and "breakpoint" not in function.__globals__
    ):
        message = f"{code.co_name} has a breakpoint(), but its source is missing or has been edited"
        _raise_syntax_error(
            function, code.co_firstlineno, message, "define it in a file or a cell, and load it"
        )


def _check_bytecode(function: FunctionType) -> None:
    """Check a function without source. Its bytecode shows only some forbidden syntax."""
    code = function.__code__
    bytecode = summarize_bytecode(function.__code__)
    constructs = [
        _FORBIDDEN_OPCODES[opname] for opname in bytecode.opnames if opname in _FORBIDDEN_OPCODES
    ]
    for construct in (
        *constructs,
        *(f"{name}()" for name in bytecode.globals if name in _FORBIDDEN_BUILTINS),
    ):
        _raise_syntax_error(
            function, code.co_firstlineno, f"{code.co_name} uses {construct}", "use `==`"
        )


class _FunctionChecker:
    """Checks the syntax tree of one function."""

    def __init__(self, function: FunctionType, tree: source.FunctionNode, code: AppCode) -> None:
        self._function = function
        self._tree = tree
        self._app = code.app
        self._code = code
        args = tree.args
        self._local_names = {node.arg for node in ast.walk(args) if isinstance(node, ast.arg)}
        self._local_names |= {
            node.id
            for node in ast.walk(tree)
            if isinstance(node, ast.Name) and _is_write_target(node)
        }
        for node in ast.walk(tree):
            if isinstance(node, ast.alias):
                # `import a.b` binds `a`
                self._local_names.add((node.asname or node.name).partition(".")[0])
            elif isinstance(node, ast.FunctionDef):
                self._local_names.add(node.name)
        self._read_names = {
            node.id
            for node in ast.walk(tree)
            if isinstance(node, ast.Name) and not _is_write_target(node)
        }
        self._exempt_nodes = {part for node in ast.walk(tree) for part in iter_message_nodes(node)}
        self._exempt_nodes |= printing.find_skipped_nodes(function, tree)

    def find_errors(self) -> list[InvalidInput]:
        """Return the first error of each line, in source order."""
        body = self._tree.body if isinstance(self._tree.body, list) else [self._tree.body]
        errors: dict[int, InvalidInput] = {}
        for node in (node for statement in body for node in _walk_in_order(statement)):
            try:
                self._check_node(node)
            except InvalidInput as error:
                if not isinstance(node, ast.ExceptHandler | ast.withitem):  # a statement's parts
                    errors.setdefault(getattr(node, "lineno", 0), error)
        return list(errors.values())

    def _reject_node(self, node: ast.AST, message: str, hint: str) -> NoReturn:
        line = getattr(node, "lineno", self._function.__code__.co_firstlineno)
        _raise_syntax_error(self._function, line, message, hint)

    def _check_node(self, node: ast.AST) -> None:
        if node in self._exempt_nodes:
            return
        kind = type(node).__name__
        if not isinstance(node, _ALLOWED_NODES):
            construct, hint = _FORBIDDEN_NODES.get(
                kind, (f"`{kind}`", "use only the supported syntax")
            )
            self._reject_node(node, f"{construct} cannot work in an app", hint)
        if check := getattr(self, f"check_{kind.lower()}", None):
            check(node)

    # ---- checks that look at more than a node's type

    def check_compare(self, node: ast.Compare) -> None:
        sides = [node.left, *node.comparators]
        if self._code.has_enums and not any(isinstance(side, ast.Constant) for side in sides):
            return  # `watching.watched_code` judges an `is` by the values that it gets
        for i, op in enumerate(node.ops):
            if isinstance(op, ast.Is | ast.IsNot) and not any(
                map(self._is_singleton, sides[i : i + 2])
            ):
                operator = "==" if isinstance(op, ast.Is) else "!="
                right = ast.unparse(sides[i + 1])
                hint = f"write `{ast.unparse(sides[i])} {operator} {right}`"
                if right in {"True", "False"}:
                    negation = "" if (right == "True") == (operator == "==") else "not "
                    hint = f"write `{negation}{ast.unparse(sides[i])}`"
                self._reject_node(
                    node, "`is` compares the identity of objects, not their values", hint
                )

    def _is_singleton(self, side: ast.expr) -> bool:
        """Return whether a side of `is` is None or `grail.SATS`. Only these work with `is`."""
        return ast.unparse(side) == "None" or isinstance(self._resolve_reference(side), Sats)

    def check_matchsingleton(self, node: ast.MatchSingleton) -> None:
        if node.value is not None:
            self._reject_node(
                node, f"`case {node.value}` compares identity, not the value", "write `if`"
            )

    def check_assert(self, node: ast.Assert) -> None:
        if isinstance(node.test, ast.Tuple):
            self._reject_node(node, "a tuple is always true", 'write assert condition, "why not"')

    def check_raise(self, node: ast.Raise) -> None:
        if node.exc is None or isinstance(node.exc, ast.Constant | ast.JoinedStr):
            self._reject_node(
                node, "`raise` needs an exception", 'write raise ValueError("why not")'
            )
        if self._resolve_reference(getattr(node.exc, "func", node.exc)) is StopIteration:
            self._reject_node(
                node, "StopIteration may end a loop instead of the call", "write `break`"
            )

    def check_delete(self, node: ast.Delete) -> None:
        if not all(isinstance(target, ast.Subscript) for target in node.targets):
            self._reject_node(
                node,
                "`del` of a name or a field cannot work in an app",
                "leave it out; to close a coin, call tx.close(coin)",
            )

    def check_expr(self, node: ast.Expr) -> None:
        """Reject an expression statement that has no effect, such as a comparison."""
        value = node.value
        last = value.values[-1] if isinstance(value, ast.BoolOp) else value
        if isinstance(last, ast.Constant | ast.ListComp | ast.IfExp | ast.Yield | ast.YieldFrom):
            return
        has_no_effect = not isinstance(last, ast.Call)
        if isinstance(last, ast.Call):
            callee = self._resolve_reference(last.func)
            has_no_effect = (
                _is_pure_function(callee) and callee is not print and callee is not setattr
            )
        if has_no_effect:
            text = ast.unparse(value)
            self._reject_node(
                node,
                f"nobody reads the result of `{text:.60}`",
                f"write tx.require({text:.60}, ..)",
            )

    def check_assign(self, node: ast.Assign) -> None:
        """Reject a condition that is assigned to a name and never read."""
        names = [target.id for target in node.targets if isinstance(target, ast.Name)]
        if names and not self._read_names.intersection(names) and _is_condition(node.value):
            hint = f"write tx.require({names[0]}, ..)"
            self._reject_node(
                node, f"nobody reads `{names[0]}`, so the condition has no effect", hint
            )

    def check_return(self, node: ast.Return) -> None:
        name = self._function.__code__.co_name  # a decorator may return what its hook returns
        if (
            name in source.APP_HOOKS
            and node.value is not None
            and ast.unparse(node.value) != "None"
        ):
            self._reject_node(
                node, f"nobody reads what `{name}` returns", "assign the value to a field"
            )

    def check_call(self, node: ast.Call) -> None:
        callee = self._resolve_reference(node.func)
        name = getattr(callee, "__name__", "")
        is_constant = callee is bytes and all(
            isinstance(argument, ast.Constant) for argument in node.args
        )
        if (
            name in _FORBIDDEN_BUILTINS
            and callee is getattr(builtins, name, None)
            and not is_constant
        ):
            self._reject_node(
                node, f"{name}() cannot see the value of an app's number", _FORBIDDEN_BUILTINS[name]
            )
        if (library := source.get_stdlib_module(callee)) not in _PURE_MODULES:
            text = ast.unparse(node.func)
            if hint := _UNSUPPORTED_MODULES.get(library.lstrip("_")):
                self._reject_node(node, f"{text}() is not supported in an app's method", hint)
            self._reject_node(
                node,
                f"{text}() would return the same for ever: {RUNS_ONLY_ONCE}",
                "take the value as a parameter",
            )
        match node.func:
            case ast.Attribute(value=target, attr=attr) if attr in _MUTATING_METHODS:
                if isinstance(self._resolve_reference(target), list | dict | set):
                    self._check_external_write(target)

    def check_subscript(self, node: ast.Subscript | ast.Attribute) -> None:
        if _is_write_target(node):
            self._check_external_write(node.value)

    def check_attribute(self, node: ast.Attribute) -> None:
        self.check_subscript(node)
        if not Correction.OUTSIDE_STATE.applies:
            return
        if _is_write_target(node) and self._is_class(node.value):
            self._reject_node(
                node,
                f"`{ast.unparse(node.value)}` is a class, so a change to it is not stored on chain",
                "assign a field of the app, or of one coin",
            )
        if isinstance(node.value, ast.Name):
            name = node.value.id
            value = None if name in self._local_names else source.resolve_name(self._function, name)
            if find_origin(type(value).__module__) is Origin.NETWORK:
                self._reject_node(
                    node,
                    f"a method cannot read `{name}`, which is a deployed app, a wallet or the "
                    "network: it runs only once, when it is compiled",
                    "name another app in a field, `pool: Pool`, and read self.pool.fee; keep any "
                    "other value in a field, or take it as a signed `Price`",
                )

    def _is_class(self, node: ast.expr) -> bool:
        match node:
            case ast.Call(func=ast.Name(id="type")) | ast.Attribute(attr="__class__"):
                return True
        return isinstance(self._resolve_reference(node), type)

    def check_nonlocal(self, node: ast.Nonlocal) -> None:
        for name in node.names if Correction.OUTSIDE_STATE.applies else ():
            if name in self._function.__code__.co_freevars:
                self._reject_node(
                    node,
                    f"`{name}` is outside the app, so a change to it is not stored on chain",
                    "use a field of the app",
                )

    def check_import(self, node: ast.Import | ast.ImportFrom) -> None:
        """Reject the import of a nondeterministic module, whose calls `check_call` would miss."""
        modules = [node.module or ""] if isinstance(node, ast.ImportFrom) else []
        for module in modules or [alias.name for alias in node.names]:
            if (
                module.partition(".")[0] in NONDETERMINISTIC_MODULES
                and Correction.OUTSIDE_STATE.applies
            ):
                self._reject_node(
                    node,
                    f"`{module}` would give the same for ever: {RUNS_ONLY_ONCE}",
                    "take the value as a parameter",
                )

    check_importfrom = check_import

    def _check_external_write(self, target: ast.expr) -> None:
        """Reject a change to an object outside the app, because it is not stored on chain."""
        root = target
        while isinstance(root, ast.Attribute | ast.Subscript):
            root = root.value
        if (
            isinstance(root, ast.Name)
            and root.id not in self._local_names
            and self._resolve_reference(root) is not None
        ):
            self._reject_node(
                target,
                f"`{root.id}` is outside the app, so a change to it is not stored on chain",
                "use a field of the app",
            )

    def _resolve_reference(self, node: ast.expr) -> object:
        """Return the object outside the function to which a name or attribute refers, or None."""
        if isinstance(node, ast.Name) and node.id not in self._local_names:
            if node.id in self._function.__code__.co_freevars:  # it hides a global of its name
                return None
            namespace = self._function.__globals__
            return namespace.get(node.id, getattr(builtins, node.id, None))
        if isinstance(node, ast.Attribute):
            if isinstance(node.value, ast.Name) and node.value.id == "self":
                return source.get_static_attribute(self._app, node.attr)
            owner = self._resolve_reference(node.value)
            return None if owner is None else getattr(owner, node.attr, None)
        return None


def _walk_in_order(node: ast.AST) -> Iterator[ast.AST]:
    """Yield a node and all nodes inside it, in order. Type annotations are left out."""
    yield node
    for name, value in ast.iter_fields(node):
        if name in {"annotation", "returns", "type_comment", "type_params"}:
            continue
        for child in value if isinstance(value, list) else [value]:
            if isinstance(child, ast.AST):
                yield from _walk_in_order(child)


def _is_write_target(node: ast.Name | ast.Subscript | ast.Attribute) -> bool:
    return isinstance(node.ctx, ast.Store | ast.Del)


def _is_condition(node: ast.expr) -> bool:
    """Return whether the syntax of an expression shows that it gives a condition."""
    match node:
        case ast.Compare() | ast.UnaryOp(op=ast.Not()):
            return True
        case ast.BinOp(left=left, op=ast.BitAnd() | ast.BitOr() | ast.BitXor(), right=right):
            return _is_condition(left) or _is_condition(right)
        case ast.BoolOp(values=values):
            return any(map(_is_condition, values))
    return False


def iter_message_nodes(node: ast.AST) -> Iterator[ast.AST]:
    """Yield the nodes of a message, such as that of `tx.require`. Messages may use any syntax."""
    for message in list_messages(node):
        yield from ast.walk(message)


def list_messages(node: ast.AST) -> list[ast.expr]:
    """Return the message of a rule, or the arguments of a `print`."""
    messages: list[ast.expr] = []
    match node:
        case ast.Assert(msg=ast.expr() as message):
            messages = [message]
        case ast.Call(func=ast.Attribute(attr="require"), args=args, keywords=keywords):
            messages = [
                *args[1:],
                *(keyword.value for keyword in keywords if keyword.arg == "message"),
            ]
        case ast.Call(func=ast.Name(id="print"), args=args):
            messages = args
        case ast.Raise():
            messages = [node.exc] if node.exc else []
    return messages


def _is_pure_function(callee: object) -> bool:
    """Return whether a function returns a value and does nothing else."""
    if not isinstance(callee, FunctionType):
        return getattr(builtins, getattr(callee, "__name__", ""), None) is callee is not None
    tree = source.parse_function(callee) if not is_action(callee) else None
    if not isinstance(tree, ast.FunctionDef):
        return False
    nodes = [node for statement in tree.body for node in _walk_in_order(statement)]
    returns = any(isinstance(node, ast.Return) and node.value is not None for node in nodes)
    has_effects = any(
        isinstance(node, ast.Assert | ast.Raise)
        or (isinstance(node, ast.Attribute | ast.Subscript) and _is_write_target(node))
        or (isinstance(node, ast.Name) and node.id == "tx")
        for node in nodes
    )
    return returns and not has_effects
