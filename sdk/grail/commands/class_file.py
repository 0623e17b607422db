"""Loads an app's class from a Python file, which can import modules from its own folder."""

from __future__ import annotations

import codecs
import importlib
import importlib.util
import sys
import traceback
from contextlib import AbstractContextManager, redirect_stdout
from importlib.machinery import SourceFileLoader
from pathlib import Path
from types import ModuleType
from typing import TYPE_CHECKING, TextIO

from grail.errors import GrailError, InvalidInput

if TYPE_CHECKING:
    from grail.contract.guarded import PooledApp


def prints_apart() -> AbstractContextManager[TextIO]:
    """Print the output of the app's own code to stderr. Stdout is for the command's result."""
    return redirect_stdout(sys.stderr)


def loaded(which: str) -> type[PooledApp]:
    """The class that FILE:CLASS or MODULE:CLASS names. Raises `InvalidInput`."""
    from grail.contract.guarded import PooledApp

    where, colon, name = which.rpartition(":")
    if not colon or not where:
        raise InvalidInput(
            f"got {which[:80]!r}, expected FILE:CLASS",
            hint="give a file and a class, such as jar.py:Jar",
        )
    module = imported(where)
    found = getattr(module, name, None)
    if not (isinstance(found, type) and issubclass(found, PooledApp)):
        listed = [
            n for n, v in vars(module).items()
            if isinstance(v, type) and issubclass(v, PooledApp) and v is not PooledApp
        ]  # fmt: skip
        raise InvalidInput(
            f"{where} has no app {name[:60]!r}", hint=f"it has: {', '.join(listed) or 'none'}"
        )
    return found


def imported(where: str) -> ModuleType:
    """The module that FILE or MODULE names. Raises `InvalidInput`."""
    try:
        with prints_apart():
            return _of_file(Path(where)) if where.lower().endswith(".py") else _of_name(where)
    except GrailError:
        raise
    except Exception as exc:
        if isinstance(exc.__cause__, KeyboardInterrupt):
            raise  # Python 3.11 turns Ctrl-C into a RuntimeError while it creates a class
        raise InvalidInput(f"{where}: {_told(exc)}") from exc


def _of_file(path: Path) -> ModuleType:
    if not path.is_file():
        raise InvalidInput(f"{path}: no such file", hint="give the path of a Python file")
    with path.open("rb") as file:
        if file.read(2) in (codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE):
            raise InvalidInput(
                f"{path}: the file is saved as UTF-16, which Python does not read",
                hint="save it as UTF-8",
            )
    _find_beside(path.resolve().parent)
    taken = path.stem in sys.modules or path.stem in sys.stdlib_module_names
    name = f"_app_{path.stem}" if taken else path.stem  # types.py must not hide `types`
    spec = importlib.util.spec_from_file_location(
        name,
        path,
        loader=SourceFileLoader(name, str(path)),  # also for jar.PY
    )
    assert spec is not None
    assert spec.loader is not None
    module = importlib.util.module_from_spec(spec)
    sys.modules[name] = module  # annotations of fields are looked up there
    spec.loader.exec_module(module)
    return module


def _of_name(name: str) -> ModuleType:
    _find_beside(Path.cwd())
    return importlib.import_module(name)


def _find_beside(folder: Path) -> None:
    """Let Python find the modules in a folder before installed packages.

    The standard library still comes first. The SDK imports some standard modules later, and a file
    of the same name in the folder must not hide them.
    """
    if str(folder) not in sys.path:
        ends = (at for at, place in enumerate(sys.path) if place.endswith("-packages"))
        sys.path.insert(next(ends, len(sys.path)), str(folder))


def _told(error: Exception) -> str:
    if isinstance(error, SyntaxError):
        return str(error)
    frames = traceback.extract_tb(error.__traceback__)
    own = [each for each in frames if not each.filename.startswith("<frozen")]
    at = f"{Path(own[-1].filename).name}, line {own[-1].lineno}: " if own else ""
    return f"{at}{type(error).__name__}: {error}"
