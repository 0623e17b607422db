"""Finds the source of a function, wherever Python has compiled it. No other module reads source.

A file may change after its import. So its earlier texts are kept, and `find_source` accepts only a
text that compiles to the function's bytecode.

Most source is in `linecache`: files, archives and notebook cells. Code from `%%time`, `exec`,
`python -c` or a pickle has a file name such as `<dynamic-code>`, which many texts share. Where its
text is found, `restore_source` gives the function a file name of its own and puts the text into
`linecache`. From then on the compiler, tracebacks and debuggers treat it as any other function.
"""

from __future__ import annotations

import ast
import hashlib
import linecache
import re
import sys
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass, replace
from functools import lru_cache
from importlib.machinery import SourceFileLoader
from pathlib import PurePath
from types import CodeType, FrameType, FunctionType
from typing import Any

from grail.contract.reflection.definition_order import Order, read_order, sort_attributes
from grail.contract.reflection.instructions import iter_code_objects
from grail.contract.reflection.source_match import (
    VerifiedSource,
    get_first_line,
    match_source,
    parse_text,
)

SOURCE_ATTRIBUTE = "__grail_source__"
"""The attribute of an app's class that holds its `Carried`."""

STORED_SOURCE_PREFIX = "<source "
"""Begins the file name of code whose text only `linecache` has."""

CodeKey = tuple[str, int, bytes]
Text = tuple[str, str]
"""The name of a file, and its text."""

_NEAREST_FRAMES = 8
_MAX_KEPT_TEXTS = 16

_kept_texts: dict[str, list[str]] = {}
"""The versions of each file that Python has run. The one that was needed last comes first."""


@dataclass(frozen=True, eq=False)
class Rewritten:
    """A constant of code that the SDK has rewritten, which leads to the code before that."""

    original: CodeType


def find_source(
    code: CodeType, module_globals: dict[str, Any] | None = None
) -> VerifiedSource | None:
    """Return the source of a running function, or None if no known text compiles to it.

    With the function's globals, the text may come from its module's loader, as for a zip file.
    """
    code = unwrap_code(code)
    file = code.co_filename
    hook = _get_import_hook(module_globals or {})
    best = None
    for text in _iter_versions(file, module_globals):
        source = match_source(code, text, hook=hook)
        if source is not None and source.relocated is None:
            best = source
            break
        best = best or source
    if best is not None:
        keep_text(file, best.text)
    return best


def _iter_versions(file: str, module_globals: dict[str, Any] | None) -> Iterator[str]:
    yield from _kept_texts.get(file, ())
    yield read_file(file, module_globals)


def _get_import_hook(module_globals: Mapping[str, object]) -> object:
    """Return a module's loader if it may change the code, as that of a type checker does."""
    loader = module_globals.get("__loader__")
    is_hook = isinstance(loader, SourceFileLoader) and type(loader) is not SourceFileLoader
    return loader if is_hook else None


def unwrap_code(code: CodeType) -> CodeType:
    """Return a function's code as it was before the SDK rewrote it."""
    for constant in (constant for each in iter_code_objects(code) for constant in each.co_consts):
        if isinstance(constant, Rewritten):
            # An inner function has the constant of the function around it.
            parts = {(c.co_name, c.co_firstlineno): c for c in iter_code_objects(constant.original)}
            return unwrap_code(parts.get((code.co_name, code.co_firstlineno), constant.original))
    return code


def read_source_text(code: CodeType, module_globals: dict[str, Any] | None = None) -> str:
    """Return the text to which the lines of some code refer; empty if there is none.

    This is also for frames, whose code may be a rewritten part of a function. Only `find_source`
    tells whether a function has its source.
    """
    source = find_source(code, module_globals)
    return source.text if source else read_running_text(code.co_filename)


def read_running_text(file: str) -> str:
    """Return a file or cell as Python has run it, for the class that was read last."""
    return next(_iter_versions(file, None))


def read_line(file: str, line: int) -> str:
    """Return a line of `read_running_text` without its indentation, or an empty string."""
    return "".join(read_running_text(file).split("\n")[line - 1 : line]).strip()


def read_file(file: str, module_globals: dict[str, Any] | None = None) -> str:
    """Return the present text of a file or cell, which Python may never have run."""
    linecache.checkcache(file)
    return "".join(linecache.getlines(file, module_globals))


def keep_text(file: str, text: str) -> None:
    """Remember a text that Python has run."""
    kept = _kept_texts.get(file, [])
    if text and kept[:1] != [text]:
        _kept_texts[file] = [text, *(other for other in kept if other != text)][:_MAX_KEPT_TEXTS]


def differs_from_file(function: FunctionType) -> bool:
    """Return whether a function comes from a module's file that now has other code."""
    code = unwrap_code(function.__code__)
    if function.__globals__.get("__file__") != code.co_filename:
        return False
    text = read_file(code.co_filename)
    return bool(text) and not match_source(code, text, hook=_get_import_hook(function.__globals__))


