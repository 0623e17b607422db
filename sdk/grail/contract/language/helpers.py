"""Watches the code that runs while an app is traced, for questions that get a wrong answer.

`grail.contract.syntax` reads the functions that an app names. But any code may run: a method of a
`NamedTuple`, a lambda in a dict, a library. There `flag is True` or `isinstance(n, int)` asks about
the compiler's placeholder, and not about the value. Such code may ask the same about constants, so
it is judged by the operands that it has when it runs.
"""

from __future__ import annotations

import ast
import linecache
import operator
import sys
from collections.abc import Callable, Iterator
from contextlib import suppress
from datetime import date
from functools import lru_cache
from random import Random, SystemRandom, random
from types import FrameType, FunctionType, MethodType
from typing import Any

from grail.contract import source, syntax
from grail.contract.held import Held, Layout, attributes_of, is_invariant, maps_of
from grail.contract.values import Condition, Id, Number, Text
from grail.errors import InvalidInput
from grail.zk import location

_ASKING = frozenset({"type", "hasattr", "getattr", "__class__", "is_", "is_not"})
"""Names in an app's own functions that the syntax check cannot judge."""

_PLAIN: dict[type, object] = {Number: 1, Condition: True, Text: ""}
"""For each kind of placeholder, a value of the kind that it stands for."""

_SIMPLE = (
    *(ast.Name, ast.Attribute, ast.Subscript, ast.Constant, ast.expr_context),
    *(ast.Tuple, ast.List, ast.Set, ast.BinOp, ast.BitOr),  # the last two for `int | float`
)
_UNKNOWN = object()

_BY_VALUE = "compare with `==`, or test a condition as it is: `not flag`"
_NO_TYPES = "leave the test out: the app's annotations have fixed the type"

Fault = tuple[str, str]


def check(layout: Layout, run: Callable[[], object]) -> None:
    """Raise `InvalidInput` if code in `run` asks what a placeholder is, or reads a clock or chance.

    `run` traces all methods, and has succeeded before. It is skipped if no unread code can run.
    """
    if _is_all_read(layout):
        return
    found: list[InvalidInput] = []

    def enter(frame: FrameType, _event: str, _argument: object) -> Any:
        module = frame.f_globals.get("__name__") or ""
        file = frame.f_code.co_filename
        if found or source.is_foreign(module, file):
            return None
        by_line = _questions("".join(linecache.getlines(file, frame.f_globals)))

        def step(frame: FrameType, _event: str, _argument: object) -> Any:
            # Also when a generator yields, since its item is assigned after the line has begun.
            for node in by_line.get(frame.f_lineno, ()):
                if fault := _fault(node, frame):
                    at = location.place(file, frame.f_lineno)
                    found.append(InvalidInput(f"{at}: {fault[0]}", hint=fault[1]))
            return step

        return step if by_line else None

    before = sys.gettrace()
    sys.settrace(enter)
    try:
        with suppress(InvalidInput):  # to evaluate an operand again may have disturbed this run
            run()
    finally:
        sys.settrace(before)
    if found:
        raise found[0]


def _is_all_read(layout: Layout) -> bool:
    """Return whether the app can reach only data, the SDK, and functions that `syntax` has read."""
    read = {function for _, function in source.functions(layout.app)}
    waiting: list[object] = []
    for function in read:
        if any(_ASKING.intersection(code.co_names) for code in source.codes(function.__code__)):
            return False
        if source.imports(function):
            return False
        waiting += [*source.used_by(function), function.__defaults__, function.__kwdefaults__]
    waiting += [*layout.classes, *(each.record for each in maps_of(layout.app).values())]
    seen: dict[int, object] = {}
    while waiting:
        each = waiting.pop()
        if id(each) in seen:
            continue
        seen[id(each)] = each
        if isinstance(each, staticmethod | classmethod | MethodType):
            waiting += [each.__func__, getattr(each, "__self__", None)]
        elif isinstance(each, property):
            waiting += [each.fget, each.fset]
        elif isinstance(each, FunctionType):
            is_ours = source.is_foreign(each.__module__ or "", each.__code__.co_filename)
            if each not in read and not is_ours and not is_invariant(each):
                return False
            if source.library_of(each) in syntax.CHANGING:
                return False
        elif isinstance(each, type) and issubclass(each, Held | tuple):
            attributes = attributes_of(each).items()  # type: ignore[arg-type]
            waiting += [value for name, value in attributes if _may_run(name, value)]
        elif isinstance(each, list | tuple | set | frozenset | dict):
            waiting += [type(each), *each, *(each.values() if isinstance(each, dict) else ())]
        elif not _is_known(each):
            return False
    return True


