"""Finds the source of a function, wherever Python has compiled it.

Most source is in `linecache`: files, archives and notebook cells. Code from `%%time`, `exec`,
`python -c` or a pickle has a file name such as `<dynamic-code>`, which many texts share. Where its
text is found, `restore_source` gives the function a file name of its own and puts the text into
`linecache`. From then on the compiler, tracebacks and debuggers treat it as any other function.
"""

from __future__ import annotations
import __future__

import ast
import hashlib
import linecache
import re
import sys
import warnings
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import is_dataclass, replace
from functools import lru_cache
from pathlib import PurePath
from types import CodeType, FrameType, FunctionType
from typing import Any

from grail.contract.reflection.definition_order import Order, read_order, sort_attributes

SOURCE_ATTRIBUTE = "__grail_source__"
"""The attribute of an app's class that holds its `Carried`."""

CodeKey = tuple[str, int, bytes]
Text = tuple[str, str]
"""The name of a file, and its text."""

_NEAREST_FRAMES = 8
_PRIVATE_IN_MARIMO = re.compile(r"_cell_[A-Za-z0-9]+(_.*)")


def iter_code_objects(code: CodeType) -> Iterator[CodeType]:
    """Yield a function's code, and the code of all functions inside it."""
    yield code
    for constant in code.co_consts:
        if isinstance(constant, CodeType):
            yield from iter_code_objects(constant)


def text_of(code: CodeType, module_globals: dict[str, Any] | None = None) -> str:
    """Return the present text of a function's file or cell; empty if there is none.

    With the function's globals, the text may come from its module's loader, as for a zip file.
    """
    linecache.checkcache(code.co_filename)
    return "".join(linecache.getlines(code.co_filename, module_globals))


class Carried:
    """The source code that is attached to an app's class, and is pickled with it.

    cloudpickle, with which joblib and Dask send a notebook's class, pickles this with the class.
    """

    def __init__(
        self,
        functions: Callable[[], Iterable[FunctionType]] = tuple,
        known: Mapping[CodeKey, Text] | None = None,
        order: Order | None = None,
    ) -> None:
        self._functions = functions
        self.known = known or {}
        self._app: type | None = None
        self.order = _recover_order(self.known) if order is None else order
        """The order of the attributes before the class was pickled. Empty for the original."""
        self.nearby: list[str] = []
        """Texts that may be the source of the class."""

    @classmethod
    def of(cls, app: type, functions: Callable[[], Iterable[FunctionType]]) -> Carried:
        """Capture the source while `app` is being defined: only a caller's frame may have it."""
        carried = cls(functions)
        carried._app = app
        methods = (member for member in vars(app).values() if isinstance(member, FunctionType))
        if any(member.__code__.co_filename.startswith("<") for member in methods):
            definition = re.compile(rf"\bclass\s+{app.__name__}\b")
            carried.nearby = list(filter(definition.search, _iter_caller_strings()))
        return carried

    def __reduce__(self) -> tuple[Any, ...]:
        by_text: dict[Text, list[CodeType]] = {}
        for function in self._functions():
            code = function.__code__
            if text := text_of(code, function.__globals__):
                by_text.setdefault((code.co_filename, text), []).append(code)
        sources = dict(self.known)
        for (file, text), code_objects in by_text.items():
            excerpt = _excerpt(
                text, frozenset(code_object.co_firstlineno for code_object in code_objects)
            )
            sources |= dict.fromkeys(map(_key, code_objects), (file, excerpt))
        order = dict(self.order)
        if self._app is not None:
            order = {base.__name__: list(own) for base, own in list_definitions(self._app)}
        return Carried, (tuple, sources, order)


def list_definitions(app: type) -> Iterator[tuple[type, Mapping[str, object]]]:
    """Yield each class of an app, bases first, with its own attributes as they were defined."""
    orders = {
        base: vars(base)[SOURCE_ATTRIBUTE].order
        for base in app.__mro__
        if SOURCE_ATTRIBUTE in vars(base)
    }
    for base in reversed(app.__mro__):
        # A mixin carries nothing, so its order comes from the apps that derive from it.
        yield base, sort_attributes(base, [orders[base]] if base in orders else orders.values())


def _recover_order(known: Mapping[CodeKey, Text]) -> Order:
    """Read the order from the source, for a released pickle that does not store it."""
    texts = dict.fromkeys(known.values())
    if any(file.startswith("<source ") for file, _ in texts):
        return {}  # it may be the copy of a copy, whose simulation numbered its coins by name
    try:
        return read_order(_parse_quietly(text) for _, text in texts)
    except SyntaxError:  # an excerpt can cut a statement that shares a line with an import
        return {}


def restore_source(function: FunctionType, app: type) -> None:
    """Put the source of one of an app's functions into `linecache`, if it can be found."""
    code = function.__code__
    has_real_file = not code.co_filename.startswith("<")
    if has_real_file and code.co_filename not in linecache.cache:
        text_of(code, function.__globals__)
    # Python 3.13 gives all texts of the prompt and of `-c` the names that generated code has.
    if code.co_filename in linecache.cache and code.co_filename not in {"<string>", "<stdin>"}:
        return
    carried: list[Carried] = [
        vars(base)[SOURCE_ATTRIBUTE] for base in app.__mro__ if SOURCE_ATTRIBUTE in vars(base)
    ]
    source = next(
        (carrier.known[_key(code)] for carrier in carried if _key(code) in carrier.known), None
    )
    if source is None and not has_real_file:  # a worker may have a cell's file name, and no file
        texts = (
            *(text for carrier in carried for text in carrier.nearby),
            *_iter_interactive_sources(code),
        )
        source = next(
            ((code.co_filename, text) for text in texts if _is_source_of(text, code)), None
        )
    if source is not None:
        name, text = source
        file = f"<source {hashlib.sha256(text.encode()).hexdigest()[:12]}>/{PurePath(name).name}"
        linecache.cache[file] = len(text), None, [f"{line}\n" for line in text.split("\n")], file
        function.__code__ = _replace_filename(code, file)