def format_reload_hint(module: str) -> str:
    """Say how to make Python run the present text of a module."""
    if module == "__main__" or module not in sys.modules:
        return "run the cell or the script again"
    return (
        f"restart Python, or run `import importlib, {module}; importlib.reload({module})` and "
        "then import or define the class again"
    )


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
        self.app: type | None = None
        self.order = _recover_order(self.known) if order is None else order
        """The order of the attributes before the class was pickled. Empty for the original."""
        self.nearby: list[str] = []
        """Texts that may be the source of the class."""

    @classmethod
    def of(cls, app: type, functions: Callable[[], Iterable[FunctionType]]) -> Carried:
        """Capture the source while `app` is being defined: only a caller's frame may have it."""
        carried = cls(functions)
        carried.app = app
        methods = (member for member in vars(app).values() if isinstance(member, FunctionType))
        if any(member.__code__.co_filename.startswith("<") for member in methods):
            definition = re.compile(rf"\bclass\s+{app.__name__}\b")
            carried.nearby = list(filter(definition.search, _iter_caller_strings()))
        return carried

    def adopt(self, stored: Carried) -> None:
        """Take the source and the order that a pickle has for this class."""
        self.known = stored.known
        self.order = stored.order

    def __reduce__(self) -> tuple[Any, ...]:
        by_text: dict[Text, list[CodeType]] = {}
        for function in self._functions():
            code = function.__code__
            if source := find_source(code, function.__globals__):
                by_text.setdefault((code.co_filename, source.text), []).append(code)
        sources = dict(self.known)
        for (file, text), code_objects in by_text.items():
            excerpt = make_excerpt(
                text, frozenset(code_object.co_firstlineno for code_object in code_objects)
            )
            sources |= dict.fromkeys(map(_key, code_objects), (file, excerpt))
        order = dict(self.order)
        if self.app is not None:
            order = {base.__name__: list(own) for base, own in list_definitions(self.app)}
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
    """Read the order from the source, for a pickle that does not store it."""
    texts = dict.fromkeys(known.values())
    if any(file.startswith(STORED_SOURCE_PREFIX) for file, _ in texts):
        return {}  # it may be the copy of a copy, whose simulation numbered its coins by name
    return read_order(parse_text(text) for _, text in texts)


def restore_source(function: FunctionType, app: type) -> None:
    """Make the file name and the lines of an app's function refer to its source, if it has one."""
    code = function.__code__
    # Python 3.13 gives all texts of the prompt and of `-c` the names that generated code has.
    is_shared_name = code.co_filename in {"<string>", "<stdin>"}
    if not is_shared_name and (source := find_source(code, function.__globals__)):
        relocate(function, source)
        return
    carried: list[Carried] = [
        vars(base)[SOURCE_ATTRIBUTE] for base in app.__mro__ if SOURCE_ATTRIBUTE in vars(base)
    ]
    texts = [carrier.known[_key(code)] for carrier in carried if _key(code) in carrier.known]
    if code.co_filename.startswith("<"):
        nearby = (text for carrier in carried for text in carrier.nearby)
        texts += [(code.co_filename, text) for text in (*nearby, *_iter_interactive_sources(code))]
    for name, text in texts:
        source = match_source(unwrap_code(code), text)
        # A string with the function at another line is not what `exec` got.
        if source and get_first_line(source.tree) == code.co_firstlineno:
            function.__code__ = _replace_filename(code, register_text(name, text))
            return


def register_text(name: str, text: str) -> str:
    """Put the text of a file or cell into `linecache`, and return its file name there."""
    digest = hashlib.sha256(text.encode()).hexdigest()[:12]
    file = f"{STORED_SOURCE_PREFIX}{digest}>/{PurePath(name).name}"
    lines = [f"{line}\n" for line in text.split("\n")]
    linecache.cache[file] = len(text), None, lines, file
    return file


def relocate(function: FunctionType, source: VerifiedSource | None) -> None:
    """Give a function the lines of its source, by which errors and checks find its statements."""
    code = source.relocated if source else None
    if code is not None and code.co_freevars == function.__code__.co_freevars:
        function.__code__ = code


def _key(code: CodeType) -> CodeKey:
    return code.co_qualname, code.co_firstlineno, code.co_code


def _replace_filename(value: Any, file: str) -> Any:
    if isinstance(value, CodeType):
        constants = tuple(_replace_filename(constant, file) for constant in value.co_consts)
        return value.replace(co_filename=file, co_consts=constants)
    if isinstance(value, Rewritten):
        return replace(value, original=_replace_filename(value.original, file))
    return value


@lru_cache(64)
def make_excerpt(text: str, lines: frozenset[int], *, has_imports: bool = True) -> str:
    """Keep the imports, and the statements at these lines. The others may hold secrets."""
    kept_lines: set[int] = set()
    for node in parse_text(text).body:
        first = get_first_line(node)
        span = range(first, (node.end_lineno or first) + 1)
        is_import = isinstance(node, ast.Import | ast.ImportFrom)
        if (is_import and has_imports) or not lines.isdisjoint(span):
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
