"""Makes `print` and `breakpoint()` in an app's methods work during a call, and nowhere else.

A function that names one of them gets new code, in which each *look* is guarded. A look is a call
of the two with its arguments, or an `if` or a `for` that holds only looks. The compiler skips
looks, so they add no constraint and no execution path. An expression that may change the app, such
as `print(tx.burn_share(..))`, stays part of the app: only its output is guarded.

Other side effects of a look, such as consuming an iterator, must not reach a simulation either.
After a look that may have one, `PlainApp.run` takes its result from a second run without looks.
"""

from __future__ import annotations

import ast
import builtins
import sys
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from functools import lru_cache
from operator import is_
from types import CodeType, FunctionType, ModuleType
from typing import Any

from grail.contract import source
from grail.contract.debug.recompile import hook, is_rewritten, placed, recompiled, text_of_file
from grail.contract.declarations.app_code import AppCode
from grail.contract.language.edition import Correction
from grail.contract.reflection.instructions import own_summary, summary
from grail.contract.values import answering, in_python
from grail.display import notebook
from grail.zk import location

LOOKS = frozenset({"print", "breakpoint"})

CHANGES = frozenset(
    {"pay_in", "pay_out", "leave", "mint", "burn", "buy_shares", "mint_share", "burn_share"}
    | {"open", "close", "give", "emit", "require", "require_signed", "setattr", "next"}
    | {"append", "extend", "insert", "pop", "remove", "clear", "add", "discard", "update"}
    | {"setdefault", "popitem", "sort", "reverse"}
)
"""The functions and methods of Python and of the SDK that change something, or state a rule."""

_STORES = frozenset({"STORE_ATTR", "STORE_SUBSCR", "STORE_SLICE", "DELETE_SUBSCR"})

_OF_THE_FRAME = frozenset({"locals", "vars", "super"})

_LOOK = "<print>"
"""The name of the code of a look."""

Functions = Mapping[FunctionType, type | None]


@dataclass(frozen=True)
class Effects:
    """The names of the functions that may change an app, and of those that may refuse a call."""

    changing: frozenset[str]
    refusing: frozenset[str]


@dataclass(frozen=True, eq=False)
class Guard:
    """Decides whether the looks of one function run. `original` is the function's own code."""

    original: CodeType
    effects: Effects

    @staticmethod
    def show(look: Callable[[], Any]) -> Any:
        """Run a look if this call shows its values. Returns None if not, or if the look fails."""
        call = in_python.get()
        if call is None:
            return None if _is_compiling() and Correction.GUARDED_PRINTS.applies else look()
        if not call.shows or call.is_looking:
            return None
        at = look.__code__.co_filename, look.__code__.co_firstlineno
        variables, called, collected = _changeable(look), call.called, call.collected
        call.check_look(look)
        with _looking(call):
            try:
                return look()
            except Exception as exc:  # the circuit has no look, so none may refuse the call
                if quits_debugger(exc):
                    raise
                cause = f"{type(exc).__name__}: {exc}"
                sys.stderr.write(f"{location.place(*at)}: nothing was printed: {cause}\n")
                return None
            finally:
                for name, value, items in variables:
                    if items is None:
                        _report(at, f"may use up the iterator `{name}`", "make it a list first")
                    elif len(value) != len(items) or not all(map(is_, value, items)):
                        _report(at, f"changes the list `{name}`", "change it before the print")
                if call.called is not called or call.collected is not collected:
                    _report(at, "calls, deploys or collects", "assign the result, and print that")

    @staticmethod
    def allowed(function: Callable[..., Any]) -> Callable[..., Any]:
        """Return `print` or `breakpoint` if it may act now, and else a function without effect."""
        call = in_python.get()
        if call is None:
            return _nothing if _is_compiling() else function
        if not call.shows:
            return _nothing
        return _stop_in_notebook if function is breakpoint and _is_hook_idle() else function


def _report(at: tuple[str, int], effect: str, hint: str) -> None:
    sys.stderr.write(
        f"{location.place(*at)}: this print {effect}, but a print is no part of the app, so the "
        f"call goes on without that effect. Hint: {hint}\n"
    )


def _changeable(look: Any) -> list[tuple[str, Any, list[Any] | None]]:
    """Return a look's variables that hold an iterator, or a list with a copy of it."""
    variables: list[tuple[str, Any, list[Any] | None]] = []
    for name, cell in zip(look.__code__.co_freevars, look.__closure__ or (), strict=True):
        try:
            value = cell.cell_contents
        except ValueError:  # the variable has no value yet
            continue
        if type(value) is list:
            variables.append((name, value, [*value]))
        elif issubclass(type(value), Iterator) and not hasattr(value, "write"):  # `file=`
            variables.append((name, value, None))
    return variables