def _key(code: CodeType) -> CodeKey:
    return code.co_qualname, code.co_firstlineno, code.co_code


def _replace_filename(value: Any, file: str) -> Any:
    if isinstance(value, CodeType):
        constants = tuple(_replace_filename(constant, file) for constant in value.co_consts)
        return value.replace(co_filename=file, co_consts=constants)
    if is_dataclass(value) and not isinstance(value, type):  # the guard of a function's prints
        return replace(value, original=_replace_filename(vars(value)["original"], file))
    return value


@lru_cache(64)
def _excerpt(text: str, lines: frozenset[int]) -> str:
    """Keep the imports, and the statements at these lines. The others may hold secrets."""
    try:
        body = _parse_quietly(text).body
    except (SyntaxError, ValueError):
        return ""
    kept_lines: set[int] = set()
    for node in body:
        first = min(part.lineno for part in (node, *getattr(node, "decorator_list", ())))
        span = range(first, (node.end_lineno or first) + 1)
        if isinstance(node, ast.Import | ast.ImportFrom) or not lines.isdisjoint(span):
            kept_lines.update(span)
    return "\n".join(
        line if number in kept_lines else "" for number, line in enumerate(text.split("\n"), 1)
    )


def _iter_caller_strings() -> Iterator[str]:
    frame: FrameType | None = sys._getframe(2)  # noqa: SLF001 -- inspect.stack() is slow
    for _ in range(_NEAREST_FRAMES):
        if frame is not None:
            yield from (value for value in list(frame.f_locals.values()) if type(value) is str)
            frame = frame.f_back


def _iter_interactive_sources(code: CodeType) -> Iterator[str]:
    """Yield what the user has typed: at the prompt, after `python -c`, or below a cell's magic."""
    if get_prompt_lines := getattr(linecache, "_getlines_from_code", None):
        yield "".join(get_prompt_lines(code))
    if code.co_filename == "<string>" and sys.argv[:1] == ["-c"]:
        yield sys.orig_argv[-len(sys.argv)]
    ipython = sys.modules.get("IPython")
    if code.co_filename != "<string>" and (shell := ipython and ipython.get_ipython()):
        for cell in reversed(shell.history_manager.input_hist_raw):
            if cell.lstrip().startswith("%%") and code.co_name in cell:
                yield shell.transform_cell(cell.lstrip().partition("\n")[2])


@lru_cache(256)
def _is_source_of(text: str, code: CodeType) -> bool:
    """Return whether this source compiles to this function, at its line."""
    with suppress(SyntaxError, ValueError), warnings.catch_warnings(action="ignore"):
        module_code = compile_module(ast.parse(text), code)
        candidates = (
            c for c in iter_code_objects(module_code) if c.co_firstlineno == code.co_firstlineno
        )
        return any(
            normalize_bytecode(candidate) == normalize_bytecode(code) for candidate in candidates
        )
    return False


def _parse_quietly(text: str) -> ast.Module:
    with warnings.catch_warnings(action="ignore"):  # Python has warned of this text before
        return ast.parse(text)


def parse_module(text: str, code: CodeType) -> ast.Module:
    """Parse a function's file. In a notebook of marimo, the result is the cell as marimo runs it.

    Raises `SyntaxError` or `ValueError`.
    """
    module = _parse_quietly(text)
    if "marimo" not in sys.modules:
        return module
    for cell in module.body:
        if (
            isinstance(cell, ast.FunctionDef)
            and cell.lineno < code.co_firstlineno <= (cell.end_lineno or 0)
            and any(
                ast.unparse(decorator).startswith("app.cell") for decorator in cell.decorator_list
            )
        ):
            module = ast.Module([n for n in cell.body if not isinstance(n, ast.Return)], [])
    names = (n for c in iter_code_objects(code) for n in (c.co_name, *c.co_names, *c.co_varnames))
    renamed = {match[1]: match[0] for match in map(_PRIVATE_IN_MARIMO.fullmatch, names) if match}
    for node in ast.walk(module):
        if isinstance(node, ast.Name):
            node.id = renamed.get(node.id, node.id)
        elif isinstance(node, ast.FunctionDef):
            node.name = renamed.get(node.name, node.name)
    return module


def compile_module(module: ast.Module, like: CodeType) -> CodeType:
    """Compile a module with the file name and the flags of one of its functions."""
    flags = like.co_flags & __future__.annotations.compiler_flag | ast.PyCF_ALLOW_TOP_LEVEL_AWAIT
    module_code: CodeType = compile(module, like.co_filename, "exec", flags, dont_inherit=True)
    return module_code


def normalize_bytecode(code: CodeType) -> list[object]:
    """Return a function's comparable bytecode, without line numbers or strings' white space."""

    def normalize_constant(value: object) -> object:
        if isinstance(value, CodeType | str):  # `%autoreload` indents a docstring anew
            return value.split() if isinstance(value, str) else None
        return type(value), value

    return [
        (
            c.co_code,
            c.co_names,
            c.co_varnames,
            c.co_freevars,
            list(map(normalize_constant, c.co_consts)),
        )
        for c in iter_code_objects(code)
    ]
