"""Writes the files that a user asks for: all of them or none, and never over an input file."""

from __future__ import annotations

import os
import shutil
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path

from grail.errors import InvalidInput, Unavailable
from grail.storage.this_system import system


def check_distinct_files(inputs: Sequence[Path], outputs: Sequence[Path]) -> None:
    """Raise `InvalidInput` if an output is the same file as another path, even through a link."""
    paths_by_id = {_get_file_id(path): path for path in inputs if _is_regular_file(path)}
    for path in filter(_is_regular_file, outputs):
        other = paths_by_id.setdefault(_get_file_id(path), path)
        if other is not path:
            raise InvalidInput(
                f"got {path} for two files, so one would overwrite the other",
                hint="use a separate path for each file; nothing was written",
            )


def write_files_atomically(contents: Mapping[Path, str | bytes]) -> None:
    """Write each file, with strings in UTF-8. If this raises `InvalidInput`, no file has changed.

    A file in a read-only folder cannot be replaced, so it is overwritten once the other files are
    ready. It gets its old content back after a failure. Devices and pipes cannot be restored.
    """
    encoded = {
        path: content.encode() if isinstance(content, str) else content
        for path, content in contents.items()
    }
    with ExitStack() as cleanup:
        replacements: dict[Path, Path] = {}
        streams, in_place = list[Path](), list[Path]()
        for path, data in encoded.items():
            with _translate_write_errors(path):
                if not _is_regular_file(path):
                    streams.append(path)
                elif not os.access(path.resolve().parent, os.W_OK):
                    in_place.append(path)
                else:
                    target = path.resolve()
                    temp_path = target.with_name(f".{target.name}.{os.urandom(4).hex()}")
                    cleanup.callback(temp_path.unlink, missing_ok=True)
                    temp_path.write_bytes(data)
                    if target.exists():
                        target.open("ab").close()  # raises if the file is read-only
                        # This raises on Windows if another program keeps the file open.
                        system.retry_while_busy(partial(target.rename, target))
                        shutil.copymode(target, temp_path)
                    replacements[temp_path] = target
        with ExitStack() as undo:
            for path in in_place:
                with _translate_write_errors(path):
                    path.open("ab").close()  # raises if it is read-only or cannot be created
                    undo.callback(_restore_file, path, path.read_bytes())
                    path.write_bytes(encoded[path])
            for path in streams:
                with _translate_write_errors(path):
                    path.write_bytes(encoded[path])
            undo.pop_all()
        for temp_path, target in replacements.items():
            with _translate_write_errors(target):
                system.retry_while_busy(partial(temp_path.replace, target))


@contextmanager
def _translate_write_errors(path: Path) -> Iterator[None]:
    try:
        yield
    except OSError as exc:
        raise InvalidInput(
            f"{path}: {exc.strerror}", hint="choose another path for the output"
        ) from exc


def _restore_file(path: Path, old_content: bytes) -> None:
    try:
        path.write_bytes(old_content)
    except OSError as exc:
        raise Unavailable(f"{path}: its old content is lost: {exc.strerror}") from exc


def _is_regular_file(path: Path) -> bool:
    """Whether a path is an ordinary file, and not a terminal, a pipe or /dev/null."""
    if str(path).startswith(("/dev/std", "/dev/fd", "/proc/")):  # may belong to another program
        return False
    return path.is_file() or not path.exists()


def _get_file_id(path: Path) -> tuple[int, int] | Path:
    """An identifier of a file that is the same for all its names and links."""
    try:
        stat = path.stat()
    except OSError:
        return path.resolve()
    return stat.st_dev, stat.st_ino
