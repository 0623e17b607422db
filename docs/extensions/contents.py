"""The tree of contents and the reference, added to plain pages while they are read.

An item of a list in `docs/reference` has a module, a link to its file, and names. It becomes the
module's own section there, made from the docstrings of these names.
"""

from __future__ import annotations

import re
from pathlib import Path, PurePosixPath
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from sphinx.application import Sphinx

TREES = {
    "docs/index": {
        "Start": [
            *("../README", "tutorial", "quickstart", "wallets", "notebooks", "page", "keystore"),
            *("../notebooks/01_first_swap", "../notebooks/04_your_own_amm"),
            *("teaching", "../notebooks/course/*", "glossary"),
        ],
        "Write and test apps": [
            *("apps", "types", "limits", "calls", "maps", "privacy", "together", "other-apps"),
            *("exchanges", "batch", "keepers"),
            *("debugging", "testing", "simulation", "audit", "proofs", "safe-apps"),
            *("from-solidity", "../examples/apps/README", "../notebooks/03_lending", "api"),
            *("circuits", "zk", "../examples/multiplier/README", "errors", "reference/README"),
        ],
        "Run networks": [
            *("networks", "own-node", "containers", "operators", "../notebooks/02_operators"),
            *("keys", "nitro", "clusters", "monitoring", "upgrade", "../CHANGELOG", "cli"),
        ],
        "How it works": [
            *("security", "protocol", "roster", "attestation", "storage"),
            *("threats", "refusals", "charms", "performance", "dependencies"),
            *("../ARCHITECTURE", "decisions/README", "../CONTRIBUTING", "../SECURITY"),
        ],
    },
    "docs/decisions/README": {"": ["[0-9]*"]},
    "docs/reference/README": {
        "": ["connection", "deployed", "apps", "zk", "drafts", "attestation", "devnet", "errors"]
    },
}
"""For each page that has others below it: their names from there, by the caption of their group."""

MODULE = re.compile(r"^- \[`(grail[\w.]*)`\]\((\S+)\):(.*(?:\n  .*)*)$", re.MULTILINE)
NAME = re.compile(r"`(\w+)`")


def listed() -> list[tuple[str, str]]:
    """Each name that the reference lists, after its module."""
    pages = sorted((Path(__file__).parents[1] / "reference").glob("*.md"))
    items = [item for page in pages for item in MODULE.finditer(page.read_text())]
    return [(item[1], name) for item in items for name in NAME.findall(item[3])]


def tree(caption: str, pages: list[str]) -> str:
    """One group of the contents, seen at the side only."""
    head = [f":caption: {caption}"] if caption else []
    lines = ["```{toctree}", ":hidden:", ":glob:", ":maxdepth: 1", *head, "", *pages, "```"]
    return "\n" + "\n".join(lines) + "\n"


def reference(module: re.Match[str]) -> str:
    """A module's section."""
    name, members = module[1], ", ".join(NAME.findall(module[3]))
    shown = f".. automodule:: {name}\n   :members: {members}"
    return f"\n## `{name}`\n\n[Source]({module[2]})\n\n```{{eval-rst}}\n{shown}\n```\n"


def add(_app: Sphinx, page: str, source: list[str]) -> None:
    """Add to a page what only the site shows."""
    if PurePosixPath(page).parent.name == "reference":
        source[0] = MODULE.sub(reference, source[0])
    for caption, pages in TREES.get(page, {}).items():
        source[0] += tree(caption, pages)


def setup(app: Sphinx) -> dict[str, bool]:
    """What Sphinx calls."""
    app.connect("source-read", add)
    return {"parallel_read_safe": True, "parallel_write_safe": True}
