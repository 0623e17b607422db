"""Watches the code that runs while an app is traced, for questions that get a wrong answer.

`grail.contract.syntax` reads the functions that an app names. But any code may run: a method of a
`NamedTuple`, a lambda in a dict, a library. There `flag is True` or `isinstance(n, int)` asks about
the compiler's placeholder, and not about the value. Such code may ask the same about constants, so
it is judged by the operands that it has when it runs.

A wrong answer, a clock or chance may also leave the rules as they are. So the app is traced again
with other answers. It is refused if that shows a wrong rule, and gets a warning if that is open.
"""

from __future__ import annotations

import ast
import operator
import random
from collections import deque
from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager, suppress
from contextvars import copy_context
from enum import Enum
from functools import lru_cache
from types import CodeType, FrameType, FunctionType, MappingProxyType, MethodType, ModuleType
from typing import Any, NamedTuple

from grail.contract import source, syntax
from grail.contract.forms.enums import Choice
from grail.contract.forms.references import is_tracked
from grail.contract.functions.text_length import length
from grail.contract.held import (
    Held,
    Layout,
    actions_of,
    attributes_of,
    is_invariant,
    maps_of,
    parameters,
    questions_of,
)
from grail.contract.language.doubts import Doubt
from grail.contract.language.running import answering, merging, running
from grail.contract.plain.numbers import PlainNumber
from grail.contract.reflection import debuggers
from grail.contract.reflection.instructions import own_summary, summary
from grail.contract.reflection.source_text import text_of
from grail.contract.signed.parameter import MessageType
from grail.contract.values import Condition, Id, Number, Text
from grail.contract.watching import stand_ins
from grail.contract.watching.caught_errors import DISPLAY_PACKAGES
from grail.contract.watching.stand_ins import PLAIN, changes
from grail.errors import GrailError, InvalidInput
from grail.protocol.charms.fact_list import FieldRef
from grail.zk import location

_ASKING = frozenset({"type", "hasattr", "__class__", "is_", "is_not"})
"""Names in an app's own functions that the syntax check cannot judge."""

_SIMPLE = (
    *(ast.Name, ast.Attribute, ast.Subscript, ast.Constant, ast.expr_context),
    *(ast.Tuple, ast.List, ast.Set, ast.BinOp, ast.BitOr),  # the last two for `int | float`
)
_UNKNOWN, _ANY_PLACEHOLDER = object(), object()

_BY_VALUE = "compare with `==`, or test a condition as it is: `not flag`"
_NO_TYPES = "leave the test out: the app's annotations have fixed the type"
_AS_PARAMETER = "take the value as a parameter"

Fault = tuple[str, str]


class Scope(NamedTuple):
    """A running function. If it has just called a watched function: that code, and its result."""

    frame: FrameType
    called: CodeType | None = None
    result: object = None


class Finding(NamedTuple):
    """A node that has asked something, and the globals of its function."""

    node: ast.AST
    doubt: Doubt
    module: dict[str, Any]
    is_about_numbers: bool
    """Whether it is a `match` with classes on a number, which plain Python answers rightly."""

    @property
    def is_changing(self) -> bool:
        """Whether it reads a clock or chance."""
        return self.doubt.instead == _AS_PARAMETER

    @property
    def asks(self) -> str:
        """The built-in function that has asked, if `AsPython` can stand in for it."""
        if self.doubt.instead != _NO_TYPES or isinstance(self.node, ast.Match):
            return ""
        calls = (each.func for each in ast.walk(self.node) if isinstance(each, ast.Call))
        names = (getattr(each, "id", "") for each in calls)
        name = next((each for each in names if each in {"isinstance", "hasattr", "type"}), "")
        is_told = name not in self.module and "__class__" not in ast.unparse(self.node)
        return name if is_told else ""


def check(layout: Layout, outline: Callable[[], object]) -> list[Doubt]:
    """Raise `InvalidInput` if a rule depends on what a placeholder is, on a clock or on chance.

    Returns the questions for which that stays open. `outline` traces all methods and returns what
    they do. It has succeeded before, and is skipped if no unread code can run.
    """
    if _is_all_read(layout):
        return []
    helpers = [each for each in layout.code.reachable if each not in layout.code.named]

    def traced() -> object:
        try:
            return outline()
        except GrailError as error:
            return type(error)

    with stand_ins.chance_kept():
        found = _watched(outline)
        _refuse_certain(found)
        return [
            *(doubt for each in helpers for doubt in _unwatched(each)),
            *(each.doubt for each in found if each.is_about_numbers),
            *_asked_again([each for each in found if each.asks], traced),
            *_at_other_times([each for each in found if each.is_changing], traced),
        ]


