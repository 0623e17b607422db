"""Checks an app's source for Python code that cannot work in an app, before any of it runs.

The compiler runs a method on symbolic values, which overload Python's operators to record them.
`is`, `isinstance` and `case True` cannot be overloaded. Nor does the compiler notice that a method
ignores the result of a comparison. A rule in such a form would have no effect.

So only the forms in `FORMS` are allowed. Any other form raises an error with its line and a
suggestion.
"""

from __future__ import annotations

import ast
import builtins
from collections.abc import Iterator, Mapping
from types import FunctionType
from typing import NoReturn

from grail.contract import source
from grail.contract.debug import printing
from grail.contract.declarations.app_code import AppCode
from grail.contract.held import Pooled, Sats, code_of, is_action, place
from grail.contract.language.doubts import Doubt
from grail.contract.language.edition import Correction
from grail.contract.reflection.instructions import summary
from grail.errors import InvalidInput
from grail.zk import location

FORMS: Mapping[str, tuple[type[ast.AST], ...]] = {
    "numbers, texts, `True`, `False`, `None`, names": (ast.Constant, ast.Name, ast.expr_context),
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
    "`match` with numbers, texts, names, `|`, `_`, and tuples of these": (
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
"""The Python syntax that a method may use. docs/apps.md lists it."""

_ALLOWED = tuple(kind for kinds in FORMS.values() for kind in kinds)

_INSTEAD: Mapping[str, tuple[str, str]] = {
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

_ASKS_THE_NAME = "compare numbers, not their digits: 1_000 <= code <= 9_999"

FROZEN = "the call runs only once, when the app is compiled"
"""Why an app cannot ask anything outside itself."""

_CALLS: Mapping[str, str] = {
    **dict.fromkeys(
        ("isinstance", "issubclass", "callable"),
        "write one action for each class of coins, or keep the difference in a field",
    ),
    **dict.fromkeys(("str", "repr", "ascii", "format", "bytes"), _ASKS_THE_NAME),
    **dict.fromkeys(("id", "hash"), "compare the values themselves"),
    **dict.fromkeys(
        ("eval", "exec", "compile", "open", "input", "globals", "locals", "vars", "dir"),
        f"{FROZEN}: take what you need as a parameter",
    ),
}
"""Built-in functions that cannot see the value of an app's number, each with a suggestion."""

_LIBRARY = frozenset(
    {"", "builtins", "collections", "dataclasses", "functools", "itertools", "math", "operator"}
    | {"typing", "types", "abc", "enum", "__main__", "_operator", "_functools", "_collections"}
)
"""Standard modules whose functions only compute."""

_UNSUPPORTED = {
    "bisect": "count the items instead: sum(limit <= n for limit in LIMITS)",
    "heapq": "use min, max or sorted",
    "statistics": "compute it with sum, sorted and //",
    **dict.fromkeys(("decimal", "fractions"), "compute with whole numbers: amount * 3 // 100"),
}
"""Standard modules that only compute too, but are refused; each with what to write instead."""

CHANGING = frozenset({"random", "secrets", "time", "datetime", "uuid", "os"})
"""Standard modules whose results change from one run to the next."""

_CHANGES = frozenset(
    {"append", "extend", "insert", "pop", "remove", "clear", "add", "discard", "update"}
    | {"setdefault", "popitem", "sort", "reverse"}
)
"""Methods that change a list, a set or a dict."""

_NETWORK = ("grail.connection.", "grail.client.", "grail_devnet.")
"""The packages of deployed apps, wallets and networks."""

_OPCODES = {"IS_OP": "`is`", "MATCH_CLASS": "`case` with a class"}
"""Opcodes of forbidden forms, for functions without available source."""


def check(app: type[Pooled]) -> list[Doubt]:
    """Raise `InvalidInput` for the first form that an app may not use. The error names its line.

    This also guards the app's prints and breakpoints, which may use any form. Returns a doubt for
    each function that has no source, and for which that matters, and for misleading forms.
    """
    code, doubts = code_of(app), list[Doubt]()
    for _, error in mistakes(code):
        raise error
    for function in _compiled_functions(code):
        tree = source.tree_of(function)
        doubts += _unread(function) if tree is None else _chained_bits(function, tree)
    return doubts


def mistakes(code: AppCode) -> Iterator[tuple[FunctionType, InvalidInput]]:
    """Yield an error for each line with a form that an app may not use, and its function."""
    printing.guard(code)
    for function in _compiled_functions(code):
        tree = source.tree_of(function)
        try:
            _check_breakpoints(function)
            if tree is None:
                _check_code(function)
        except InvalidInput as error:
            yield function, error
        errors = [] if tree is None else _Checked(function, tree, code).mistakes()
        module = function.__globals__.get("__name__", "")
        asks_type = hasattr(function, "dispatch")  # `singledispatch` would see a placeholder
        if (errors or asks_type) and source.is_foreign(module, function.__code__.co_filename):
            what = f"{function.__name__} has a decorator of {module} that cannot work in an app"
            errors = [InvalidInput(f"{place(function)}: {what}", hint="write a plain function")]
        yield from ((function, each) for each in errors)


def _compiled_functions(code: AppCode) -> list[FunctionType]:
    """Return the functions that the compiler runs, in the order of their lines."""
    printed = printing.only_printed(code.named) if Correction.GUARDED_PRINTS.applies else set()
    functions = (each for each in code.named if each not in printed)
    return sorted(functions, key=lambda f: (f.__code__.co_filename, f.__code__.co_firstlineno))


def _chained_bits(function: FunctionType, tree: source.Function) -> Iterator[Doubt]:
    """Find `a > 1 & b > 2`, which Python reads as `a > (1 & b) > 2`."""
    for node in (each for each in ast.walk(tree) if isinstance(each, ast.Compare)):
        for side in node.comparators[:-1]:
            if isinstance(side, ast.BinOp) and isinstance(side.op, ast.BitAnd | ast.BitOr):
                yield Doubt(
                    (function.__code__.co_filename, node.lineno),
                    f"Python computes `{ast.unparse(side)}` first, and then both comparisons",
                    "put each comparison in parentheses; or give that number a name first",
                )


def _unread(function: FunctionType) -> Iterator[Doubt]:
    """Yield what a function without source may do that its bytecode does not tell."""
    code, used = function.__code__, [*source.used_by(function)]
    at, lacks = (code.co_filename, code.co_firstlineno), f"{code.co_name} has no source"
    if printing.names_a_look(code) and printing.guard_of(code) is None:
        what = f"{lacks}, so what its `print` computes is part of the app, which gets another id"
        yield Doubt(at, what, "define it in a file or a cell")
    if any(callable(each) and source.library_of(each) in CHANGING for each in used):
        yield Doubt(at, f"{lacks}, and may read a clock or chance: {FROZEN}", "take a parameter")


def _refuse(function: FunctionType, line: int, what: str, instead: str) -> NoReturn:
    file = function.__code__.co_filename
    raise InvalidInput(
        f"{location.place(file, line)}: {what}",
        hint=f"{instead} (docs/apps.md: which Python works)",
    )


def _check_breakpoints(function: FunctionType) -> None:
    """Refuse a breakpoint without a guard, which would stop the compiler instead of a call."""
    code = function.__code__
    has_one = "breakpoint" in summary(code).globals
    if has_one and printing.guard_of(code) is None and "breakpoint" not in function.__globals__:
        what = f"{code.co_name} has a breakpoint(), but its source is missing or has been edited"
        _refuse(function, code.co_firstlineno, what, "define it in a file or a cell, and load it")


def _check_code(function: FunctionType) -> None:
    """Check a function whose source is missing. Its bytecode shows only some forbidden forms."""
    code, used = function.__code__, summary(function.__code__)
    forms = [_OPCODES[each] for each in used.opnames if each in _OPCODES]
    for what in (*forms, *(f"{each}()" for each in used.globals if each in _CALLS)):
        _refuse(function, code.co_firstlineno, f"{code.co_name} uses {what}", "use `==`")


class _Checked:
    """Checks the syntax tree of one function."""

    def __init__(self, function: FunctionType, tree: source.Function, code: AppCode) -> None:
        self._function, self._tree, self._app, self._code = function, tree, code.app, code
        args = tree.args
        self._local = {each.arg for each in ast.walk(args) if isinstance(each, ast.arg)}
        self._local |= {n.id for n in ast.walk(tree) if isinstance(n, ast.Name) and _is_set(n)}
        self._local |= {
            (n.asname or n.name).partition(".")[0] if isinstance(n, ast.alias) else n.name
            for n in ast.walk(tree)
            if isinstance(n, ast.alias | ast.FunctionDef)
        }
        self._read = {n.id for n in ast.walk(tree) if isinstance(n, ast.Name) and not _is_set(n)}
        self._said = {part for node in ast.walk(tree) for part in message_in(node)}
        self._said |= printing.skipped_in(function, tree)

    def mistakes(self) -> list[InvalidInput]:
        """Return the first mistake of each line, in the order of the source."""
        body = self._tree.body if isinstance(self._tree.body, list) else [self._tree.body]
        errors: dict[int, InvalidInput] = {}
        for node in (node for statement in body for node in _in_order(statement)):
            try:
                self._one(node)
            except InvalidInput as error:
                if not isinstance(node, ast.ExceptHandler | ast.withitem):  # a statement's parts
                    errors.setdefault(getattr(node, "lineno", 0), error)
        return [*errors.values()]

    def _refuse(self, node: ast.AST, what: str, instead: str) -> NoReturn:
        line = getattr(node, "lineno", self._function.__code__.co_firstlineno)
        _refuse(self._function, line, what, instead)

    def _one(self, node: ast.AST) -> None:
        if node in self._said:
            return
        kind = type(node).__name__
        if not isinstance(node, _ALLOWED):
            what, instead = _INSTEAD.get(kind, (f"`{kind}`", "use only the supported syntax"))
            self._refuse(node, f"{what} cannot work in an app", instead)
        if check := getattr(self, f"check_{kind.lower()}", None):
            check(node)

    # ---- checks that look at more than a node's type

    def check_compare(self, node: ast.Compare) -> None:
        sides = [node.left, *node.comparators]
        if self._code.has_enums and not any(isinstance(each, ast.Constant) for each in sides):
            return  # `watching.watched_code` judges an `is` by the values that it gets
        for i, op in enumerate(node.ops):
            if isinstance(op, ast.Is | ast.IsNot) and not any(
                map(self._is_singleton, sides[i : i + 2])
            ):
                sign = "==" if isinstance(op, ast.Is) else "!="
                right = ast.unparse(sides[i + 1])
                instead = f"write `{ast.unparse(sides[i])} {sign} {right}`"
                if right in {"True", "False"}:
                    no = "" if (right == "True") == (sign == "==") else "not "
                    instead = f"write `{no}{ast.unparse(sides[i])}`"
                self._refuse(
                    node, "`is` compares the identity of objects, not their values", instead
                )

    def _is_singleton(self, side: ast.expr) -> bool:
        """Return whether a side of `is` is None or `grail.SATS`. Only these work with `is`."""
        return ast.unparse(side) == "None" or isinstance(self._named(side), Sats)

    def check_matchsingleton(self, node: ast.MatchSingleton) -> None:
        if node.value is not None:
            self._refuse(
                node, f"`case {node.value}` compares identity, not the value", "write `if`"
            )

    def check_assert(self, node: ast.Assert) -> None:
        if isinstance(node.test, ast.Tuple):
            self._refuse(node, "a tuple is always true", 'write assert condition, "why not"')

    def check_raise(self, node: ast.Raise) -> None:
        if node.exc is None or isinstance(node.exc, ast.Constant | ast.JoinedStr):
            self._refuse(node, "`raise` needs an exception", 'write raise ValueError("why not")')
        if self._named(getattr(node.exc, "func", node.exc)) is StopIteration:
            self._refuse(node, "StopIteration may end a loop instead of the call", "write `break`")

    def check_delete(self, node: ast.Delete) -> None:
        if not all(isinstance(each, ast.Subscript) for each in node.targets):
            self._refuse(
                node,
                "`del` of a name or a field cannot work in an app",
                "leave it out; to close a coin, call tx.close(coin)",
            )

    def check_expr(self, node: ast.Expr) -> None:
        """Refuse an expression statement that has no effect, such as a comparison."""
        value = node.value
        last = value.values[-1] if isinstance(value, ast.BoolOp) else value
        if isinstance(last, ast.Constant | ast.ListComp | ast.IfExp | ast.Yield | ast.YieldFrom):
            return
        idle = not isinstance(last, ast.Call)
        if isinstance(last, ast.Call):
            called = self._named(last.func)
            idle = _only_answers(called) and called is not print and called is not setattr
        if idle:
            text = ast.unparse(value)
            self._refuse(
                node,
                f"nobody reads the result of `{text:.60}`",
                f"write tx.require({text:.60}, ..)",
            )

    def check_assign(self, node: ast.Assign) -> None:
        """Refuse a condition that is assigned to a name and never read."""
        names = [each.id for each in node.targets if isinstance(each, ast.Name)]
        if names and not self._read.intersection(names) and _is_condition(node.value):
            text = f"write tx.require({names[0]}, ..)"
            self._refuse(node, f"nobody reads `{names[0]}`, so the condition has no effect", text)

    def check_return(self, node: ast.Return) -> None:
        name = self._function.__code__.co_name  # a decorator may return what its hook returns
        if name in source.OWN and node.value is not None and ast.unparse(node.value) != "None":
            self._refuse(node, f"nobody reads what `{name}` returns", "assign the value to a field")

    def check_call(self, node: ast.Call) -> None:
        called = self._named(node.func)
        name = getattr(called, "__name__", "")
        is_constant = called is bytes and all(isinstance(each, ast.Constant) for each in node.args)
        if name in _CALLS and called is getattr(builtins, name, None) and not is_constant:
            self._refuse(node, f"{name}() cannot see the value of an app's number", _CALLS[name])
        if (library := source.library_of(called)) not in _LIBRARY:
            text = ast.unparse(node.func)
            if instead := _UNSUPPORTED.get(library.lstrip("_")):
                self._refuse(node, f"{text}() is not supported in an app's method", instead)
            self._refuse(
                node,
                f"{text}() would return the same for ever: {FROZEN}",
                "take the value as a parameter",
            )
        match node.func:
            case ast.Attribute(value=changed, attr=attr) if attr in _CHANGES:
                if isinstance(self._named(changed), list | dict | set):
                    self._outside(changed)

    def check_subscript(self, node: ast.Subscript | ast.Attribute) -> None:
        if _is_set(node):
            self._outside(node.value)

    def check_attribute(self, node: ast.Attribute) -> None:
        self.check_subscript(node)
        if not Correction.OUTSIDE_STATE.applies:
            return
        if _is_set(node) and self._is_class(node.value):
            self._refuse(
                node,
                f"`{ast.unparse(node.value)}` is a class, so a change to it is not stored on chain",
                "assign a field of the pool, or of one coin",
            )
        if isinstance(node.value, ast.Name):
            name = node.value.id
            found = None if name in self._local else source.value_of(self._function, name)
            if type(found).__module__.startswith(_NETWORK):
                self._refuse(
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
        return isinstance(self._named(node), type)

    def check_nonlocal(self, node: ast.Nonlocal) -> None:
        for name in node.names if Correction.OUTSIDE_STATE.applies else ():
            if name in self._function.__code__.co_freevars:
                self._refuse(
                    node,
                    f"`{name}` is outside the app, so a change to it is not stored on chain",
                    "use a field of the app",
                )

    def check_import(self, node: ast.Import | ast.ImportFrom) -> None:
        """Refuse a module whose functions `check_call` would refuse, if it could see them."""
        modules = [node.module or ""] if isinstance(node, ast.ImportFrom) else []
        for module in modules or [each.name for each in node.names]:
            if module.partition(".")[0] in CHANGING and Correction.OUTSIDE_STATE.applies:
                self._refuse(
                    node,
                    f"`{module}` would give the same for ever: {FROZEN}",
                    "take the value as a parameter",
                )

    check_importfrom = check_import

    def _outside(self, changed: ast.expr) -> None:
        """Refuse a change to an object outside the app, because it is not stored on chain."""
        root = changed
        while isinstance(root, ast.Attribute | ast.Subscript):
            root = root.value
        if (
            isinstance(root, ast.Name)
            and root.id not in self._local
            and self._named(root) is not None
        ):
            self._refuse(
                changed,
                f"`{root.id}` is outside the app, so a change to it is not stored on chain",
                "use a field of the app",
            )

    def _named(self, node: ast.expr) -> object:
        """Return the object outside the function to which a name or attribute refers, or None."""
        if isinstance(node, ast.Name) and node.id not in self._local:
            if node.id in self._function.__code__.co_freevars:  # it hides a global of its name
                return None
            around = self._function.__globals__
            return around.get(node.id, getattr(builtins, node.id, None))
        if isinstance(node, ast.Attribute):
            if isinstance(node.value, ast.Name) and node.value.id == "self":
                return source.vars_of(self._app, node.attr)
            found = self._named(node.value)
            return None if found is None else getattr(found, node.attr, None)
        return None


def _in_order(node: ast.AST) -> Iterator[ast.AST]:
    """Yield a node and all nodes inside it, in order. Type annotations are left out."""
    yield node
    for name, value in ast.iter_fields(node):
        if name in {"annotation", "returns", "type_comment", "type_params"}:
            continue
        for each in value if isinstance(value, list) else [value]:
            if isinstance(each, ast.AST):
                yield from _in_order(each)


def _is_set(node: ast.Name | ast.Subscript | ast.Attribute) -> bool:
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


def message_in(node: ast.AST) -> Iterator[ast.AST]:
    """Yield the nodes of a message, such as that of `tx.require`. Messages may use any syntax."""
    said: list[ast.expr] = []
    match node:
        case ast.Assert(msg=ast.expr() as message):
            said = [message]
        case ast.Call(func=ast.Attribute(attr="require"), args=args, keywords=keywords):
            said = [*args[1:], *(each.value for each in keywords if each.arg == "message")]
        case ast.Call(func=ast.Name(id="print"), args=args):
            said = args
        case ast.Raise():
            said = [node.exc] if node.exc else []
    for each in said:
        yield from ast.walk(each)


def _only_answers(called: object) -> bool:
    """Return whether a function returns a value and does nothing else."""
    if not isinstance(called, FunctionType):
        return getattr(builtins, getattr(called, "__name__", ""), None) is called is not None
    tree = source.tree_of(called) if not is_action(called) else None
    if not isinstance(tree, ast.FunctionDef):
        return False
    parts = [node for statement in tree.body for node in _in_order(statement)]
    returns = any(isinstance(node, ast.Return) and node.value is not None for node in parts)
    acts = any(
        isinstance(node, ast.Assert | ast.Raise)
        or (isinstance(node, ast.Attribute | ast.Subscript) and _is_set(node))
        or (isinstance(node, ast.Name) and node.id == "tx")
        for node in parts
    )
    return returns and not acts
