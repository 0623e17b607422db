"""`grail.dump` and `grail.load`, which keep a simulation or a result in a file."""

from __future__ import annotations

import io
import os
import pickle
import pickletools
import sys
from pathlib import Path
from types import CodeType
from typing import Any

import cloudpickle

from grail.errors import InvalidInput
from grail.storage.output_files import write_files_atomically
from grail.storage.pickles import VersionFirst, load_code, unpickle
from grail.storage.private_files import unreadable

_JOBLIB_ARRAY = b"joblib.numpy_pickle"
"""Marks a file of `joblib.dump` with an array, whose bytes lie between the pickle's opcodes."""


def dump(value: object, path: str | os.PathLike[str]) -> None:
    """Write a simulation to a file, for `grail.load`. It also takes results, and tuples of them.

    To keep a simulation together with its wallets and apps, pass `(sim, alice, pool)`. The file
    has the code of the classes that a notebook or the main script defines, and only the names of
    imported classes. A file with code needs the same version of Python to load. Open PSBTs are
    omitted. An existing file is replaced, and stays unchanged if this call fails. Raises
    `InvalidInput` if the file cannot be written.
    """
    file = _parse_path(path, 'grail.dump(sim, "market.pickle")')
    buffer = io.BytesIO()
    _Pickler(buffer, protocol=5).dump(VersionFirst(value))
    write_files_atomically({file: buffer.getvalue()})


def load(path: str | os.PathLike[str]) -> Any:
    """Return the value in a file of `grail.dump`, `pickle` or cloudpickle, from any release so far.

    Load only files that you trust, because a pickle can run any code. Raises `InvalidInput` if the
    file is missing, truncated or not a pickle, if it needs a class that cannot be imported, or if
    a later release wrote it.
    """
    file = _parse_path(path, 'grail.load("market.pickle")')
    try:
        data = file.read_bytes()
    except OSError as exc:
        error = unreadable(file, exc)
        error.hint = f"check the path; the current folder is {Path.cwd()}"
        raise error from exc
    if not data.startswith(pickle.PROTO):  # ordinary text can resemble the first two protocols
        _check_opcodes(file, data)
    try:
        return unpickle(data)
    except Exception:  # a corrupt pickle can raise anything
        _check_opcodes(file, data)
        raise


class _Pickler(cloudpickle.Pickler):  # type: ignore[misc]
    """Stores bytecode with its version of Python, because another version may crash on it."""

    def reducer_override(self, value: object) -> Any:
        if isinstance(value, CodeType):
            return load_code, (sys.version_info[:2], *self.dispatch_table[CodeType](value))
        return super().reducer_override(value)


def _parse_path(path: object, example: str) -> Path:
    if not isinstance(path, str | os.PathLike):
        raise InvalidInput(
            f"path: got {type(path).__name__}, expected a string or a Path",
            hint=f"pass a file's path, as in {example}",
        )
    return Path(path).expanduser()


def _check_opcodes(file: Path, data: bytes) -> None:
    """Raise `InvalidInput` unless the data is a complete pickle. Nothing of it runs."""
    try:
        for _ in pickletools.genops(data):
            pass
    except ValueError:
        if not data or (data.startswith(pickle.PROTO) and _JOBLIB_ARRAY not in data):
            raise InvalidInput(
                f"{file}: the pickle is truncated or corrupt ({len(data):,} bytes)",
                hint="copy the file again, or write it again with grail.dump",
            ) from None
        raise InvalidInput(
            f"{file}: expected a pickle, got another kind of file",
            hint="pass a file of grail.dump or pickle.dump. Decompress a compressed file first, "
            "and read a file of joblib.dump with joblib.load",
        ) from None
