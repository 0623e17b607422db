"""The tree of contents and the reference, added to plain pages while they are read.

An item of a list in `docs/reference/python` has a module, a link to its file, names and a summary.
It becomes the module's own section there, made from the docstrings of these names. Every word in
backticks counts as a name, so a summary has none.
"""

from __future__ import annotations

import re
from functools import cache
from importlib import import_module
from pathlib import Path
from typing import TYPE_CHECKING, is_protocol

from typer.main import get_command

from grail.cli import build
from grail.commands.docs import format_help_pages

if TYPE_CHECKING:
    from sphinx.addnodes import desc_content
    from sphinx.application import Sphinx

TREES = {
    "docs/index": {
        "Start": [
            "../README",
            "tutorials/first-app",
            "tutorials/quickstart",
            "../examples/apps/README",
            "../notebooks/0*",
        ],
        "Write": [
            "how-to/write-an-app",
            "reference/types",
            "how-to/maps-and-events",
            "how-to/token-decimals",
            "how-to/cross-app-calls",
            "how-to/privacy",
            "how-to/oracles",
            "how-to/metrics",
            "how-to/circuits",
            "reference/limits",
        ],
        "Test": [
            "how-to/simulation",
            "how-to/debugging",
            "how-to/testing",
            "how-to/audit",
            "how-to/formal-verification",
        ],
        "Trade": [
            "how-to/exchanges",
            "how-to/run-a-market",
            "how-to/study-risk",
            "how-to/compare-exchanges",
            "how-to/orders",
            "how-to/multi-app-transactions",
            "how-to/keepers",
        ],
        "Use": [
            "how-to/call-an-app",
            "how-to/wallets",
            "how-to/own-wallet",
            "how-to/passkey-recovery",
            "how-to/notebooks",
            "how-to/web-ui",
            "how-to/public-web-ui",
            "reference/json-api",
            "how-to/teaching",
            "../notebooks/course/*",
        ],
        "Operate": [
            "how-to/networks",
            "how-to/bitcoin-node",
            "how-to/containers",
            "how-to/run-an-operator",
            "how-to/failover",
            "how-to/monitoring",
            "how-to/aws-nitro",
            "how-to/trusted-setup",
            "how-to/circom-and-snarkjs",
            "../examples/multiplier/README",
            "how-to/charms-spells",
        ],
        "Trust": [
            "explanation/security-model",
            "explanation/order-of-trades",
            "explanation/app-vulnerabilities",
            "how-to/migrate-an-app",
            "explanation/from-solidity",
            "../SECURITY",
        ],
        "Look up": [
            "reference/python/README",
            "reference/cli",
            "reference/exceptions",
            "reference/glossary",
            "reference/performance",
            "how-to/upgrade",
            "../CHANGELOG",
        ],
        "Internals": ["internals/README"],
    },
    "docs/internals/README": {
        "": [
            "glossary",
            "protocol",
            "invariants",
            "threats",
            "enclave-rejections",
            "attestation",
            "roster",
            "sealed-storage",
            "compiler",
            "ceremony-checks",
            "founding-checks",
            "delays",
            "audit",
            "charms",
            "benchmarks",
            "old-releases",
            "dependencies",
            "../../ARCHITECTURE",
            "../../CONTRIBUTING",
            "testing",
            "maintenance",
            "../decisions/README",
        ],
    },
    "docs/decisions/README": {"": ["[0-9]*"]},
    "docs/reference/python/README": {
        "": [
            "connections",
            "deployed-apps",
            "app-classes",
            "circuits",
            "drafts",
            "attestation",
            "test-networks",
            "errors",
        ]
    },
}
"""For each page that has others below it: their names from there, by the caption of their group."""

MODULE = re.compile(r"^- \[`(grail[\w.]*)`\]\((\S+)\):(.*(?:\n  .*)*)$", re.MULTILINE)
NAME = re.compile(r"`(\w+)`")


@cache
def listed() -> list[tuple[str, str]]:
    """Each name that the reference lists, after its module."""
    pages = sorted((Path(__file__).parents[1] / "reference" / "python").glob("*.md"))
    items = [item for page in pages for item in MODULE.finditer(page.read_text())]
    return [(item[1], name) for item in items for name in NAME.findall(item[3])]


def tree(caption: str, pages: list[str]) -> str:
    """One group of the contents, seen at the side only."""
    head = [f":caption: {caption}"] if caption else []
    lines = ["```{toctree}", ":hidden:", ":glob:", ":maxdepth: 1", *head, "", *pages, "```"]
    return "\n" + "\n".join(lines) + "\n"


def is_exported(module: str, name: str) -> bool:
    """Whether `grail.NAME` is this name of the module."""
    grail = import_module("grail")
    return name in dir(grail) and getattr(grail, name) is getattr(import_module(module), name)


def documented_bases(module: str, names: list[str]) -> set[str]:
    """The base classes that are listed, or not ours. A class shows the members of its others."""
    classes = (getattr(import_module(module), name) for name in names)
    bases = {base for each in classes for base in getattr(each, "__mro__", ())[1:]}
    # autodoc calls `issubclass` with each of them, which a protocol such as `Interface` rejects.
    bases = {base for base in bases if not is_protocol(base)}
    pairs = {(base.__module__, base.__name__) for base in (*bases, object)}
    internal = {pair for pair in pairs if pair[0].startswith("grail")} - {*listed()}
    return {name for _, name in pairs - internal}


def reference(item: re.Match[str]) -> str:
    """A module's section. Its title has the names that `grail` exports, or else the module."""
    module, names = item[1], NAME.findall(item[3])
    title = ", ".join(f"`grail.{name}`" for name in names if is_exported(module, name))
    shown = f".. automodule:: {module}"
    shown += f"\n   :inherited-members: {', '.join(sorted(documented_bases(module, names)))}"
    return (
        f"\n## {title or f'`{module}`'}\n\n[Source]({item[2]})\n\n```{{eval-rst}}\n{shown}\n```\n"
    )


def skip_unlisted(app: Sphinx, owner: str, name: str, *_: object) -> bool | None:
    """Leave out a module's internal names. With `inherited-members`, autodoc takes no list."""
    module = app.env.current_document.autodoc_module
    return (module, name) not in listed() if owner == "module" else None


def shorten(_app: Sphinx, _domain: str, _kind: str, content: desc_content) -> None:
    """Show an exported name as `grail.NAME`. Its anchor keeps the module, so old links work."""
    from sphinx.addnodes import desc_addname

    for signature in content.parent.children[:-1]:
        if is_exported(signature.get("module"), signature.get("fullname")):
            signature.next_node(desc_addname).replace_self(desc_addname("grail.", "grail."))


def add(_app: Sphinx, page: str, source: list[str]) -> None:
    """Add to a page what only the site shows."""
    if page.startswith("docs/reference/python/"):
        source[0] = MODULE.sub(reference, source[0])
    if page == "docs/reference/cli":
        source[0] += format_help_pages(get_command(build()))
    for caption, pages in TREES.get(page, {}).items():
        source[0] += tree(caption, pages)


def setup(app: Sphinx) -> dict[str, bool]:
    """What Sphinx calls."""
    app.connect("source-read", add)
    app.connect("autodoc-skip-member", skip_unlisted)
    app.connect("object-description-transform", shorten)
    return {"parallel_read_safe": True, "parallel_write_safe": True}
