"""Finds code in an app's class that is no part of the app, or does less than it seems to.

It is a mistake where the app would lack a rule. Where the author may mean it, he gets a warning.
"""

from __future__ import annotations

import ast
import inspect
import warnings
from collections.abc import Collection, Iterator
from types import FunctionType
from typing import Any, TypeGuard

from grail.contract import source
from grail.contract.checks import differences
from grail.contract.debug import printing
from grail.contract.declarations.app_code import AppCode
from grail.contract.held import attributes_of, is_action, is_invariant, place
from grail.contract.language.doubts import Doubt
from grail.contract.language.edition import Correction
from grail.contract.maps import removing
from grail.contract.reflection.instructions import summary
from grail.errors import InvalidInput
from grail.zk import location

_MARKS = {"action": is_action, "invariant": is_invariant}
_RULES = frozenset({"require", "require_signed", "pay_in", "pay_out", "mint", "burn"})


def mistakes(code: AppCode) -> Iterator[InvalidInput]:
    """Yield an error for each hook that Python would never call, and each abstract method."""
    if not Correction.WHOLE_CLASS.applies:
        return
    for name in source.OWN:
        for base, hook, by in _hidden(code, name):
            if source.is_foreign(by.__module__, ""):
                yield InvalidInput(
                    f"{place(hook)}: {base.__name__}.{name} would never run, because the empty "
                    f"`{name}` of PooledApp comes before it",
                    hint=f"name the mixin first: ({base.__name__}, PooledApp)",
                )
    for held in code.classes:
        for name in sorted(getattr(held, "__abstractmethods__", ())) if held is code.app else ():
            if method := source.function_in(source.vars_of(held, name)):
                what = f"{place(method)}: {name} is abstract"
                yield InvalidInput(what, hint=f"write it in {held.__name__}")
        hook = getattr(held, "__post_init__", None)
        if _acts(hook) and not code.uses("__post_init__") and not _calls_post_init(held):
            yield InvalidInput(
                f"{place(hook)}: {held.__name__}.__post_init__ would never run",
                hint="set and check an app's first values in `def start(self, tx)`, and a coin's "
                "in the action that opens it",
            )


def check(code: AppCode) -> None:
    """Raise the first of the `mistakes`."""
    for error in mistakes(code):
        raise error


def warn(code: AppCode) -> None:
    """Issue a `UserWarning` at each line that probably does not do what its author means."""
    checks = (
        find_lost_marks,
        _lost_hooks,
        _in_coins,
        _empty_args,
        _handlers,
        removing.kept_keys,
        differences.expected_below_zero,
    )
    for (file, line), what, instead in dict.fromkeys(d for each in checks for d in each(code)):
        text = f"{location.place(file, line)}: {what}. Hint: {instead}"
        warnings.warn_explicit(text, UserWarning, file, line)


def _line(function: FunctionType) -> tuple[str, int]:
    code = inspect.unwrap(function).__code__
    return code.co_filename, code.co_firstlineno


def _acts(member: object) -> TypeGuard[FunctionType]:
    """Return whether this is a function of the author's whose body is not empty."""
    if not isinstance(member, FunctionType) or not source.is_outside_sdk(member):
        return False
    used = summary(member.__code__)
    return bool(used.paths) and not source.is_generated(member)


def _calls_post_init(held: type) -> bool:
    inits = (source.function_in(vars(base).get("__init__")) for base in held.__mro__)
    return any(each and "__post_init__" in summary(each.__code__).names for each in inits)


def _hidden(code: AppCode, name: str) -> Iterator[tuple[type, Any, type]]:
    """Yield each base whose method never runs, that method, and the sibling that hides it."""
    owners = [base for base in code.app.__mro__ if name in vars(base)]
    for at, last in enumerate(owners):
        method = source.function_in(vars(last)[name])
        if method is None or not source.is_outside_sdk(method) or not _calls_on(method, name):
            for base in owners[at + 1 :]:
                hook = next(iter(_decorated(vars(base)[name])), None)
                if _acts(hook) and hook not in code.functions and base not in last.__mro__:
                    yield base, hook, last
            return


def _calls_on(method: FunctionType, name: str) -> bool:
    used = summary(inspect.unwrap(method).__code__)
    return "super" in used.globals and name in used.attributes


