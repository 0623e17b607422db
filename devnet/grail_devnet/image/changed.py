"""Makes test builds of the enclave: copies an image, and appends lines to one of its files.

All other files of the copy are hard links to the original image's files.
"""

from __future__ import annotations

import importlib.util
import os
from pathlib import Path

from grail.errors import InvalidInput
from grail_devnet.image.measure import Image, measure


def copied(image: Path, target: Path, file: str, more: bytes) -> Image:
    """Copy an image, append `more` to one file of the copy, and measure (hash) the copy.

    `file` is the file's path in the image. The file's bytecode is deleted, because Python would run
    the old bytecode and ignore the changed source.

    A new hard link changes the original file's ctime, which `Image.check()` refuses. So measure the
    original again before you start an enclave from it. Raises `InvalidInput` if the image has no
    such file.
    """
    if ".." in Path(file).parts or not (image / file).is_file():
        raise InvalidInput(
            f"the image has no {file[:80]!r}",
            hint="name a file of the image, such as app/grail_enclave/signer.py",
        )
    for path, _folders, files in os.walk(image):
        inside = target / Path(path).relative_to(image)
        inside.mkdir(mode=0o700)
        for name in files:
            os.link(Path(path, name), inside / name)
    place = target / file
    raw, mode = place.read_bytes(), place.stat().st_mode
    place.unlink()
    place.write_bytes(raw + more)
    place.chmod(mode)
    if place.suffix == ".py":
        Path(importlib.util.cache_from_source(str(place))).unlink(missing_ok=True)
    return measure(target)
