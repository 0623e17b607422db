"""Runs notebooks, each on a network of its own, and keeps in them what they show.

python tests/notebook_run.py    every notebook; one is written only when it shows something new
python tests/notebook_run.py 04    only those whose names begin so

Each run has other keys, txids and times. They are no news: a notebook is as it was when all else in
its outputs is, so that its history has a change only where a reader sees one.
"""

from __future__ import annotations

import asyncio
import re
import sys
import tempfile
from pathlib import Path
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    import nbformat

ROOT = Path(__file__).resolve().parents[1]
FOLDER = ROOT / "notebooks"

NO_NEWS = re.compile(
    r"[0-9a-f]{8,}|bcrt1[0-9a-z]+|py-\d+-\w+"  # ids, addresses, networks without a name
    r"|\d{4}-\d\d-\d\d \d\d:\d\d:\d\d"
    r"|(?<![\d,.])[\d,.]+ (ms|s|min|MB)\b"  # times and memory
    r"| *\d+%\|.*"  # progress bars
    r"|(?<= ) +|-{3,}"  # the widths of columns
    r'|<([bi]) title="[^"]* (signed|did not sign)">[^<]*</[bi]>'  # which were the first to sign
)


KEEP = """
import pathlib, shutil
if "devnet" in globals():
    _ = shutil.copytree(devnet.file.folder, {to!r}, ignore=shutil.ignore_patterns("node", "run", "hosts", "image", "rogue"))
else:
    for name in ["faucet.json", *("wallets/" + each for each in net.session.store.names("wallets"))]:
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
            for output in cell.outputs:
                if output.get("name") == "stderr":  # of a progress bar, only its last state
                    output.text = re.sub(r"[^\n]*\r(?!\n)", "", output.text)
                if "execution_count" in output:
                    output.execution_count = count


def news(book: nbformat.NotebookNode) -> list[tuple[str, list[str]]]:
    """Each cell with what it shows, less what differs from run to run."""
    shown = []
    for cell in book.cells:
        outputs = [
            NO_NEWS.sub("#", text)
            for output in cell.get("outputs", [])
            for kind, text in sorted(output.get("data", {"text/": output.get("text")}).items())
            if kind.startswith("text/")
        ]
        shown.append((cell.source, outputs))
    return shown


async def refreshed(path: Path) -> bool:
    """Run a notebook, and write it if it shows something new."""
    import nbformat

    with tempfile.TemporaryDirectory() as folder:
        book = await executed(path, Path(folder), Path(folder) / "kept")
    if news(book) == news(nbformat.read(path, as_version=4)):
        return False
    nbformat.write(book, path)
    return True


async def refresh(prefix: str = "") -> None:
    """Run all notebooks at the same time: much of each is waiting."""
    paths = sorted(FOLDER.glob(f"{prefix}*.ipynb"))
    for path, new in zip(paths, await asyncio.gather(*map(refreshed, paths)), strict=True):
        print(path.relative_to(ROOT), "written" if new else "as it was")


if __name__ == "__main__":
    asyncio.run(refresh(*sys.argv[1:]))