def python_types(layout: Layout, asked: Sequence[Doubt]) -> AbstractContextManager[None]:
    """Return a block for sample calls, in which `type` of an app's number is `int` at these lines.

    Without it, a sample call would take the side that the compiler has taken.
    """
    lines = {each.line for each in asked}

    def plain_type(*given: Any) -> Any:
        return (
            int
            if isinstance(given[0], PlainNumber) and location.app_line() in lines
            else type(*given)
        )

    files = {file for file, _ in lines}
    functions = (each for each in layout.code.reachable if each.__code__.co_filename in files)
    scopes = (each.__globals__ for each in functions if "type" in summary(each.__code__).globals)
    return stand_ins.replaced((each, "type", plain_type) for each in scopes if "type" not in each)


def _unwatched(helper: FunctionType) -> Iterator[Doubt]:
    """Yield a doubt if a helper has no source, and its bytecode may ask something."""
    code = helper.__code__
    if not text_of(code, helper.__globals__) and (
        {*_ASKING, "isinstance"}.intersection(summary(code).names)
        or {"IS_OP", "MATCH_CLASS"}.intersection(summary(code).opnames)
        or any(map(changes, source.used_by(helper)))
    ):
        what = f"{code.co_name} has no source, and may ask for a type, the time or chance"
        yield Doubt((code.co_filename, code.co_firstlineno), what, "define it in a file")


def _refuse_certain(found: Sequence[Finding]) -> None:
    for each in found:
        if not (each.is_changing or each.asks or each.is_about_numbers):
            raise each.doubt.refusal()


def _asked_again(found: Sequence[Finding], traced: Callable[[], object]) -> list[Doubt]:
    """Trace with Python's answers. Other rules may still mean the same: sample calls tell."""
    if not found:
        return []
    rules, python = traced(), stand_ins.AsPython()
    with stand_ins.replaced((each.module, each.asks, python.stand_in(each.asks)) for each in found):
        if (answered := traced()) == rules:  # the other answers may have led to further questions
            further = _watched(traced)
            return [each.doubt for each in further if not each.asks]
    # The side for plain numbers may have no circuit. Then only `python_types` can run it.
    for each in found:
        if (each.asks == "type" and answered is not InvalidInput) or not python.only_numbers:
            raise each.doubt.refusal()
    return [each.doubt for each in found]


def _at_other_times(found: Sequence[Finding], traced: Callable[[], object]) -> list[Doubt]:
    """Trace with other clocks and seeds, and raise `InvalidInput` if the rules change."""
    if not found:
        return []
    names = [(f.module, n.id) for f in found for n in ast.walk(f.node) if isinstance(n, ast.Name)]
    clocks = [(module, name) for module, name in names if _may_tell_time(module.get(name))]
    random.seed(0)
    rules = traced()
    for seed, shift in enumerate(stand_ins.SHIFTS * 2, 1):
        random.seed(seed)
        with stand_ins.replaced((m, n, stand_ins.Shifted(m[n], shift)) for m, n in clocks):
            other = traced()
        if other != rules and other is not InvalidInput:  # a stand-in is no class, for example
            raise found[0].doubt.refusal()
    return [each.doubt for each in found]


def _may_tell_time(value: object) -> bool:
    name = value.__name__ if isinstance(value, ModuleType) else source.library_of(value)
    return name in {"time", "datetime"} or (callable(value) and changes(value))


