"""`grail docs`: prints the manual's pages, which the package carries."""

from __future__ import annotations

import re
from collections.abc import Sequence
from pathlib import Path
from typing import Annotated, Any

import typer
from typer.core import TyperGroup

from grail.commands.shared_options import format_epilog
from grail.commands.terminal import LOCAL_EXITS, Json, print_json_or_text
from grail.errors import InvalidInput

PACKAGE = Path(__file__).parents[1]

INDEX = "docs/index.md"

COMMANDS_PAGE = "docs/reference/cli.md"
"""The page to which `format_help_pages` is appended, so that it cannot be out of date."""

PAGE_PATTERNS = (
    "docs/**/*.md",
    "docs/reference/names.txt",
    "ARCHITECTURE.md",
    "CHANGELOG.md",
    "README.md",
    "SECURITY.md",
    "examples/apps/README.md",
    "examples/apps/*.py",
)
"""The files that `grail docs` prints. They have the same paths in a wheel and in the repository."""

Page = Annotated[
    str | None,
    typer.Argument(
        metavar="[PAGE]",
        help="A page's path, as shown in a hint or the index, or only its name.",
        show_default=False,
    ),
]

verbs = typer.Typer()


@verbs.command(epilog=format_epilog("docs docs/how-to/write-an-app.md", LOCAL_EXITS))
def docs(context: typer.Context, page: Page = None, *, as_json: Json = False) -> None:
    """Print a page of the manual, or its index and its folder.

    The pages are Markdown, and describe the installed version. To search them, search the folder.
    """
    root = find_manual_root()
    pages = list_pages(root)
    path = resolve_page(INDEX if page is None else page, pages)
    text = (root / path).read_text("utf-8")
    if path == COMMANDS_PAGE:
        text += format_help_pages(context.find_root().command)
    result: dict[str, object] = {"folder": str(root / "docs"), "page": path, "text": text}
    if page is None:
        result["pages"] = pages
        text += f"\nfolder: {root / 'docs'}\nto print a page, run: grail docs PAGE"
    print_json_or_text(result, as_json=as_json, text=text)


def format_help_pages(command: Any, parent: typer.Context | None = None) -> str:
    """Return the `--help` of a command and of all its subcommands, as sections in Markdown."""
    context = typer.Context(command, parent, command.name, terminal_width=80)
    text = f"\n## {context.command_path}\n\n```\n{command.get_help(context)}\n```\n"
    if isinstance(command, TyperGroup):
        for name in command.list_commands(context):
            text += format_help_pages(command.commands[name], context)
    return text


def find_manual_root() -> Path:
    """Return the folder that contains `docs`: the installed package, or else the repository."""
    return PACKAGE if (PACKAGE / INDEX).exists() else PACKAGE.parents[1]


def list_pages(root: Path) -> list[str]:
    """Return the paths of all pages, relative to `root`."""
    files = (file for pattern in PAGE_PATTERNS for file in root.glob(pattern))
    return sorted(file.relative_to(root).as_posix() for file in files)


def resolve_page(name: str, pages: Sequence[str]) -> str:
    """Return the one page whose path ends with `name`. Raises `InvalidInput`.

    The name may be a relative link, have an anchor or a sentence's punctuation, or lack its suffix.
    """
    path = name.replace("\\", "/").partition("#")[0].rstrip(".,;:)")
    path = re.sub(r"^(\.\.?/)+", "", path)
    if path in pages:
        return path
    # Decisions are cited by their number alone.
    ending = re.compile(rf"(^|/){re.escape(path)}(\.\w+|(?<=\d{{4}})-[^/]+)?$")
    matches = [page for page in pages if ending.search(page)]
    if len(matches) == 1:
        return matches[0]
    if matches:
        raise InvalidInput(
            f"{len(matches)} pages match {name!r:.80}", hint=f"choose one: {', '.join(matches)}"
        )
    raise InvalidInput(f"the manual has no page {name!r:.80}", hint=_suggest_pages(path, pages))


def _suggest_pages(path: str, pages: Sequence[str]) -> str:
    from difflib import get_close_matches

    stems = get_close_matches(Path(path).stem[:80], {Path(page).stem for page in pages}, n=1)
    similar = [page for page in pages if Path(page).stem in stems]
    return f"try {' or '.join(similar)}" if similar else "list the pages with: grail docs"