@contextmanager
def _looking(call: Any) -> Iterator[None]:
    """Take back the traces that reading leaves in a call, such as of `tx.blocks_since_last`."""
    reads = [(each, {**each._reads}) for each in call.maps]  # noqa: SLF001 -- public names belong to the app's methods
    reads_sender, last_block = call.reads_sender, call.pool.last_block
    call.is_looking = True
    try:
        yield
    finally:
        call.is_looking, call.reads_sender = False, reads_sender
        call._set(call.pool, "last_block", last_block)  # noqa: SLF001
        for each, before in reads:
            each._reads = before  # noqa: SLF001


def quits_debugger(error: Exception) -> bool:
    """Return whether a user has raised this error by quitting a debugger."""
    return type(error).__name__ == "BdbQuit"


def _is_hook_idle() -> bool:
    """Jupyter's kernel gives `breakpoint()` to debugpy, which ignores it without its panel."""
    if "pydev" not in (getattr(sys.breakpointhook, "__module__", "") or "") or not notebook.shell():
        return False
    debugpy = sys.modules.get("debugpy")
    return debugpy is None or not debugpy.is_client_connected()


def _stop_in_notebook() -> None:
    sys.modules["IPython.core.debugger"].Pdb().set_trace(sys._getframe(1))  # noqa: SLF001 -- the method's frame


def _is_compiling() -> bool:
    return answering.get(None) is not None


def _nothing(*_: object, **__: object) -> None:
    """Ignore the arguments."""


def unguarded(name: str) -> Callable[..., None]:
    """Return `print` or `breakpoint` for a function without source. It acts once for each call."""

    def look(*values: object, **options: object) -> None:
        Guard.allowed(getattr(builtins, name))(*values, **options)

    return look


def guard(code: AppCode) -> None:
    """Give each function of an app that names a look its guarded code.

    Outside an app's calls, such a function works as before. One without source stays as it is.
    """
    _guard_functions(code.named, code.named)
    # Another app may name and guard these, so this app's id must not rest on their original code.
    _guard_functions(_list_unnamed(code), code.functions)


def list_released_code(code: AppCode) -> dict[FunctionType, CodeType]:
    """Return the original code of the functions that the compiling edition did not guard."""
    if Correction.ALL_PRINTS.applies:
        return {}
    guarded = (each for each in _list_unnamed(code) if guard_of(each.__code__))
    return {function: original_of(function.__code__) for function in guarded}


def _list_unnamed(code: AppCode) -> list[FunctionType]:
    return [each for each in code.functions if each not in code.named]


def _guard_functions(functions: Iterable[FunctionType], callees: Iterable[FunctionType]) -> None:
    looking = [each for each in functions if names_a_look(each.__code__)]
    if not looking:
        return
    effects = _effects([original_of(each.__code__) for each in callees])
    for function in looking:
        code, before = original_of(function.__code__), guard_of(function.__code__)
        if before is None or before.effects != effects:
            function.__code__ = _guarded(code, code.co_filename, text_of_file(code), effects)


def without_pytest(functions: Iterable[FunctionType]) -> dict[FunctionType, CodeType]:
    """Return Python's own code for each function in which pytest has rewritten an `assert`."""
    rewritten = {each: each.__code__ for each in functions if is_rewritten(each.__code__)}
    return {f: _plain(code, code.co_filename, text_of_file(code)) for f, code in rewritten.items()}


@lru_cache(256)
def _plain(code: CodeType, _file: str, text: str) -> CodeType:
    found = guard_of(code)

    def change(tree: ast.FunctionDef) -> None:
        if found is not None:
            Looks(tree, found.effects).guard()

    return recompiled(original_of(code), text, change, found, as_imported=False) or code


def names_a_look(code: CodeType) -> bool:
    """Return whether a function names `print` or `breakpoint`."""
    return not LOOKS.isdisjoint(summary(code).names)


def guard_of(code: CodeType) -> Guard | None:
    """Return the guard in a function's code, if it has one."""
    constants = (each for inner in source.codes(code) for each in inner.co_consts)
    return next((each for each in constants if isinstance(each, Guard)), None)


def original_of(code: CodeType) -> CodeType:
    """Return a function's code as Python has compiled it."""
    found = guard_of(code)
    return code if found is None else found.original


@lru_cache(256)
def _guarded(code: CodeType, _file: str, text: str, effects: Effects) -> CodeType:
    """`_file` is part of the cache key, because equal code objects may differ in their files."""
    found = recompiled(code, text, lambda tree: Looks(tree, effects).guard(), Guard(code, effects))
    return code if found is None else _renamed(found)


