"""Writes an enclave's image into a folder. `launch.write_image()` runs this in a new process.

    python3, python3._pth            the interpreter, and the list of folders that it imports from
    lib/                             the loader and all shared libraries, each under its DT_SONAME
    lib/pythonX.Y/                   the loaded modules of the standard library, and all encodings
    app/                             grail_enclave, its dependencies, and the parts of grail it uses
    etc/openssl.cnf                  empty: the machine's own file could load other libraries

An image is read-only, so it comes with the bytecode of all modules that the enclave loads. Python
runs this bytecode without comparing it with the source (PEP 552), so the image's hash covers the
bytecode, too. Compiling is the slowest step. So devnets keep the bytecode in the user's cache.
The bytecode has empty docstrings, which saves each enclave 1.2 MB. The sources keep theirs.
"""

from __future__ import annotations

import ast
import hashlib
import importlib.util
import marshal
import os
import shutil
import sys
from importlib.util import MAGIC_NUMBER
from pathlib import Path
from typing import TYPE_CHECKING

from grail_devnet.image.closure import Closure, closure
from grail_devnet.image.elf import soname

if TYPE_CHECKING:
    from grail.contract.circuits.key_cache import Cache

FILE_MODE = 0o400
PROGRAM_MODE = 0o500
FOLDER_MODE = 0o500

PRELOAD = b"/etc/ld.so.preload"
"""A file that lists libraries which the dynamic loader adds to every program. The image's loader
has zeros in place of this path, so that it never reads the file."""

UNCHECKED = 1
"""The flag of PEP 552 for bytecode that Python never compares with its source."""

CACHE_VERSION = b"without docstrings\0"
"""Part of the cache's keys. Change it with `_compile_to_pyc`, to invalidate older bytecode."""


def main(*, cached: bool = False) -> None:
    """Write an image into the folder that the last command-line argument names."""
    enclave_files = closure()
    write(enclave_files, Path(sys.argv[-1]), bytecode_cache() if cached else None)


def bytecode_cache() -> Cache:
    """Return the cache with the bytecode of earlier images.

    Raises `InvalidInput` if other users could have written to the cache.
    """
    # A top-level import would add the cache to the image.
    from grail.contract.circuits.key_cache import Cache
    from grail.storage.private_files import cache_root

    return Cache(cache_root() / "bytecode")


def write(found: Closure, folder: Path, cache: Cache | None = None) -> None:
    """Write an image of these files into a new folder."""
    version = f"python{sys.version_info.major}.{sys.version_info.minor}"
    _copy_new_file(found.interpreter, folder / "python3", PROGRAM_MODE)
    roots = f"lib/{version}\nlib/{version}/lib-dynload\napp\n"
    _write_new_file(folder / "python3._pth", roots.encode())
    for library in found.libraries:
        raw = library.read_bytes()
        target = folder / "lib" / (soname(raw) or library.name)
        if library == found.loader:
            _write_new_file(target, raw.replace(PRELOAD, bytes(len(PRELOAD))), PROGRAM_MODE)
        else:
            _write_new_file(target, raw)
    sources = []
    for root, files in ((f"lib/{version}", found.standard), ("app", found.application)):
        for name, source in files.items():
            _copy_new_file(source, folder / root / name, FILE_MODE)
            if source in found.loaded and source.suffix == ".py":
                sources.append(f"{root}/{name}")
    _write_new_file(folder / "etc" / "openssl.cnf", b"")
    _compile_in_parallel(folder, sources, cache)
    for path, _folders, _files in os.walk(folder, topdown=False):
        Path(path).chmod(FOLDER_MODE)


def _compile_in_parallel(folder: Path, names: list[str], cache: Cache | None) -> None:
    """Compile all modules, in two processes."""
    for name in names:
        pyc_path = importlib.util.cache_from_source(str(folder / name))
        Path(pyc_path).parent.mkdir(exist_ok=True, mode=0o700)
    child_pid = os.fork()
    if child_pid == 0:
        succeeded = False
        try:
            _compile_batch(folder, names[1::2], cache, "1")
            succeeded = True
        finally:
            os._exit(0 if succeeded else 1)
    _compile_batch(folder, names[::2], cache, "0")
    _pid, status = os.waitpid(child_pid, 0)
    if status != 0:
        raise ChildProcessError("image: bytecode could not be compiled")


def _compile_batch(folder: Path, names: list[str], cache: Cache | None, cache_key: str) -> None:
    """Compile modules, or take their bytecode from the cache.

    `cache_key` names the cache entry to read. The entry is then rewritten to hold only these
    modules.
    """
    cache_entry = None if cache is None else cache.load(cache_key)
    old_bytecode: dict[bytes, bytes] = {} if cache_entry is None else marshal.loads(cache_entry)  # noqa: S302
    new_bytecode: dict[bytes, bytes] = {}
    for name in names:
        source = folder / name
        raw = source.read_bytes()
        key = hashlib.sha256(MAGIC_NUMBER + CACHE_VERSION + name.encode() + b"\0" + raw).digest()
        new_bytecode[key] = old_bytecode.get(key) or _compile_to_pyc(raw, name)
        _write_new_file(Path(importlib.util.cache_from_source(str(source))), new_bytecode[key])
    if cache is not None and new_bytecode.keys() != old_bytecode.keys():
        cache.store(cache_key, marshal.dumps(new_bytecode))


def _compile_to_pyc(source: bytes, name: str) -> bytes:
    tree = ast.parse(source, name)
    _clear_docstrings(tree.body)
    code = compile(tree, name, "exec", dont_inherit=True)
    header = MAGIC_NUMBER + UNCHECKED.to_bytes(4, "little")
    return header + importlib.util.source_hash(source) + marshal.dumps(code)


def _clear_docstrings(body: list[ast.stmt]) -> None:
    """Empty the docstring of this code, and those of the classes and functions that it defines.

    Python's option `-OO` is not used, because it would also remove all `assert` statements.
    """
    match body:
        case [ast.Expr(value=ast.Constant(value=str()) as docstring), *_]:
            docstring.value = ""
    for node in body:
        if isinstance(node, ast.ClassDef | ast.FunctionDef | ast.AsyncFunctionDef):
            _clear_docstrings(node.body)


def _copy_new_file(source: Path, target: Path, mode: int) -> None:
    _prepare_new_path(target)
    shutil.copyfile(source, target)
    target.chmod(mode)


def _write_new_file(target: Path, data: bytes, mode: int = FILE_MODE) -> None:
    _prepare_new_path(target)
    target.write_bytes(data)
    target.chmod(mode)


def _prepare_new_path(target: Path) -> None:
    target.parent.mkdir(parents=True, exist_ok=True, mode=0o700)
    if target.exists():
        raise FileExistsError(f"image: two files are named {target.name}")
