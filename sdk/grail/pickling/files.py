"""`grail.dump` and `grail.load`, which keep a simulation or a result in a file."""

from __future__ import annotations

import hashlib
import os
import pickle
import pickletools
from pathlib import Path
from typing import Any

from grail.errors import InvalidInput
from grail.pickling.pickler import make_pickle
from grail.pickling.unpickler import load_pickle
from grail.storage.output_files import write_files_atomically
from grail.storage.pickles import VersionFirst
from grail.storage.private_files import unreadable

_JOBLIB_ARRAY = b"joblib.numpy_pickle"
"""Marks a file of `joblib.dump` with an array, whose bytes lie between the pickle's opcodes."""

_CHECKSUM_LABEL = b"grail sha256"
_CHECKSUM_SIZE = len(_CHECKSUM_LABEL) + hashlib.sha256().digest_size
_CHECKSUM_PREFIX = b"\x80\x05" + pickle.SHORT_BINBYTES + bytes([_CHECKSUM_SIZE]) + _CHECKSUM_LABEL
"""A dump begins with bytes that it pushes and pops, so plain `pickle.load` skips the checksum."""
_HEADER_SIZE = len(_CHECKSUM_PREFIX) + hashlib.sha256().digest_size + len(pickle.POP)


def dump(value: object, path: str | os.PathLike[str]) -> None:
    """Write a simulation to a file, for `grail.load`. It also takes results, and tuples of them.

    To keep a simulation together with its wallets and apps, pass `(sim, alice, pool)`. The file
    has the source of the classes that a notebook or the main script defines, and only the names of
    imported classes. It opens on every supported version of Python. Open PSBTs are omitted. An
    existing file is replaced, and stays unchanged if this call fails. Raises `InvalidInput` if
    the file cannot be written.
    """
    file = _parse_path(path, 'grail.dump(sim, "market.pickle")')
    write_files_atomically({file: _add_checksum(make_pickle(VersionFirst(value)))})


def load(path: str | os.PathLike[str]) -> Any:
    """Return the value in a file of `grail.dump`, `pickle` or cloudpickle, from any release so far.

    Load only files that you trust, because a pickle can run any code. No class of the program
    changes. Raises `InvalidInput` if the file is missing, corrupt or not a pickle, if it needs a
    class that cannot be imported, or if a later release wrote it.
    """
    file = _parse_path(path, 'grail.load("market.pickle")')
    try:
        data = file.read_bytes()
    except OSError as exc:
        error = unreadable(file, exc)
        error.hint = f"check the path; the current folder is {Path.cwd()}"
        raise error from exc
    _verify_checksum(file, data)
    if not data.startswith(pickle.PROTO):  # ordinary text can resemble the first two protocols
        _check_opcodes(file, data)
    try:
        return load_pickle(data)
    except Exception:  # a corrupt pickle can raise anything
        _check_opcodes(file, data)
        raise


def _add_checksum(data: bytes) -> bytes:
    digest = hashlib.sha256(data).digest()
    return _CHECKSUM_PREFIX + digest + pickle.POP + data


def _verify_checksum(file: Path, data: bytes) -> None:
    """Raise `InvalidInput` if a file has a wrong checksum. Files up to 0.15.0 have none."""
    # Either half of the prefix marks a checksum, since the other may be the corrupt part.
    opcodes = _CHECKSUM_PREFIX.removesuffix(_CHECKSUM_LABEL)
    has_checksum = data.startswith(opcodes) or data.startswith(_CHECKSUM_LABEL, len(opcodes))
    if has_checksum and data != _add_checksum(data[_HEADER_SIZE:]):
        raise _make_corrupt_error(file, data)


def _make_corrupt_error(file: Path, data: bytes) -> InvalidInput:
    return InvalidInput(
        f"{file}: the pickle is truncated or corrupt ({len(data):,} bytes)",
        hint="copy the file again, or write it again with grail.dump",
    )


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
            raise _make_corrupt_error(file, data) from None
        raise InvalidInput(
            f"{file}: expected a pickle, got another kind of file",
            hint="pass a file of grail.dump or pickle.dump. Decompress a compressed file first, "
            "and read a file of joblib.dump with joblib.load",
        ) from None
