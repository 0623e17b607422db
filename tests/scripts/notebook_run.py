"""Runs notebooks, each on a network of its own, and keeps in them what they show.

python tests/scripts/notebook_run.py    every notebook; one is written only when it shows something new
python tests/scripts/notebook_run.py 04    only those whose names begin so

Each run has other keys, txids and times. They are no news: a notebook is as it was when all else in
its outputs is, so that its history has a change only where a reader sees one. The outputs of a
cell with the tag `varies` depend on timing, and are not compared. Those of a cell with the tag `live`
work only while the kernel runs, and are not kept.
"""

from __future__ import annotations

import asyncio
import hashlib
import re
import sys
import tempfile
from pathlib import Path
from typing import TYPE_CHECKING

from notebook_pictures import (
    FINGERPRINT,
    INLINE_PICTURE,
    has_inline_pictures,
    replace_inline_pictures,
)

if TYPE_CHECKING:
    import nbformat

ROOT = Path(__file__).resolve().parents[2]
FOLDER = ROOT / "notebooks"

NO_NEWS = re.compile(
    r"[0-9a-f]{8,}|bcrt1[0-9a-z]+|py-\d+-\w+"  # ids, addresses, networks without a name
    r"|\d{4}-\d\d-\d\d \d\d:\d\d:\d\d"
    r"|(?<![\d,.])[\d,.]+ (ms|s|min|MB)\b"  # times and memory
    r"| *\d+%\|.*"  # progress bars
    r"|(?<= ) +|-{3,}"  # the widths of columns
    r'|<([bi]) title="[^"]* (signed|did not sign)">[^<]*</[bi]>'  # which were the first to sign
    r"|>Signers</small></td><td>[^<]*"
)


KEEP = """
import pathlib, shutil
if "devnet" in globals():
    _ = shutil.copytree(devnet.file.folder, {to!r}, ignore=shutil.ignore_patterns("node", "run", "hosts", "image", "rogue"))
elif "net" in globals():  # a simulation has no secrets
    for name in ["faucet.json", *("wallets/" + each for each in net.session.store.list_names("wallets"))]:
        _ = (path := pathlib.Path({to!r}, name)).parent.mkdir(parents=True, exist_ok=True)
        _ = path.write_bytes(net.session.store.read(name))
    _ = pathlib.Path({to!r}, "network.json").write_text('{{"token": "' + net.session.file.token + '"}}')
"""
"""Run before a network ends: copies its private files, or writes what a local one has in memory."""


async def executed(path: Path, folder: Path, copy_to: Path) -> nbformat.NotebookNode:
    """The notebook after a run in a folder; the network's private files are copied before it ends.

    Not those of hosts, which hold no secret: a host removes one when it is done with it. Nor the
    enclaves' images, which hold none either, and are large.
    """
    import nbformat  # it takes seconds to load, which only who runs notebooks has to wait for
    from nbclient import NotebookClient

    book = nbformat.read(path, as_version=4)
    code = KEEP.format(to=str(copy_to))
    book.cells.insert(len(book.cells) - 1, nbformat.v4.new_code_cell(code))
    client = NotebookClient(
        book,
        timeout=300,  # a network that takes too long to start says so itself before that
        kernel_name="python3",
        record_timing=False,
        coalesce_streams=True,  # a slow machine sends a line in parts
        resources={"metadata": {"path": str(folder)}},
    )
    await client.async_execute()
    del book.cells[-2]
    tidy(book)
    return book


def tidy(book: nbformat.NotebookNode) -> None:
    """Leave out what tells of the run alone: the version of Python, progress that is gone."""
    book.metadata.pop("language_info", None)
    count = 0
    for cell in book.cells:
        if cell.cell_type == "code":
            count += 1
            cell.execution_count = count
            cell.outputs = [each for each in cell.outputs if each.get("data", True)]
            if "live" in cell.metadata.get("tags", ()):
                cell.outputs = []
            for output in cell.outputs:
                if output.get("name") == "stderr":  # of a progress bar, only its last state
                    output.text = re.sub(r"[^\n]*\r(?!\n)", "", output.text)
                if "execution_count" in output:
                    output.execution_count = count


def fingerprint_picture(svg: str) -> str:
    """Return a hash of a picture that is the same in every run."""
    return hashlib.sha256(NO_NEWS.sub("#", svg).encode()).hexdigest()[:16]


def normalize_output(output: nbformat.NotebookNode) -> list[str]:
    """Return an output's stable texts, then its pictures' fingerprints, whether inline or stored."""
    if FINGERPRINT in output.get("metadata", {}):
        return [output.metadata[FINGERPRINT]]
    data = output.get("data", {"text/": output.get("text")})
    texts = [text for kind, text in sorted(data.items()) if kind.startswith("text/")]
    stable_texts = [NO_NEWS.sub("#", INLINE_PICTURE.sub("", text)) for text in texts]
    pictures = INLINE_PICTURE.findall(data.get("text/html", ""))
    return [*stable_texts, *map(fingerprint_picture, pictures)]


def news(book: nbformat.NotebookNode) -> list[tuple[str, list[str]]]:
    """Each cell with what it shows, less what differs from run to run."""
    shown = []
    for cell in book.cells:
        outputs = [] if "varies" in cell.metadata.get("tags", ()) else cell.get("outputs", [])
        texts = [text for output in outputs for text in normalize_output(output)]
        shown.append((cell.source, texts))
    return shown


async def refreshed(path: Path) -> bool:
    """Run a notebook, and write it if it shows something new."""
    import nbformat

    with tempfile.TemporaryDirectory() as folder:
        book = await executed(path, Path(folder), Path(folder) / "kept")
    stored = nbformat.read(path, as_version=4)
    if news(book) == news(stored) and not has_inline_pictures(stored):
        return False
    await asyncio.to_thread(replace_inline_pictures, book, fingerprint_picture)
    nbformat.write(book, path)
    return True


async def refresh(prefix: str = "") -> None:
    """Run all notebooks at the same time: much of each is waiting."""
    paths = sorted(FOLDER.glob(f"{prefix}*.ipynb"))
    for path, new in zip(paths, await asyncio.gather(*map(refreshed, paths)), strict=True):
        print(path.relative_to(ROOT), "written" if new else "as it was")


if __name__ == "__main__":
    asyncio.run(refresh(*sys.argv[1:]))