def _watched(run: Callable[[], object]) -> list[Finding]:
    """Run a trace, and return each node that asks something, unless it only shows the answer."""
    found: dict[ast.AST, Finding | None] = {}
    files: dict[str, dict[int, list[tuple[ast.AST, ast.AST]]]] = {}
    showing: list[FrameType] = []
    seeded: list[object] = []  # the runs of methods that have given `random` a seed

    def judge(scope: Scope) -> None:
        frame = scope.frame
        at = frame.f_code.co_filename, frame.f_lineno
        for node, function in files.get(at[0], {}).get(at[1], ()):
            called = _value(node.func, scope) if isinstance(node, ast.Call) else None
            if isinstance(node, ast.Call) and stand_ins.is_shared_chance(called):
                if called == random.seed and node.args and _value(node.args[0], scope) is not None:
                    seeded[:] = [answering.get(None)]
                if answering.get(None) in seeded:
                    continue
            if node not in found and (fault := _fault(node, scope)):
                is_match = isinstance(node, ast.Match) and fault[1] == _NO_TYPES
                of_number = is_match and isinstance(_value(vars(node)["subject"], scope), Number)
                finding = Finding(node, Doubt(at, *fault), frame.f_globals, of_number)
                found[node] = None if _is_only_shown(node, function, scope) else finding

    def step(frame: FrameType, event: str, result: object) -> Any:
        if showing:
            if event == "return":
                showing.clear()
            return step
        # Also when a generator yields, since its item is assigned after the line has begun.
        judge(Scope(frame))
        if event == "return" and frame.f_back is not None and frame.f_back.f_trace is step:
            judge(Scope(frame.f_back, frame.f_code, result))
        return step

    def enter(frame: FrameType, _event: str, _argument: object) -> Any:
        module = frame.f_globals.get("__name__") or ""
        file = frame.f_code.co_filename
        if showing:
            return None
        if module.partition(".")[0] in DISPLAY_PACKAGES:
            showing.append(frame)
        elif source.is_foreign(module, file):
            return None
        elif file not in files:
            files[file] = _questions(text_of(frame.f_code, frame.f_globals))
        return step

    # To evaluate an operand again may have disturbed this run.
    with debuggers.tracing(enter), suppress(InvalidInput):
        run()
    return [each for each in found.values() if each is not None]


def _is_only_shown(asked: ast.AST, function: ast.AST, scope: Scope) -> bool:
    """Return whether an answer reaches only prints and logs, also through local variables."""
    nodes, answers, harmless = [*ast.walk(function)], {asked}, set[ast.AST]()
    for node in nodes * 2:  # twice, for a loop; an answer that takes longer counts as used
        match node:
            case ast.Expr(ast.Call(called)) if _shows(_value(called, scope)):
                harmless.update(ast.walk(node))
            case ast.Assign([ast.Name(name)], value) if answers.intersection(ast.walk(value)):
                calls = (
                    n.func for n in ast.walk(value) if isinstance(n, ast.Call) and n is not asked
                )
                used = (_value(each, scope) for each in calls)
                is_pure = all(each is round or each is int or changes(each) for each in used)
                if is_pure and name in scope.frame.f_code.co_varnames:
                    harmless.update(ast.walk(node))
                    answers.update(n for n in nodes if isinstance(n, ast.Name) and n.id == name)
    return answers <= harmless


def _shows(called: object) -> bool:
    module = getattr(called, "__module__", None) or ""
    return called is print or module.partition(".")[0] in {*DISPLAY_PACKAGES, "_warnings"}


def _is_all_read(layout: Layout) -> bool:
    """Return whether the app can reach only data, the SDK, and functions that `syntax` has read."""
    read = layout.code.named
    if len(layout.code.functions) > len(read) or layout.code.has_enums:
        return False
    waiting: list[object] = []
    for function in read:
        if _ASKING.intersection(summary(function.__code__).names):
            return False
        if summary(function.__code__).imports or _gets_by_name(function):
            return False
        waiting += [*source.used_by(function), function.__defaults__, function.__kwdefaults__]
    waiting += [*layout.classes, *(each.record for each in maps_of(layout.app).values())]
    for method in (actions_of(layout.app) | questions_of(layout.app)).values():
        hints = dict(parameters(method, layout.app)).values()
        waiting += [hint.record for hint in hints if isinstance(hint, MessageType)]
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


def _gets_by_name(function: FunctionType) -> bool:
    """Return whether a function uses `getattr` other than as `getattr(self, name)`."""
    if "getattr" not in summary(function.__code__).names:
        return False
    if (tree := source.tree_of(function)) is None:
        return True
    uses = 0
    for node in ast.walk(tree):
        match node:
            case ast.Name(id="getattr") | ast.Attribute(attr="getattr"):
                uses += 1
            case ast.Call(func=ast.Name(id="getattr"), args=[ast.Name(id="self"), _]):
                uses -= 1
    return uses > 0