def _may_run(name: str, value: object) -> bool:
    """Return whether an app may use an attribute of a class. Python itself adds many others."""
    return name[:2] != "__" or (isinstance(value, FunctionType) and name != "__new__")


def _is_known(value: object) -> bool:
    """Return whether a value is plain data, or a class or object of Python or of the SDK."""
    module = (value if isinstance(value, type) else type(value)).__module__.partition(".")[0]
    if callable(value) and source.library_of(value) in {*syntax.CHANGING, "_operator"}:
        return False
    return module in {"builtins", "grail", "typing", "collections", "_collections", "_abc"}


@lru_cache(maxsize=32)
def _questions(text: str) -> dict[int, list[ast.AST]]:
    """Return by line the nodes of a file that may ask what a value is, other than in a message."""
    try:
        tree = ast.parse(text)
    except SyntaxError:
        return {}
    skipped = {part for node in ast.walk(tree) for part in syntax.message_in(node)}
    found: dict[int, list[ast.AST]] = {}
    for node in ast.walk(tree):
        if node in skipped:
            continue
        if isinstance(node, ast.Compare):  # `type(x) is tuple` is right for every number
            skipped.update(side for side in (node.left, *node.comparators) if _type_of(side))
        if isinstance(node, ast.Compare | ast.Call | ast.Match) or _type_of(node):
            found.setdefault(getattr(node, "lineno", 0), []).append(node)
    return found


def _type_of(node: ast.AST) -> ast.expr | None:
    """Return x for `type(x)` and `x.__class__`."""
    match node:
        case ast.Call(func=ast.Name(id="type"), args=[of]):
            return of
        case ast.Attribute(value=of, attr="__class__"):
            return of
    return None


def _fault(node: ast.AST, frame: FrameType) -> Fault | None:
    """Return what is wrong with a node that is about to run, and what to write instead."""
    if (of := _type_of(node)) is not None:
        return _wrong_type(node) if _plain(of, frame) else None
    match node:
        case ast.Compare(left=left, ops=ops, comparators=others):
            for a, op, b in zip((left, *others), ops, others, strict=False):
                if _compares_types(a, b, frame) or _compares_types(b, a, frame):
                    return _wrong_type(node)
                if isinstance(op, ast.Is | ast.IsNot) and _is_identity(a, b, frame):
                    return _wrong_identity(node)
        case ast.Call():
            return _wrong_call(node, frame)
        case ast.Match(subject=subject, cases=cases) if plain := _plain(subject, frame):
            for part in (part for case in cases for part in ast.walk(case.pattern)):
                if isinstance(part, ast.MatchSingleton) and part.value is not None:
                    return _wrong_identity(part)
                if isinstance(part, ast.MatchClass) and _is_any(plain, _value(part.cls, frame)):
                    return _wrong_type(part)
    return None


def _wrong_call(node: ast.Call, frame: FrameType) -> Fault | None:
    called = _value(node.func, frame)
    if _changes(called):
        text = f"{ast.unparse(node.func)}() would return the same for ever: {syntax.FROZEN}"
        return text, "take the value as a parameter"
    if len(node.args) < 2:
        return None
    first, second = node.args[:2]
    if called is operator.is_ or called is operator.is_not:
        return _wrong_identity(node) if _is_identity(first, second, frame) else None
    if called is isinstance:
        kinds = _value(second, frame)
        is_wrong = _is_any(_plain(first, frame), kinds)
        return (
            _wrong_type(node) if is_wrong and not _is_any([_value(first, frame)], kinds) else None
        )
    if (called is hasattr or called is getattr) and isinstance(name := _value(second, frame), str):
        has = any(hasattr(each, name) for each in _plain(first, frame))
        return _wrong_type(node) if has and not hasattr(_value(first, frame), name) else None
    return None


