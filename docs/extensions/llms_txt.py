"""Adds `llms.txt` (llmstxt.org) to the site, and each page's Markdown beside its HTML."""

from __future__ import annotations

import posixpath
import re
import shutil
from pathlib import Path
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from sphinx.application import Sphinx

PAGE_LINK = re.compile(r"(?<!!)\[([^]]+)\]\(([^)#]+\.md)\)")
ROW = re.compile(r"\| ([^|]+) \| \[[^|]+\|$")
"""The end of a table's row: what a page is for, and the link to it."""


def format_llms_txt(project: str, index: str) -> str:
    """Return the index's first paragraph, and its links to pages under their headings."""
    introduction, *sections = re.split(r"^#{2,} ", index, flags=re.MULTILINE)
    summary = re.sub(r"\[([^]]+)\]\([^)]+\)", r"\1", introduction.split("\n\n")[1])
    lines = [f"# {project}", "", f"> {' '.join(summary.split())}"]
    for section in sections:
        heading, *rows = section.splitlines()
        items = [item for row in rows for item in format_items(row)]
        if items:
            lines += ["", f"## {heading}", "", *items]
    return "\n".join(lines) + "\n"


def format_items(line: str) -> list[str]:
    """Return a list item for each page that a line of the index links to."""
    row = ROW.search(line)
    note = f": {row[1]}" if row else ""
    return [
        f"- [{title}]({posixpath.normpath(f'docs/{path}')}){note}"
        for title, path in PAGE_LINK.findall(line)
    ]


def write(app: Sphinx, exception: Exception | None) -> None:
    """Add the files to a finished site."""
    if exception or app.builder.name != "html":
        return
    source, site = Path(app.srcdir), Path(app.outdir)
    for page in app.env.found_docs:
        if (source / f"{page}.md").exists():
            shutil.copyfile(source / f"{page}.md", site / f"{page}.md")
    index = (source / f"{app.config.root_doc}.md").read_text("utf-8")
    (site / "llms.txt").write_text(format_llms_txt(app.config.project, index), "utf-8")


def setup(app: Sphinx) -> dict[str, bool]:
    """Register the extension with Sphinx."""
    app.connect("build-finished", write)
    return {"parallel_read_safe": True, "parallel_write_safe": True}
