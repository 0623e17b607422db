"""Remembers which text each of an author's modules has run, and where a class was defined.

Python keeps neither. A module's text is taken when an app's class that may use it is created.
"""

from __future__ import annotations

import re
import sys
from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from importlib.machinery import SourceFileLoader
from importlib.util import resolve_name
from pathlib import Path
from types import CodeType, FunctionType, ModuleType
from typing import Any
from weakref import WeakKeyDictionary

from grail.contract.reflection.source_text import SOURCE_ATTRIBUTE, keep_text, read_file
from grail.contract.reflection.statements import ANY_NAME, list_globals
from grail.runtime.code_origin import Origin, find_frame_origin, find_origin

# Parsing each module would slow imports down, and a false match only keeps one more text.
_IMPORT = re.compile(r"^[ \t]*(?:from|import) +([\w., ]+)", re.MULTILINE)
_TRACKED = Origin.AUTHOR, Origin.LIBRARY


@dataclass(eq=False)
class ModuleRun:
    """One execution of a module, a script or a notebook's cell."""

    name: str
    file: str
    text: str
    spec: object
    """The module's `__spec__`. A reload replaces it."""
    first_modified_at: float | None = None
    """The time of the file when this module's first run was recorded."""
    used_texts: dict[tuple[str, str], str] = field(default_factory=dict)
    """The texts that the modules which it uses had then, by their names and files."""
    deleted_names: set[str] = field(default_factory=set)
    """The globals that only earlier texts define. `importlib.reload` keeps them."""
    code: CodeType | None = None
    """The code of a module that has defined a class. It may come from an outdated `.pyc` file."""

    @property
    def inputs(self) -> dict[str, str]:
        """The `used_texts` by name, without the modules whose names other files have taken."""
        texts = self.used_texts.items()
        return {name: text for (name, file), text in texts if _get_tracked_file(name) == file}


_module_runs: WeakKeyDictionary[ModuleType, ModuleRun] = WeakKeyDictionary()
_definitions: WeakKeyDictionary[type, tuple[ModuleRun, int]] = WeakKeyDictionary()


def record_definition(cls: type) -> None:
    """Keep the source of a class and of the modules that it uses. For `__init_subclass__`."""
    frame = sys._getframe(1)  # noqa: SLF001 -- inspect.stack() is slow
    while frame.f_back and frame.f_code.co_name in {"__init_subclass__", "__new__"}:
        frame = frame.f_back
    namespace = frame.f_globals
    file = frame.f_code.co_filename
    name = namespace.get("__name__", "")
    if find_frame_origin(frame) not in _TRACKED:
        run = ModuleRun(name, file, "", None)
    elif frame.f_code.co_name != "<module>" and _is_imported(namespace, file):
        run = find_module_run(sys.modules[name])  # a factory may run long after the import
    else:
        run = _record_run(namespace, file)
        if _is_imported(namespace, file) and type(namespace.get("__loader__")) is SourceFileLoader:
            run.code = frame.f_code
    _definitions[cls] = run, frame.f_lineno


def get_definition(cls: type) -> tuple[ModuleRun, int] | None:
    """Return the run that has created a class, and the line. None for a mixin."""
    return _definitions.get(get_newest_class(cls))


def get_newest_class(cls: type) -> type:
    """Return the class whose attributes `%autoreload` has copied to this one, or this one."""
    return getattr(vars(cls).get(SOURCE_ATTRIBUTE), "app", None) or cls


def find_module_run(module: ModuleType) -> ModuleRun:
    """Return the last run of an imported module. A new one is taken to have run the file's text."""
    run = _module_runs.get(module)
    if run is None or run.spec is not module.__spec__:
        return _record_run(vars(module), vars(module).get("__file__") or "")
    return run


def read_loaded_text(module: ModuleType) -> str:
    """Return the text that a module has run, or with which `%autoreload` has patched it since."""
    run = find_module_run(module)
    return read_file(run.file) if is_autoreloaded(run.name) else run.text


def is_autoreloaded(module: str) -> bool:
    """Return whether a module's file was saved again, and `%autoreload` has loaded it."""
    with suppress(AttributeError, KeyError, TypeError):
        magics = sys.modules["IPython"].get_ipython().magics_manager.registry["AutoreloadMagics"]
        reloader = magics._reloader  # noqa: SLF001 -- IPython has no public way to ask
        run = _module_runs[sys.modules[module]]
        modified_at = _read_mtime(run.file)
        is_loaded: bool = reloader.modules_mtimes[module] == modified_at
        return (
            is_loaded and run.file not in reloader.failed and modified_at != run.first_modified_at
        )
    return False


def _read_mtime(file: str) -> float | None:
    with suppress(OSError):
        return Path(file).stat().st_mtime
    return None


def _is_imported(namespace: Mapping[str, Any], file: str) -> bool:
    module = sys.modules.get(namespace.get("__name__", ""))
    return getattr(module, "__dict__", None) is namespace and namespace.get("__file__") == file


def _record_run(namespace: dict[str, Any], file: str) -> ModuleRun:
    text = read_file(file, namespace)
    keep_text(file, text)
    run = ModuleRun(namespace.get("__name__", ""), file, text, namespace.get("__spec__"))
    if _is_imported(namespace, file):
        module = sys.modules[run.name]
        earlier = _module_runs.get(module)
        run.first_modified_at = earlier.first_modified_at if earlier else _read_mtime(file)
        if earlier and earlier.text == text:
            run.deleted_names = earlier.deleted_names
        elif earlier and ANY_NAME not in (defined := list_globals(text)):
            run.deleted_names = (earlier.deleted_names | list_globals(earlier.text)) - defined
        _module_runs[module] = run  # first, because imports may form a cycle
        run.used_texts[run.name, file] = text
    if find_origin(run.name, file) is not Origin.AUTHOR:
        return run  # a library may import thousands of modules
    names = set[str]()
    for name in filter(_get_tracked_file, set(_iter_used_modules(namespace, text))):
        names |= {name, *find_module_run(sys.modules[name]).inputs}
    for name in sorted(names):
        run.used_texts[name, _get_tracked_file(name)] = read_loaded_text(sys.modules[name])
    return run


def _get_tracked_file(name: str) -> str:
    """Return the source file of an imported module of the author or of a library, or ""."""
    module = sys.modules.get(name)
    file = str(vars(module).get("__file__")) if type(module) is ModuleType else ""
    return file if file.endswith(".py") and find_origin(name, file) in _TRACKED else ""


def _iter_used_modules(namespace: Mapping[str, Any], text: str) -> Iterator[str]:
    for name in re.findall(r"[\w.]+", " ".join(_IMPORT.findall(text))):
        with suppress(ImportError):
            yield resolve_name(name, namespace.get("__package__"))
    for value in list(namespace.values()):
        if type(value) is ModuleType:
            yield value.__name__
        elif issubclass(type(value), type | FunctionType):
            yield str(value.__module__)
