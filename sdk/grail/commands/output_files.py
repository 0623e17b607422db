"""Writes the output files of a verb: either all of them or none, and never over an input file."""

from __future__ import annotations

import os
import shutil
from collections.abc import Mapping, Sequence
from contextlib import ExitStack
from pathlib import Path

from grail.errors import InvalidInput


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

    Devices, pipes and files in read-only folders are the exception: they are written at once.
    """
    with ExitStack() as stack:
        ready: dict[Path, Path] = {}
        for path, text in texts.items():
            try:
                if _is_kept(path) and os.access(path.resolve().parent, os.W_OK):
                    target = path.resolve()
                    beside = target.with_name(f".{target.name}.{os.getpid()}")
                    stack.callback(beside.unlink, missing_ok=True)
                    beside.write_text(text)
                    if target.exists():
                        target.open("a").close()  # raises if the file is read-only
                        shutil.copymode(target, beside)
                    ready[beside] = target
                else:
                    path.write_text(text)
            except OSError as exc:
                raise InvalidInput(
                    f"{path}: {exc.strerror}", hint="choose another path for the output"
                ) from exc
        for beside, target in ready.items():
            beside.replace(target)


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
