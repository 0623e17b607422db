"""Loads an app's class from a Python file, which can import modules from its own folder."""

from __future__ import annotations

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
    from grail.contract.pooled_app import PooledApp


def redirect_prints_to_stderr() -> AbstractContextManager[TextIO]:
    """Print the output of the app's own code to stderr. Stdout is for the command's result."""
    return redirect_stdout(sys.stderr)


def load_app_class(spec: str) -> type[PooledApp]:
    """The class of FILE:CLASS or MODULE:CLASS, or the only app of FILE. Raises `InvalidInput`."""
    from grail.contract.pooled_app import PooledApp

    if spec.lower().endswith(".py"):
        return _load_only_app(spec)
    location, colon, name = spec.rpartition(":")
    if not colon or not location:
        raise InvalidInput(
            f"got {spec[:80]!r}, expected FILE:CLASS",
            hint="pass a file and a class, such as jar.py:Jar",
        )
    module = import_user_module(location)
    app_class = getattr(module, name, None)
    if not (isinstance(app_class, type) and issubclass(app_class, PooledApp)):
        app_names = [
            n for n, v in vars(module).items()
            if isinstance(v, type) and issubclass(v, PooledApp) and v is not PooledApp
        ]  # fmt: skip
        raise InvalidInput(
            f"{location} has no app {name[:60]!r}",
            hint=f"available: {', '.join(app_names) or 'none'}",
        )
    return app_class


def _load_only_app(path: str) -> type[PooledApp]:
    from grail.contract.pooled_app import PooledApp

    module = import_user_module(path)
    classes = (value for value in vars(module).values() if isinstance(value, type))
    own_classes = dict.fromkeys(each for each in classes if each.__module__ == module.__name__)
    apps = [each for each in own_classes if issubclass(each, PooledApp)]
    if len(apps) != 1:
        specs = " or ".join(f"{path}:{app.__name__}" for app in apps)
        raise InvalidInput(
            f"got {path[:80]!r}, expected FILE:CLASS",
            hint=f"write {specs}" if apps else "the file defines no subclass of grail.PooledApp",
        )
    return apps[0]


def import_user_module(location: str) -> ModuleType:
    """The module that FILE or MODULE names. Raises `InvalidInput`."""
    try:
        with redirect_prints_to_stderr():
            return (
                _import_from_file(Path(location))
                if location.lower().endswith(".py")
                else _import_by_name(location)
            )
    except GrailError:
        raise
    except Exception as exc:
        raise InvalidInput(f"{location}: {_format_import_error(exc)}") from exc


def _import_from_file(path: Path) -> ModuleType:
    if not path.is_file():
        raise InvalidInput(f"{path}: no such file", hint="pass the path of a Python file")
    try:
        importlib.util.decode_source(path.read_bytes())
    except (SyntaxError, UnicodeDecodeError) as exc:
        raise InvalidInput(
            f"{path}: Python cannot decode the file",
            hint="save it as UTF-8, not as UTF-16 or ANSI",
        ) from exc
    _add_to_sys_path(path.resolve().parent)
    is_name_taken = path.stem in sys.modules or path.stem in sys.stdlib_module_names
    name = f"_app_{path.stem}" if is_name_taken else path.stem  # types.py must not hide `types`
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


def _import_by_name(name: str) -> ModuleType:
    _add_to_sys_path(Path.cwd())
    return importlib.import_module(name)


def _add_to_sys_path(folder: Path) -> None:
    """Let Python find the modules in a folder before installed packages.

    The standard library still comes first. The SDK imports some standard modules later, and a file
    of the same name in the folder must not hide them.
    """
    if str(folder) not in sys.path:
        site_indices = (
            index for index, entry in enumerate(sys.path) if entry.endswith("-packages")
        )
        sys.path.insert(next(site_indices, len(sys.path)), str(folder))


def _format_import_error(error: Exception) -> str:
    if isinstance(error, SyntaxError):
        return str(error)
    frames = traceback.extract_tb(error.__traceback__)
    user_frames = [frame for frame in frames if not frame.filename.startswith("<frozen")]
    location = (
        f"{Path(user_frames[-1].filename).name}, line {user_frames[-1].lineno}: "
        if user_frames
        else ""
    )
    return f"{location}{type(error).__name__}: {error}"