def _lost_hooks(code: AppCode) -> Iterator[Doubt]:
    for name in (*source.OWN, "__init__", "__setattr__", "__getattr__"):
        for base, hook, by in _hidden(code, name):
            what = f"{base.__name__}.{name} never runs, because {by.__name__}.{name} hides it"
            if not source.is_foreign(by.__module__, ""):
                yield Doubt(_line(hook), what, f"call super().{name}(..) in {by.__name__}")
            elif name not in source.OWN:
                yield Doubt(_line(hook), what, f"name {base.__name__} before PooledApp")


def find_lost_marks(code: AppCode, marks: Collection[str] = tuple(_MARKS)) -> Iterator[Doubt]:
    """Find the actions and invariants that a decorator or an override has made ordinary methods."""
    app: Any = code.app
    for name, member in attributes_of(app).items():
        for mark in marks:
            has = _MARKS[mark]
            if name.startswith("__") or has(getattr(app, name, None)):
                continue
            what = f"{app.__name__}.{name} is no {mark}"
            inner = [each for each in _decorated(member) if has(each) or has(member)]
            inner = [each for each in inner if each.__name__ == name]
            bases = [base for base in app.__mro__[1:] if has(vars(base).get(name))]
            if inner:
                instead = "write an ordinary method, and use functools.wraps in its decorators"
                yield Doubt(_line(inner[0]), f"{what}: its decorator hides @{mark}", instead)
            elif bases and (override := source.function_in(member)):
                what += f", though it overrides one of {bases[0].__name__}"
                instead = f"write @{mark} above it; to remove the {mark}, write `{name} = None`"
                yield Doubt(_line(override), what, instead)


def _decorated(member: object) -> list[FunctionType]:
    """Return the function of a member, and those that its decorators keep."""
    kept = getattr(member, "__dict__", {}).values() if not isinstance(member, type) else ()
    waiting, functions = [member, *kept], list[FunctionType]()
    for value in waiting:
        if (function := source.function_in(value)) and function not in functions:
            functions.append(function)
            waiting += [source.value_of(function, n) for n in function.__code__.co_freevars]
    return functions


def _in_coins(code: AppCode) -> Iterator[Doubt]:
    coins: Any = code.classes[1:]
    for coin in coins:
        for name, member in attributes_of(coin).items():
            is_marked = is_action(member) or is_invariant(member) or name in source.OWN
            if is_marked and _acts(member) and not code.uses(name):
                what = (
                    f"{coin.__name__}.{name} never runs: a coin has no actions, invariants or hooks"
                )
                yield Doubt(_line(member), what, f"move it into {code.app.__name__}")


def _empty_args(code: AppCode) -> Iterator[Doubt]:
    """Find a decorator that looks for an action's arguments only in its `*args`."""
    for function in (f for f in code.named if is_action(f) and hasattr(f, "__wrapped__")):
        tree = source.tree_of(function)
        if tree is None or not (tree.args.vararg and tree.args.kwarg):
            continue
        wrapped, passed = vars(function)["__wrapped__"], printing.skipped_in(function, tree)
        for call in (node for node in ast.walk(tree) if isinstance(node, ast.Call)):
            if source.value_of(function, getattr(call.func, "id", "")) is wrapped:
                passed |= {getattr(each, "value", each) for each in (*call.args, *call.keywords)}
        for node in ast.walk(tree):
            match node:  # `self` and `tx` do come by position
                case ast.Subscript(
                    value, ast.Constant(0 | 1) | ast.Slice(upper=ast.Constant(2))
                ) | ast.Assign([ast.Tuple([ast.Name(), ast.Name()])], value) if not tree.args.args[
                    1:
                ]:
                    passed.add(value)
        read = {n.id: n for n in ast.walk(tree) if isinstance(n, ast.Name) and n not in passed}
        args, kwargs = tree.args.vararg.arg, tree.args.kwarg.arg
        if args in read and kwargs not in read:
            what = f"`{args}` lacks the caller's arguments, because an action gets them by name"
            at = function.__code__.co_filename, read[args].lineno
            yield Doubt(at, what, f"read {kwargs}.values() too")


def _handlers(code: AppCode) -> Iterator[Doubt]:
    """Find a `try` or a `with` beside a rule, where the check of the syntax does not see it."""
    for function in code.functions:
        own, used = function.__code__, summary(function.__code__)
        if not used.has_handler:
            continue
        if function in code.named:
            is_unchecked = source.tree_of(function) is None
        else:
            is_unchecked = ("tx",) in used.paths or not _RULES.isdisjoint(used.attributes)
        if is_unchecked:
            what = f"{own.co_name} has a `try` or a `with`, which catches no refusal on a chain"
            at = own.co_filename, own.co_firstlineno
            yield Doubt(at, what, "test the case first: if amount > 0: ..")
