"""Finds the files that an enclave needs, by importing every module of `grail_enclave`.

This runs in a process that can import only the standard library and the enclave's own packages.
After the imports, the process lists the files of all imported modules and all loaded shared
libraries. An import inside a function would be missed, so a test forbids such imports.
"""

from __future__ import annotations

import importlib
import pkgutil
import sys
from dataclasses import dataclass
from importlib.machinery import PathFinder
from pathlib import Path

ENCLAVE_PACKAGE = "grail_enclave"

PROJECT = ("grail", "grail_enclave")
"""The project's own packages. The image contains only the modules that the enclave imports from
them."""

LATER = (
    "array",
    "cryptography.hazmat.backends.openssl.backend",
    "encodings.idna",
    "linecache",
    "runpy",
    "shutil",
    "stringprep",
    "traceback",
    "unicodedata",
)
"""Modules that Python or a library imports only when it needs them: for passed file descriptors,
ECDSA, `-m`, wrong arguments, tracebacks and host names."""

NOT_MEASURED = "grail_devnet"
"""The package of this tool. The package is not part of the enclave."""


@dataclass(frozen=True, slots=True)
class Closure:
    """The files that an enclave needs.

    - `standard`: modules of the standard library, by their paths in the image's library folder.
    - `application`: all other Python modules, by their paths in the image's folder `app`.
    - `libraries`: the shared libraries that are not Python modules, including the loader.
    - `loaded`: the files of modules that were imported. The other modules in the image are there
      because they may be imported later.
    """

    interpreter: Path
    loader: Path
    libraries: tuple[Path, ...]
    standard: dict[str, Path]
    application: dict[str, Path]
    loaded: frozenset[Path]


def closure() -> Closure:
    """Import the whole enclave into this process, and return the files that the enclave needs."""
    package = importlib.import_module(ENCLAVE_PACKAGE)
    for module in pkgutil.walk_packages(package.__path__, f"{ENCLAVE_PACKAGE}."):
        importlib.import_module(module.name)
    for name in LATER:
        importlib.import_module(name)
    imported_files = _list_imported_files()
    files = sorted(imported_files.keys() | _list_lazy_import_files(imported_files))
    binaries = _list_mapped_binaries()
    interpreter = Path(sys.executable).resolve()
    standard_root = Path(importlib.import_module("os").__file__ or "").resolve().parent
    import_roots = [Path(entry).resolve() for entry in sys.path if Path(entry).is_dir()]
    standard = dict[str, Path]()
    application = dict[str, Path]()
    for file in files:
        root = max(
            (folder for folder in import_roots if file.is_relative_to(folder)),
            key=lambda p: len(p.parts),
        )
        if root.is_relative_to(standard_root):
            standard[str(file.relative_to(standard_root))] = file
        else:
            application[str(file.relative_to(root))] = file
    libraries = binaries - set(files) - {interpreter}
    (loader,) = {library for library in libraries if library.name.startswith(("ld-", "ld."))}
    return Closure(
        interpreter,
        loader,
        tuple(sorted(libraries)),
        standard,
        application,
        frozenset(imported_files),
    )


def _list_imported_files() -> dict[Path, str]:
    return {
        Path(file).resolve(): name
        for name, module in list(sys.modules.items())
        if name.partition(".")[0] not in (NOT_MEASURED, "__main__")
        for file in (_find_module_file(name), getattr(module, "__file__", None))
        if file is not None
    }


def _find_module_file(name: str) -> str | None:
    """Return the file that an import of this module runs, or None if the module has no file.

    A module may replace itself in `sys.modules` during the import. Its `__file__` is then the
    replacement's file, but the image needs the original file, too.
    """
    parent = name.rpartition(".")[0]
    path = getattr(sys.modules.get(parent), "__path__", None)
    if parent and path is None:
        return None
    spec = PathFinder.find_spec(name, path)
    return spec.origin if spec is not None and spec.has_location else None


def _list_lazy_import_files(imported_files: dict[Path, str]) -> set[Path]:
    """Return all Python files of the imported third-party packages, and all encodings.

    Third-party packages may import more of their own modules later, for example from native code.
    """
    files = set()
    for path, name in imported_files.items():
        is_third_party = {"site-packages", "dist-packages"} & set(
            path.parts
        ) and name not in PROJECT
        is_package_root = is_third_party and "." not in name and path.name == "__init__.py"
        if is_package_root or name == "encodings":
            files |= {file.resolve() for file in path.parent.rglob("*.py")}
    return files


def _list_mapped_binaries() -> set[Path]:
    """Return all programs and shared libraries that this process has loaded."""
    binaries = set()
    for line in Path("/proc/self/maps").read_text().splitlines():
        _span, permissions, _offset, _device, inode, *name = line.split(maxsplit=5)
        if "x" in permissions and inode != "0" and name:
            binaries.add(Path(name[0]).resolve())
    return binaries
