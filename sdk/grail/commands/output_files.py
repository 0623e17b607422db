"""Writes the output files of a command: all of them or none, and never over an input file."""

from __future__ import annotations

import os
import shutil
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from pathlib import Path

from grail.errors import InvalidInput, Unavailable


def check_apart(inputs: Sequence[Path], outputs: Sequence[Path]) -> None:
    """Raise `InvalidInput` if an output is the same file as another path, even through a link."""
    taken = {_place(path): path for path in inputs if _is_kept(path)}
    for path in filter(_is_kept, outputs):
        other = taken.setdefault(_place(path), path)
        if other is not path:
            raise InvalidInput(
                f"got {path} for two files, so one would overwrite the other",
                hint="give each file a name of its own; nothing was written",
            )


def write_all(texts: Mapping[Path, str]) -> None:
    """Write each text to its file. If this raises `InvalidInput`, no file has changed.

    A file in a read-only folder cannot be replaced, so it is overwritten once the other files are
    ready. It gets its old content back after a failure. Devices and pipes cannot be restored.
    """
    with ExitStack() as cleanup:
        ready: dict[Path, Path] = {}
        streams, in_place = list[Path](), list[Path]()
        for path, text in texts.items():
            with _writing(path):
                if not _is_kept(path):
                    streams.append(path)
                elif not os.access(path.resolve().parent, os.W_OK):
                    in_place.append(path)
                else:
                    target = path.resolve()
                    beside = target.with_name(f".{target.name}.{os.getpid()}")
                    cleanup.callback(beside.unlink, missing_ok=True)
                    beside.write_text(text)
                    if target.exists():
                        target.open("a").close()  # raises if the file is read-only
                        shutil.copymode(target, beside)
                    ready[beside] = target
        with ExitStack() as undo:
            for path in in_place:
                with _writing(path):
                    path.open("a").close()  # raises if the file is read-only or cannot be created
                    undo.callback(_restore, path, path.read_bytes())
                    path.write_text(texts[path])
            for path in streams:
                with _writing(path):
                    path.write_text(texts[path])
            undo.pop_all()
        for beside, target in ready.items():
            beside.replace(target)


@contextmanager
def _writing(path: Path) -> Iterator[None]:
    try:
        yield
    except OSError as exc:
        raise InvalidInput(
            f"{path}: {exc.strerror}", hint="choose another path for the output"
        ) from exc


def _restore(path: Path, old: bytes) -> None:
    try:
        path.write_bytes(old)
    except OSError as exc:
        raise Unavailable(f"{path}: its old content is lost: {exc.strerror}") from exc


def _is_kept(path: Path) -> bool:
    """Whether a path is an ordinary file, and not a terminal, a pipe or /dev/null."""
    if str(path).startswith(("/dev/std", "/dev/fd", "/proc/")):  # may belong to another program
        return False
    return path.is_file() or not path.exists()


def _place(path: Path) -> tuple[int, int] | Path:
    """An identifier of a file that is the same for all its names and links."""
    try:
        found = path.stat()
    except OSError:
        return path.resolve()
    return found.st_dev, found.st_ino