def _renamed(code: CodeType) -> CodeType:
    """Name the code of each look, which has a parameter `*_look`."""
    constants = [_renamed(c) if isinstance(c, CodeType) else c for c in code.co_consts]
    name = _LOOK if code.co_name == "<lambda>" and "_look" in code.co_varnames else code.co_name
    return code.replace(co_consts=tuple(constants), co_name=name)


def _effects(functions: Sequence[CodeType]) -> Effects:
    codes = [inner for each in functions for inner in source.codes(each)]
    steps = {code: {*own_summary(code).opnames} for code in codes}

    def with_callers(names: Collection[str], opnames: Collection[str]) -> frozenset[str]:
        found = {*names}
        while more := {
            code.co_name
            for code in codes
            for inner in (source.codes(code) if code.co_name not in found else ())
            if steps[inner].intersection(opnames)
            or found.intersection(own_summary(inner).names + inner.co_freevars + inner.co_varnames)
            or (code is inner and _assigns_outside(code))
        }:
            found |= more
        return frozenset(found)

    return Effects(with_callers(CHANGES, _STORES), with_callers((), {"RAISE_VARARGS"}))


def _assigns_outside(code: CodeType) -> bool:
    return any(name in code.co_freevars for name in own_summary(code).stored_cells)


class Looks(ast.NodeTransformer):
    """Finds and guards the looks in the syntax tree of one function."""

    def __init__(self, tree: source.Function, effects: Effects) -> None:
        self._tree, self._effects = tree, effects
        own = {n.arg for n in ast.walk(tree) if isinstance(n, ast.arg)}
        own |= {n.id for n in _names(tree) if isinstance(n.ctx, ast.Store)}
        self._names = LOOKS - own - effects.changing

    def nodes(self) -> set[ast.AST]:
        """Return all nodes inside looks."""
        return {n for each in ast.walk(self._tree) if self.is_look(each) for n in ast.walk(each)}

    def is_look(self, node: ast.AST) -> bool:
        """Return whether a statement or an expression does nothing but look."""
        match node:
            case ast.Call(func=ast.Name(name)) if name in self._names:
                return not self._acts(node, self._effects.changing)
            case ast.Expr(value):
                return self._ends_in_look(value)
            case ast.If(test, body, orelse):
                return self._only_look([*body, *orelse]) and self._only_reads(test)
            case ast.For(target, over, body, []):
                is_own = isinstance(target, ast.Name | ast.Tuple) and self._only_in_loops(target)
                return is_own and self._only_look(body) and self._only_reads(over)
        return False

    def _only_in_loops(self, target: ast.expr) -> bool:
        """Return whether a loop's variables are used only inside loops that assign them."""
        variables = {each.id for each in _names(target)}
        uses = {each for each in _names(self._tree) if each.id in variables}
        for node in ast.walk(self._tree):
            loops: Any = [node] if isinstance(node, ast.For) else getattr(node, "generators", ())
            assigned = {each.id for loop in loops for each in _names(loop.target)}
            before = {*_names(loops[0].iter)} if loops else set()
            uses -= {n for n in _names(node) if n.id in assigned} - before if loops else set()
        return not uses

    def _ends_in_look(self, value: ast.expr) -> bool:
        match value:
            case ast.BoolOp(values=[*tests, last]):
                return self._ends_in_look(last) and all(map(self._only_reads, tests))
            case ast.IfExp(test, body, orelse):
                return self._only_look([body, orelse]) and self._only_reads(test)
            case ast.ListComp(item, generators):
                return self._ends_in_look(item) and all(map(self._only_reads, generators))
        return self.is_look(value)

    def _only_look(self, nodes: Sequence[ast.AST]) -> bool:
        acting = [each for each in nodes if not isinstance(each, ast.Pass | ast.Constant)]
        return bool(acting) and all(map(self.is_look, acting))

    def _only_reads(self, node: ast.AST) -> bool:
        return not self._acts(node, self._effects.changing | self._effects.refusing)

    @staticmethod
    def _acts(node: ast.AST, names: Collection[str]) -> bool:
        for each in ast.walk(node):
            match each:
                case ast.NamedExpr():
                    return True
                case ast.Call(func=ast.Name(name) | ast.Attribute(attr=name)) if name in names:
                    return True
                case ast.Attribute(attr=name) if name in names and name not in CHANGES:
                    return True  # a property
        return False

    def guard(self) -> None:
        """Guard the looks."""
        self._looks = {each for each in ast.walk(self._tree) if self.is_look(each)}
        assert isinstance(self._tree, ast.FunctionDef)
        self._tree.body = [*map(self.visit, self._tree.body)]

    def visit(self, node: ast.AST) -> Any:
        """Return a node with its looks guarded."""
        match node:
            case ast.Name(name, ast.Load()) if name in self._names:
                return hook("allowed", node, at=node)
            case _ if node not in self._looks:
                pass
            case ast.If(test):
                truth = ast.IfExp(test, ast.Constant(value=True), ast.Constant(value=False))
                node.test = self._shown(placed(truth, node))
            case ast.For(iter=over):
                items = placed(ast.List([ast.Starred(over, ast.Load())], ast.Load()), over)
                either = ast.BoolOp(ast.Or(), [self._shown(items), ast.Tuple([], ast.Load())])
                node.iter = placed(either, over)
            case ast.Expr(value) if not isinstance(value, ast.Call):
                self._looks -= {*ast.walk(value)}
                node.value = self._shown(value)
            case ast.Call(func=ast.Name("print")):  # a breakpoint stays in the method's own frame
                self._looks -= {*ast.walk(node)}
                return self.generic_visit(self._shown(node))
        return self.generic_visit(node)

    @staticmethod
    def _shown(look: ast.expr) -> ast.expr:
        """Wrap an expression in a lambda. `locals()` and `super()` stay outside, as defaults."""
        outside = _OfTheFrame()
        body = outside.visit(look)
        names = [ast.arg(f"_frame{i}") for i in range(len(outside.calls))]
        parameters = ast.arguments([], names, ast.arg("_look"), [], [], None, outside.calls)
        return hook("show", placed(ast.Lambda(parameters, body), look), at=look)


