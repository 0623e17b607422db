"""`grail notebooks`: writes the notebooks and the gallery of apps into a new folder."""

from __future__ import annotations

import re
from collections.abc import Iterator
from importlib.util import find_spec
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from grail.commands.docs import find_manual_root
from grail.commands.init import write_files
from grail.commands.shared_options import format_epilog
from grail.commands.terminal import LOCAL_EXITS, Json, print_json_or_text

if TYPE_CHECKING:
    from importlib.resources.abc import Traversable

Folder = Annotated[Path, typer.Argument(metavar="FOLDER", help="The new folder for the notebooks.")]

GALLERY = "gallery"

REQUIRED_PACKAGES = ("jupyterlab", "matplotlib", "pandas")
"""The packages that the notebooks need, and that a plain install lacks."""

REPOSITORY_LINK = re.compile(r"\[([^]\n]*)\]\((?:\.\./)+([^)\n]*)\)")
"""A link to another file of the repository. Such a link would be broken in a copied notebook."""


verbs = typer.Typer()


@verbs.command(epilog=format_epilog("notebooks", LOCAL_EXITS))
def notebooks(folder: Folder = Path("notebooks"), *, as_json: Json = False) -> None:
    """Write the teaching notebooks and the gallery of apps into a new folder.

    The first notebook needs no knowledge of Bitcoin. To open the notebooks, first run: pip install
    jupyterlab matplotlib pandas.
    """
    root = find_manual_root()
    books = dict(sorted(_iter_notebook_files(root / "notebooks")))
    gallery = dict(sorted(_iter_gallery_files(root / "examples" / "apps")))
    write_files(folder, books | gallery)
    paths = list(books)
    missing = [name for name in REQUIRED_PACKAGES if find_spec(name) is None]
    install = f"pip install {' '.join(missing)}, then " if missing else ""
    text = (
        f"{folder}: {', '.join(paths)}\n"
        f"{folder / GALLERY}: apps to read and to copy, listed in README.md\n"
        f"next: {install}jupyter lab {folder / paths[0]}"
    )
    result = {"folder": str(folder), "files": paths, "gallery": list(gallery)}
    print_json_or_text(result, as_json=as_json, text=text)


def _replace_link(link: re.Match[str]) -> str:
    title, path = link.groups()
    if re.search(r"\.md(#|$)", path):
        return f"{title} (read `{path}` with `grail docs`)"
    return f"{title} (`{path}` in Grail Pro's repository)"


def _iter_gallery_files(folder: Traversable) -> Iterator[tuple[str, str]]:
    for file in folder.iterdir():
        if file.name.endswith(".py"):
            yield f"{GALLERY}/{file.name}", file.read_text("utf-8")
    readme = folder.joinpath("README.md").read_text("utf-8")
    yield f"{GALLERY}/README.md", REPOSITORY_LINK.sub(_replace_link, readme)


def _iter_notebook_files(folder: Traversable, prefix: str = "") -> Iterator[tuple[str, str]]:
    for file in folder.iterdir():
        if file.is_dir():
            yield from _iter_notebook_files(file, f"{prefix}{file.name}/")
        elif file.name.endswith(".ipynb"):
            text = REPOSITORY_LINK.sub(_replace_link, file.read_text("utf-8"))
            yield f"{prefix}{file.name}", text
