"""What a student sees: the first page, the lessons, and the tutorial as a notebook."""

from __future__ import annotations

import ast
import json
import posixpath
import re
import shutil
from html import escape
from pathlib import Path
from string import Template

JUPYTER = "jupyter"
"""The site's folder for JupyterLite."""

MANUAL = "manual"
"""The site's folder for the manual. Links to it begin at the server's root, because Jupyter takes
a relative link for one of the student's files."""

TUTORIAL_PAGE = "docs/tutorials/first-app.md"
TUTORIAL = "tutorial.ipynb"
NOT_IN_A_BROWSER = "This step does not work in a browser."
"""A notebook leaves out each section of its page that has this sentence."""

LINK = re.compile(r"(?<!!)\[([^\]]+)\]\((?!\w+:)([^)#]+)(#[^)]*)?\)")
"""A link of the manual to another of its pages."""

OUTPUT = re.compile(r"(?ms)(?<=^```\n)\n*```text\n.*?^```\n")
"""The printed output below an example. A notebook leaves it out, because its cell shows it."""


def lessons(root: Path) -> list[Path]:
    """The notebooks of the course, in their order."""
    return sorted((root / "notebooks" / "course").glob("*.ipynb"))


def write_notebooks(root: Path, folder: Path, manual: str) -> None:
    """Copy the lessons as they are, and write the tutorial with its pictures."""
    (folder / "course").mkdir()
    for path in lessons(root):
        shutil.copy(path, folder / "course")
    page = root / TUTORIAL_PAGE
    text = page.read_text(encoding="utf-8")
    for picture in re.findall(r"!\[[^\]]*\]\(([^)]+)\)", text):
        # The page's own relative path would lead out of the student's files.
        copy = f"static/{posixpath.basename(picture)}"
        (folder / copy).parent.mkdir(exist_ok=True)
        shutil.copy(page.parent / picture, folder / copy)
        text = text.replace(f"]({picture})", f"]({copy})")
    (folder / TUTORIAL).write_text(json.dumps(notebook(text, manual), indent=1))


def notebook(page: str, manual: str) -> dict[str, object]:
    """The tutorial's text as a notebook. Without the manual's URL, links become plain text."""

    def linked(link: re.Match[str]) -> str:
        target = posixpath.normpath(f"{posixpath.dirname(TUTORIAL_PAGE)}/{link[2]}")
        target = re.sub(r"\.(md|ipynb)$", ".html", target) + (link[3] or "")
        return f"[{link[1]}]({manual.rstrip('/')}/{target})" if manual else link[1]

    sections = re.split(r"(?m)^(?=## )", OUTPUT.sub("", page))
    page = "".join(each for each in sections if NOT_IN_A_BROWSER not in each)
    cells = list[dict[str, object]]()
    for at, part in enumerate(re.split(r"(?ms)^```python\n(.*?)^```$", page)):
        if text := part.strip():
            unrun: dict[str, object] = {"outputs": [], "execution_count": None}
            code = {"cell_type": "code", "source": displaying(text) if at % 2 else "", **unrun}
            prose = {"cell_type": "markdown", "source": LINK.sub(linked, text)}
            cells.append({"id": f"cell-{at}", "metadata": {}, **(code if at % 2 else prose)})
    metadata = {"language_info": {"name": "python"}}
    return {"cells": cells, "metadata": metadata, "nbformat": 4, "nbformat_minor": 5}


def displaying(code: str) -> str:
    """Turn each `print` of one result into IPython's `display`, which shows tables and pictures."""
    lines = code.split("\n")
    for node in ast.walk(ast.parse(code)):
        match node:
            case ast.Call(ast.Name("print"), [ast.Attribute() | ast.Call() | ast.Subscript()], []):
                lines[node.lineno - 1] = lines[node.lineno - 1].replace("print(", "display(", 1)
    return "\n".join(lines)


def copy_manual(built: Path, site: Path) -> None:
    """Copy the result of `make docs` into the site, without Sphinx's caches."""
    shutil.copytree(built, site / MANUAL, ignore=shutil.ignore_patterns(".*"))


def first_page(root: Path, manual: str) -> str:
    """The list of lessons, each with the title, the minutes and the subject that it states."""
    items = []
    for path in lessons(root):
        first = "".join(json.loads(path.read_text(encoding="utf-8"))["cells"][0]["source"])
        title, about = (line.strip("#* ") for line in first.split("\n\n")[:2])
        minutes, learned = about.partition(" You need")[0], about.partition("You learn: ")[2]
        link = f'<a href="{_opening(f"course/{path.name}")}">{escape(title)}</a>'
        about = f"{learned[:1].upper()}{learned[1:]} {minutes}".strip()
        items.append(f"<li>{link}<small>{escape(about)}</small></li>")
    page = Template(Path(__file__).with_name("index.html").read_text(encoding="utf-8"))
    return page.substitute(
        lessons="\n".join(items),
        tutorial=_opening(TUTORIAL),
        files=f"{JUPYTER}/tree/index.html",
        manual=f' · <a href="{escape(manual)}">The manual</a>' if manual else "",
    )


def _opening(path: str) -> str:
    return f"{JUPYTER}/notebooks/index.html?path={path}"