class _OfTheFrame(ast.NodeTransformer):
    """Replaces the calls whose results depend on their frame by names."""

    def __init__(self) -> None:
        self.calls: list[ast.expr] = []

    def visit_Call(self, node: ast.Call) -> ast.AST:
        if node.args or getattr(node.func, "id", "") not in _OF_THE_FRAME:
            return self.generic_visit(node)
        self.calls.append(node)
        return placed(ast.Name(f"_frame{len(self.calls) - 1}", ast.Load()), node)


def _names(tree: ast.AST) -> Iterator[ast.Name]:
    return (each for each in ast.walk(tree) if isinstance(each, ast.Name))


def remove_looks(code: CodeType, text: str) -> CodeType:
    """Return a function's code without the statements that only look. `text` is its file's."""
    guard = guard_of(code)
    if guard is None:
        return code

    def change(tree: ast.FunctionDef) -> None:
        looks = Looks(tree, guard.effects).nodes()
        for node in ast.walk(tree):
            for _, block in ast.iter_fields(node):
                for at, each in enumerate(block) if isinstance(block, list) else ():
                    if isinstance(each, ast.stmt) and each in looks:
                        block[at] = placed(ast.Pass(), each)

    return recompiled(guard.original, text, change, None) or guard.original


def skipped_in(function: FunctionType, tree: source.Function) -> set[ast.AST]:
    """Return the nodes of a function's syntax tree that the compiler does not run."""
    found = guard_of(function.__code__)
    if found is None or not Correction.GUARDED_PRINTS.applies:
        return set()
    return Looks(tree, found.effects).nodes()


def only_printed(functions: Functions) -> set[FunctionType]:
    """Return the functions that only looks use. They may use any Python, as looks may."""
    looks = [
        (function, code)
        for function in functions
        for code in source.codes(function.__code__)
        if code.co_name == _LOOK
    ]
    printed = _reached(functions, looks, with_looks=True)
    public = {f for f, owner in functions.items() if owner and not _is_private(f.__name__)}
    rest = [(f, f.__code__) for f in functions if printed and (f in public or f not in printed)]
    return printed - public - _reached(functions, rest, with_looks=False)


def _is_private(name: str) -> bool:
    return name.startswith("_") and not name.endswith("__")


def _reached(
    functions: Functions, waiting: list[tuple[FunctionType, CodeType]], *, with_looks: bool
) -> set[FunctionType]:
    """Return the functions that this code may call, directly or not."""
    found: set[FunctionType] = set()
    while waiting:
        function, code = waiting.pop()
        inner = (each for each in code.co_consts if isinstance(each, CodeType))
        waiting += [(function, each) for each in inner if with_looks or each.co_name != _LOOK]
        names = {*own_summary(code).names, *own_summary(code).cells}
        values = [source.value_of(function, name) for name in names]
        values += [vars(m).get(n) for m in values if isinstance(m, ModuleType) for n in names]
        for other in functions:
            if other not in found and (other.__name__ in names or any(v is other for v in values)):
                found.add(other)
                waiting.append((other, other.__code__))
    return found