def _may_run(name: str, value: object) -> bool:
    """Return whether an app may use an attribute of a class. Python itself adds many others."""
    is_written = isinstance(value, FunctionType) and value.__name__ != "__annotate__"
    return name[:2] != "__" or (is_written and name != "__new__")


def _is_known(value: object) -> bool:
    """Return whether a value is plain data, or a class or object of Python or of the SDK."""
    if isinstance(value, ModuleType):  # as in `package.module.function`, which nobody has read
        return source.is_foreign(value.__name__, "")
    if isinstance(value, MappingProxyType | deque):
        return False
    module = (value if isinstance(value, type) else type(value)).__module__.partition(".")[0]
    if callable(value) and source.library_of(value) in {*syntax.CHANGING, "_operator"}:
        return False
    return module in {"builtins", "grail", "typing", "collections", "_collections", "_abc"}


@lru_cache(maxsize=32)
def _questions(text: str) -> dict[int, list[tuple[ast.AST, ast.AST]]]:
    """Return by line the nodes that may ask something outside a message, with their functions."""
    try:
        tree = ast.parse(text)
    except SyntaxError:
        return {}
    skipped = {part for node in ast.walk(tree) for part in syntax.message_in(node)}
    functions = (each for each in ast.walk(tree) if isinstance(each, source.Function))
    around = {node: function for function in functions for node in ast.walk(function)}
    found: dict[int, list[tuple[ast.AST, ast.AST]]] = {}
    for node in ast.walk(tree):
        if node in skipped:
            continue
        if isinstance(node, ast.Compare):  # `type(x) is tuple` is right for every number
            skipped.update(side for side in (node.left, *node.comparators) if _type_of(side))
        if isinstance(node, ast.Compare | ast.Call | ast.Match) or _type_of(node):
            found.setdefault(getattr(node, "lineno", 0), []).append((node, around.get(node, node)))
    return found


def _type_of(node: ast.AST) -> ast.expr | None:
    """Return x for `type(x)` and `x.__class__`."""
    match node:
        case ast.Call(func=ast.Name(id="type"), args=[of]):
            return of
        case ast.Attribute(value=of, attr="__class__"):
            return of
    return None


def _fault(node: ast.AST, scope: Scope) -> Fault | None:
    """Return what is wrong with a node that is about to run, and what to write instead."""
    if (of := _type_of(node)) is not None:
        return _wrong_type(node) if _plain(of, scope) else None
    match node:
        case ast.Compare(left=left, ops=ops, comparators=others):
            for a, op, b in zip((left, *others), ops, others, strict=False):
                if _compares_types(a, b, scope) or _compares_types(b, a, scope):
                    return _wrong_type(node)
                is_asked = isinstance(op, ast.Is | ast.IsNot) and not _is_of_members(a, b, scope)
                if is_asked and _is_identity(a, b, scope):
                    return _wrong_identity(node)
        case ast.Call():
            return _wrong_call(node, scope)
        case ast.Match(subject=subject, cases=cases):
            value = _matched(subject, scope)
            faults = (each for case in cases for each in _wrong_cases(case.pattern, value, scope))
            return next(faults, None)
    return None


def _matched(subject: ast.expr, scope: Scope) -> object:
    """Return the subject of a `match`, as far as it is known."""
    if isinstance(subject, ast.Tuple):
        return tuple(_matched(each, scope) for each in subject.elts)
    value = _value(subject, scope)
    return _ANY_PLACEHOLDER if value is _UNKNOWN and _plain(subject, scope) else value