def _changes(called: object) -> bool:
    """Return whether a function reads a clock or chance. A generator with its own seed does not."""
    owner, name = getattr(called, "__self__", None), getattr(called, "__name__", "")
    if isinstance(owner, Random):
        return owner is random.__self__ or isinstance(owner, SystemRandom)  # type: ignore[attr-defined]
    if isinstance(owner, type) and issubclass(owner, date):
        return name in {"now", "utcnow", "today"}
    library = source.library_of(called) if callable(called) else ""
    return library == "secrets" or (library, name.removesuffix("_ns")) in {
        *(("time", "time"), ("uuid", "uuid1"), ("uuid", "uuid4"), ("posix", "urandom"))
    }


def _wrong_type(node: ast.AST) -> Fault:
    return f"`{ast.unparse(node):.60}` sees the compiler's placeholder, not the value", _NO_TYPES


def _wrong_identity(node: ast.AST) -> Fault:
    return f"`{ast.unparse(node):.60}` compares identity, not the value", _BY_VALUE


def _is_identity(a: ast.expr, b: ast.expr, frame: FrameType) -> bool:
    """Return whether `a is b` compares a placeholder with what could be its value."""
    return any(
        _plain(one, frame) and (_plain(other, frame) or isinstance(_value(other, frame), int | str))
        for one, other in ((a, b), (b, a))
    )


def _compares_types(a: ast.expr, b: ast.expr, frame: FrameType) -> bool:
    """Return whether a is a placeholder's type, and b may be the type of its value."""
    of = _type_of(a)
    plain = [] if of is None else _plain(of, frame)
    kinds = _value(b, frame) if plain else ()
    return kinds is _UNKNOWN or _is_any(plain, kinds)


def _is_any(values: list[object], kinds: Any) -> bool:
    with suppress(TypeError):
        kinds = tuple(kinds) if isinstance(kinds, list | set | frozenset | dict) else kinds
        return any(isinstance(each, kinds) for each in values)
    return False


def _plain(node: ast.expr, frame: FrameType) -> list[object]:
    """Return a value of each kind for which an expression may be a placeholder."""
    value = _value(node, frame)
    if value is not _UNKNOWN:
        return [plain for kind, plain in _PLAIN.items() if isinstance(value, kind)]
    has_one = any(_has_placeholder(part) for part in _parts(node, frame))
    return [*_PLAIN.values()] if has_one else []


def _parts(node: ast.AST, frame: FrameType) -> Iterator[object]:
    """Yield the values of the largest parts of an expression that can be evaluated."""
    for child in ast.iter_child_nodes(node):
        value = _value(child, frame) if isinstance(child, ast.expr) else _UNKNOWN
        yield from _parts(child, frame) if value is _UNKNOWN else [value]


def _has_placeholder(value: object) -> bool:
    if isinstance(value, MethodType):
        return _has_placeholder(value.__self__)
    if isinstance(value, tuple | list):
        return any(isinstance(each, Number | Condition | Id) for each in value)
    return isinstance(value, Number | Condition | Id | Held)


def _value(node: ast.expr, frame: FrameType) -> object:
    """Return the value of names, attributes and items. No call runs: it might have an effect."""
    if all(isinstance(part, _SIMPLE) for part in ast.walk(node)):
        with suppress(Exception):  # such as a name that the line has yet to assign
            code = compile(ast.Expression(node), "<operand>", "eval")
            return eval(code, frame.f_globals, dict(frame.f_locals))  # noqa: S307 -- the app's own
    return _UNKNOWN
