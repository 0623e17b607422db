"""Finds the functions of an app and their syntax trees, with the line numbers of their files."""

from __future__ import annotations

import ast
import dis
import inspect
import sys
import sysconfig
from collections.abc import Iterator
from functools import lru_cache
from tokenize import TokenError
from types import CellType, FunctionType, MethodType, ModuleType
from typing import Any

from grail.contract.held import INHERITED, Pooled, coins_in, is_invariant, maps_of
from grail.contract.reflection.source_text import codes as codes  # noqa: PLC0414 -- exports it
from grail.contract.reflection.source_text import restore, text_of

Function = ast.FunctionDef | ast.Lambda

OWN = ("start", "before")
"""Methods of the SDK that an app may override."""

_LIBRARY = sysconfig.get_path("stdlib")
_IMPORT = dis.opmap["IMPORT_NAME"]


def functions(app: type[Pooled]) -> Iterator[tuple[type | None, FunctionType]]:
    """Yield the methods of an app and of its coins, then all functions that they use by name.

    Each function comes with its class, or with None if it is not in a class. Invariants, functions
    of Python's standard library and functions of the SDK are left out.
    """
    kept = INHERITED - set(OWN)
    waiting: list[tuple[type | None, object]] = []
    for owner in (app, *coins_in(app)):
        waiting += [(owner, vars_of(owner, name)) for name in dir(owner) if name not in kept]
    seen: set[FunctionType] = set()
    while waiting:
        of, found = waiting.pop()
        function = _function(found)
        if function is None or function in seen or is_invariant(function) or not _is_own(function):
            continue
        if function.__name__ == "__annotate__":  # Python 3.14 keeps a class's annotations so
            continue
        if of is None and is_installed(function.__code__.co_filename):
            continue  # a test runner may add its own functions to the app's module
        seen.add(function)
        restore(function, app)
        yield of, function
        if wrapped := getattr(function, "__wrapped__", None):
            waiting.append((of, wrapped))
        waiting += [(None, called) for called in used_by(function)]


def reached(app: type[Pooled]) -> Iterator[object]:
    """Yield the author's functions and the sets that an app can reach, also through objects."""
    named = {function for _, function in functions(app)}
    classes = app, *coins_in(app)
    waiting: list[Any] = [*named, *classes, *(each.record for each in maps_of(app).values())]
    seen: dict[int, object] = {}
    while waiting:
        each = waiting.pop()
        if id(each) in seen or type(each) in {int, str}:
            continue
        seen[id(each)] = each
        if isinstance(each, FunctionType):
            is_helper = _is_authors(each.__module__) and not is_invariant(each)
            if each in named or (is_helper and not is_generated(each)):
                restore(each, app)
                yield each
                waiting += [*used_by(each), each.__defaults__, each.__kwdefaults__]
        elif isinstance(each, staticmethod | classmethod | MethodType):
            waiting += [each.__func__, getattr(each, "__self__", None)]
        elif isinstance(each, property):
            waiting.append(each.fget)
        elif isinstance(each, set | frozenset):
            yield each
        elif isinstance(each, list | tuple | dict):
            waiting += [type(each), *(each.values() if isinstance(each, dict) else each)]
        elif isinstance(each, type):
            if each in classes or _is_authors(each.__module__):
                waiting += [*each.__bases__, *vars(each).values()]
        elif _is_authors(type(each).__module__) or type(each).__name__ == "SimpleNamespace":
            waiting += [type(each), *getattr(each, "__dict__", {}).values()]


def all_functions(app: type[Pooled]) -> list[FunctionType]:
    """Return the functions among what an app has `reached`."""
    return [each for each in reached(app) if isinstance(each, FunctionType)]


def _is_authors(module: str | None) -> bool:
    name = module or ""
    file = getattr(sys.modules.get(name), "__file__", None) or ""
    return not (is_installed(file) or name in sys.builtin_module_names or is_foreign(name, file))


def is_installed(file: str) -> bool:
    """Return whether a file belongs to an installed library. Debian and Colab use `dist-`."""
    return "site-packages" in file or "dist-packages" in file