def _wrong_cases(pattern: ast.pattern, value: object, scope: Scope) -> Iterator[Fault]:
    """Yield the parts of a pattern that ask what a placeholder in this value is."""
    inner: list[tuple[ast.pattern, object]] = []
    unknown = value is _ANY_PLACEHOLDER
    match pattern:
        case ast.MatchSingleton(value=True | False) if _stands_for(value):
            yield _wrong_identity(pattern)
        case ast.MatchClass(cls, patterns, names, named):
            kind = _value(cls, scope)
            if _is_any(_stands_for(value), kind):
                yield _wrong_type(pattern)
            elif unknown:
                inner = [(each, value) for each in (*patterns, *named)]
            elif _is_any([value], kind):
                by_place = zip(patterns, getattr(kind, "__match_args__", ()), strict=False)
                parts = (*by_place, *zip(named, names, strict=True))
                inner = [(each, getattr(value, name, None)) for each, name in parts]
        case ast.MatchSequence(patterns) if unknown:
            inner = [(each, value) for each in patterns]
        case ast.MatchSequence(patterns) if isinstance(value, tuple | list):
            stars = (i for i, each in enumerate(patterns) if isinstance(each, ast.MatchStar))
            star = next(stars, len(patterns))
            inner = [*zip(patterns[:star], value, strict=False)]
            inner += zip(patterns[:star:-1], value[::-1], strict=False)
        case ast.MatchOr(patterns):
            inner = [(each, value) for each in patterns]
        case ast.MatchAs(pattern=ast.pattern() as only):
            inner = [(only, value)]
    for each, part in inner:
        yield from _wrong_cases(each, part, scope)


def _wrong_call(node: ast.Call, scope: Scope) -> Fault | None:
    called = _value(node.func, scope)
    if changes(called) or called is random.SystemRandom:
        text = f"{ast.unparse(node.func)}() would return the same for ever: {syntax.FROZEN}"
        return text, _AS_PARAMETER
    match node.args:
        case [ast.Call(func=ast.Name("str" | "repr" | "format"), args=[of, *_])]:
            if (called is len or called is length) and isinstance(
                _value(of, scope), Number | Condition | Id
            ):
                return _wrong_type(node)[0], "compare numbers, not their digits: n >= 1_000"
    if len(node.args) < 2:
        return None
    first, second = node.args[:2]
    if called is operator.is_ or called is operator.is_not:
        return _wrong_identity(node) if _is_identity(first, second, scope) else None
    if called is isinstance:
        kinds = _value(second, scope)
        is_wrong = _is_any(_plain(first, scope), kinds)
        return (
            _wrong_type(node) if is_wrong and not _is_any([_value(first, scope)], kinds) else None
        )
    if (called is hasattr or called is getattr) and isinstance(name := _value(second, scope), str):
        has = any(hasattr(each, name) for each in _plain(first, scope))
        return _wrong_type(node) if has and not hasattr(_value(first, scope), name) else None
    return None


def _wrong_type(node: ast.AST) -> Fault:
    return f"`{ast.unparse(node):.60}` sees the compiler's placeholder, not the value", _NO_TYPES


def _wrong_identity(node: ast.AST) -> Fault:
    return f"`{ast.unparse(node):.60}` compares identity, not the value", _BY_VALUE


def _is_of_members(a: ast.expr, b: ast.expr, scope: Scope) -> bool:
    """Return whether `a is b` has a member of an enum, and gets Python's answer."""
    is_rewritten = "IS_OP" not in own_summary(scope.frame.f_code).opnames
    run = running.get(None)
    if not is_rewritten and (merging.get() is not None or (run and run._layout.enums)):  # noqa: SLF001
        return False  # an unknown member needs `merging.hooks`
    sides = sorted((a, b), key=lambda side: ast.unparse(side).startswith("self."))  # may branch
    return any(_is_member(each, scope) for each in sides)


def _is_member(node: ast.expr, scope: Scope) -> bool:
    if isinstance(node, ast.IfExp):
        return _is_member(node.body, scope) and _is_member(node.orelse, scope)
    return isinstance(_value(node, scope), Enum | Choice)


def _is_identity(a: ast.expr, b: ast.expr, scope: Scope) -> bool:
    """Return whether `a is b` compares a placeholder with what could be its value."""
    x, y = _value(a, scope), _value(b, scope)
    if x is None or y is None:
        return False
    if is_tracked(x) or is_tracked(y) or isinstance(x, Choice) or isinstance(y, Choice):
        return True
    enums = run._layout.enums if (run := running.get(None)) else ()  # noqa: SLF001
    if (x is _UNKNOWN and type(y) in enums) or (y is _UNKNOWN and type(x) in enums):
        return True
    if isinstance(x, Id) and isinstance(y, Id):  # two fields never hold the same token
        return x is not y and not all(isinstance(each.ref, FieldRef) for each in (x, y))
    return any(
        _plain(one, scope) and (_plain(other, scope) or isinstance(_value(other, scope), int | str))
        for one, other in ((a, b), (b, a))
    )


