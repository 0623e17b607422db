"""Finds the functions of an app and their syntax trees, with the line numbers of their files."""

from __future__ import annotations

import ast
import dis
import inspect
import linecache
import sys
import sysconfig
from collections.abc import Iterator
from types import CellType, CodeType, FunctionType, MethodType, ModuleType

from grail.contract.held import INHERITED, Pooled, coins_in, is_invariant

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
        if of is None and "site-packages" in function.__code__.co_filename:
            continue  # a test runner may add its own functions to the app's module
        seen.add(function)
        yield of, function
        if wrapped := getattr(function, "__wrapped__", None):
            waiting.append((of, wrapped))
        waiting += [(None, called) for called in used_by(function)]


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
    return file.startswith(("<frozen", _LIBRARY)) and "site-packages" not in file


def imports(function: FunctionType) -> bool:
    """Return whether a function has an `import` statement."""
    return any(_IMPORT in code.co_code[::2] for code in codes(function.__code__))


def library_of(called: object) -> str:
    """Return the name of the standard module that defines a callable, or an empty string."""
    found = getattr(called, "__func__", called)
    if isinstance(found, FunctionType):  # the app's own file may have the name of a standard module
        file = found.__code__.co_filename
        if not file.startswith(("<frozen", _LIBRARY)) or "site-packages" in file:
            return ""
    owner = getattr(called, "__self__", None)
    name = getattr(found, "__module__", None) or type(owner).__module__
    root = str(name).partition(".")[0]
    return root if callable(called) and root in sys.stdlib_module_names else ""


def tree_of(function: FunctionType) -> Function | None:
    """Return a function's syntax tree, or None if there is no source, as at Python's prompt."""
    linecache.checkcache(function.__code__.co_filename)
    try:
        # `getsourcelines` would return the source of a wrapped function
        all_lines, first = inspect.findsource(function)
    except (OSError, TypeError):
        return None
    lines = inspect.getblock(all_lines[first:])
    indented = lines[0][:1].isspace()
    try:
        tree = ast.parse(("if 1:\n" if indented else "") + "".join(lines))
    except SyntaxError:  # a lambda in the middle of an expression
        return None
    ast.increment_lineno(tree, first - indented)
    kinds = (ast.FunctionDef, ast.AsyncFunctionDef, ast.Lambda)
    return next((node for node in ast.walk(tree) if isinstance(node, kinds)), None)  # type: ignore[return-value]


def codes(code: CodeType) -> Iterator[CodeType]:
    """Yield a function's code, and the code of all functions inside it."""
    yield code
    for each in code.co_consts:
        if isinstance(each, CodeType):
            yield from codes(each)