def is_generated(function: FunctionType) -> bool:
    """Return whether Python has made a function: for a dataclass, a `NamedTuple` or annotations."""
    name = function.__name__
    is_special = name.startswith("__") and function.__code__.co_filename == "<string>"
    return is_special or name == "__annotate__"


def used_by(function: FunctionType) -> Iterator[object]:
    """Yield the globals, the closure values and the attributes of modules that a function uses."""
    names = [name for code in codes(function.__code__) for name in code.co_names]
    cells = (cell.cell_contents for cell in function.__closure__ or () if _is_filled(cell))
    for found in (*cells, *(function.__globals__.get(name) for name in names)):
        if isinstance(found, ModuleType):
            yield from (vars(found).get(name) for name in names)
        else:
            yield found


def value_of(function: FunctionType, name: str) -> object:
    """Return the value of a name in a function's closure or globals, or None."""
    cells = dict(zip(function.__code__.co_freevars, function.__closure__ or (), strict=True))
    if name in cells:
        return cells[name].cell_contents if _is_filled(cells[name]) else None
    return function.__globals__.get(name)


def _is_filled(cell: CellType) -> bool:
    try:
        return cell.cell_contents is not None
    except ValueError:
        return False


def vars_of(owner: type, name: str) -> object:
    """Return an attribute of a class as it was defined, such as a `property` object."""
    return inspect.getattr_static(owner, name, None)


def _function(found: object) -> FunctionType | None:
    if isinstance(found, property):
        found = found.fget
    if isinstance(found, staticmethod | classmethod | MethodType):
        found = found.__func__
    return found if isinstance(found, FunctionType) else None


def _is_own(function: FunctionType) -> bool:
    """Return whether a function belongs to the app, not to the SDK or the standard library."""
    root = function.__module__ or ""
    if root.startswith("grail."):
        return root.startswith("grail.apps.")
    return not library_of(function)


def is_foreign(module: str, file: str) -> bool:
    """Return whether code of this module and file belongs to the SDK or the standard library."""
    if module == "grail" or module.startswith("grail."):
        return not module.startswith("grail.apps.")
    return file.startswith(("<frozen", _LIBRARY)) and not is_installed(file)


def imports(function: FunctionType) -> bool:
    """Return whether a function has an `import` statement."""
    return any(_IMPORT in code.co_code[::2] for code in codes(function.__code__))


def library_of(called: object) -> str:
    """Return the name of the standard module that defines a callable, or an empty string."""
    found = getattr(called, "__func__", called)
    if isinstance(found, FunctionType):  # the app's own file may have the name of a standard module
        file = found.__code__.co_filename
        if not file.startswith(("<frozen", _LIBRARY)) or is_installed(file):
            return ""
    owner = getattr(called, "__self__", None)
    name = getattr(found, "__module__", None) or type(owner).__module__
    root = str(name).partition(".")[0]
    return root if callable(called) and root in sys.stdlib_module_names else ""


def tree_of(function: FunctionType) -> Function | None:
    """Return a function's syntax tree, or None if there is no source, as at Python's prompt.

    All callers share the tree: copy it before you change it.
    """
    code = function.__code__
    return tree_at(text_of(code, function.__globals__), code.co_firstlineno - 1)


@lru_cache(256)
def tree_at(text: str, first: int) -> Function | None:
    """Return the function that begins after `first` lines of a text, as `tree_of` does."""
    try:
        lines = inspect.getblock([f"{line}\n" for line in text.split("\n")[first:]])
    except (TokenError, SyntaxError):  # the code was taken from a page, and has the page's name
        return None
    if not text or not lines:
        return None
    indented = lines[0][:1].isspace()
    try:
        tree = ast.parse(("if 1:\n" if indented else "") + "".join(lines))
    except SyntaxError:  # a lambda in the middle of an expression
        return None
    ast.increment_lineno(tree, first - indented)
    kinds = (ast.FunctionDef, ast.AsyncFunctionDef, ast.Lambda)
    return next((node for node in ast.walk(tree) if isinstance(node, kinds)), None)  # type: ignore[return-value]