def _compares_types(a: ast.expr, b: ast.expr, scope: Scope) -> bool:
    """Return whether a is a placeholder's type, and b may be the type of its value."""
    of = _type_of(a)
    plain = [] if of is None else _plain(of, scope)
    kinds = _value(b, scope) if plain else ()
    return kinds is _UNKNOWN or _is_any(plain, kinds)


def _is_any(values: list[object], kinds: Any) -> bool:
    with suppress(TypeError):
        kinds = tuple(kinds) if isinstance(kinds, list | set | frozenset | dict) else kinds
        return any(isinstance(each, kinds) for each in values)
    return False


def _plain(node: ast.expr, scope: Scope) -> list[object]:
    """Return a value of each kind for which an expression may be a placeholder."""
    value = _value(node, scope)
    if value is not _UNKNOWN:
        return _stands_for(value)
    if isinstance(node, ast.UnaryOp) and isinstance(node.op, ast.Not):
        return []
    if isinstance(node, ast.Call):
        called = _value(node.func, scope)
        if called is bool or called is len or _watched_code(called):  # judged when it returns
            return []
        if called is length and not any(isinstance(part, Text) for part in _parts(node, scope)):
            return []
    has_one = any(_has_placeholder(part) for part in _parts(node, scope))
    return [*PLAIN.values()] if has_one else []


def _stands_for(value: object) -> list[object]:
    if isinstance(value, Choice):
        return [value.member_at(0)]
    is_any = value is _ANY_PLACEHOLDER
    return [plain for kind, plain in PLAIN.items() if is_any or isinstance(value, kind)]


def _watched_code(called: object) -> CodeType | None:
    """Return the code of a function or a method, unless it belongs to the SDK or to Python."""
    function = called.__func__ if isinstance(called, MethodType) else called
    if not isinstance(function, FunctionType):
        return None
    code, module = function.__code__, function.__globals__.get("__name__") or ""
    return None if source.is_foreign(module, code.co_filename) else code


def _parts(node: ast.AST, scope: Scope) -> Iterator[object]:
    """Yield the values of the largest parts of an expression that can be evaluated."""
    for child in ast.iter_child_nodes(node):
        value = _value(child, scope) if isinstance(child, ast.expr) else _UNKNOWN
        yield from _parts(child, scope) if value is _UNKNOWN else [value]


def _has_placeholder(value: object) -> bool:
    if isinstance(value, MethodType):
        return _has_placeholder(value.__self__)
    if isinstance(value, tuple | list):
        return any(isinstance(each, Number | Condition | Id) for each in value)
    return isinstance(value, Number | Condition | Id | Held)


def _value(node: ast.expr, scope: Scope) -> object:
    """Return the value of names, attributes and items. No call runs: it might have an effect."""
    if isinstance(node, ast.Call) and scope.called is not None:
        is_it = _watched_code(_value(node.func, scope)) is scope.called
        return scope.result if is_it else _UNKNOWN
    if code := _compiled(node):
        with suppress(Exception):  # such as a name that the line has yet to assign
            return copy_context().run(_evaluated, code, scope.frame)
    return _UNKNOWN


def _evaluated(code: CodeType, frame: FrameType) -> object:
    """Reading an `X | None` is a branch. A second look must not add one, and fails instead."""
    if (run := running.get(None)) and run._layout.forms:  # noqa: SLF001
        answering.set(_earlier_answer)
        merging.set(None)
    return eval(code, frame.f_globals, dict(frame.f_locals))  # noqa: S307 -- the app's own


def _earlier_answer(condition: Condition) -> bool:
    if condition.answer is None:
        raise LookupError
    return condition.answer


@lru_cache(maxsize=1024)
def _compiled(node: ast.expr) -> CodeType | None:
    is_simple = all(isinstance(part, _SIMPLE) for part in ast.walk(node))
    return compile(ast.Expression(node), "<operand>", "eval") if is_simple else None
