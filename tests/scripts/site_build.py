"""Builds the site from the pages, warnings as errors, and looks whether all its links lead somewhere.

python tests/scripts/site_build.py    into build/site
"""

from __future__ import annotations

import fcntl
import re
import shutil
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from functools import cache
from html.parser import HTMLParser
from pathlib import Path
from urllib.parse import unquote, urlsplit

ROOT = Path(__file__).resolve().parents[2]
SITE = ROOT / "build" / "site"
SECONDS = 600


class BuildFailed(Exception):
    """Sphinx warned or stopped; the text is what it said."""


@contextmanager
def locked() -> Iterator[None]:
    """Keep other processes from building the site. Two nightly campaigns do so."""
    SITE.parent.mkdir(exist_ok=True)
    with SITE.with_suffix(".lock").open("w") as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        yield


def build(*more: str) -> None:
    """Run Sphinx, warnings as errors.

    `more` are options of Sphinx; with `-E` it reads all pages anew, not only those that changed.

    Raises: BuildFailed.
    """
    options = ["-W", "--keep-going", "-q", "-j", "2", "-b", "html", "-c", "docs", *more]
    with locked():
        done = subprocess.run(
            [sys.executable, "-m", "sphinx", *options, ".", str(SITE)],
            cwd=ROOT,
            capture_output=True,
            text=True,
            timeout=SECONDS,
            check=False,
        )
    if done.returncode:
        shutil.rmtree(SITE, ignore_errors=True)  # or the next build would not say it again
        raise BuildFailed(done.stderr[-4_000:])


class _Page(HTMLParser):
    """A page's places, links, and what it has the reader's browser fetch."""

    FETCHED = ("script", "link", "img", "source", "iframe")

    def __init__(self) -> None:
        super().__init__()
        self.places: set[str] = set()
        self.links: list[str] = []
        self.fetched: list[str] = []

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        known = {name: value or "" for name, value in attrs}
        self.places.update(known[name] for name in ("id", "name") if name in known)
        for name in ("href", "src"):
            if name in known:
                (self.fetched if tag in self.FETCHED else self.links).append(known[name])


@dataclass(frozen=True)
class Checked:
    """What a look at all pages found."""

    pages: int
    links: int
    external: frozenset[str]
    broken: tuple[str, ...]
    remote: tuple[str, ...]
    """What a page would have a browser fetch from elsewhere."""

    def __str__(self) -> str:
        return (
            f"pages {self.pages}, links {self.links:,}, broken {len(self.broken)}, "
            f"external {len(self.external)}, fetched from elsewhere {len(self.remote)}"
        )


def parsed(path: Path) -> _Page:
    """A page."""
    page = _Page()
    page.feed(path.read_text())
    return page


@cache
def _followed(folder: Path, link: str) -> Path:
    """Where a link leads. All pages of a folder have the same hundred links at their side."""
    return (folder / unquote(link)).resolve()


def check(site: Path) -> Checked:
    """Follow every link of every page, to its place in the page. No network is asked."""
    pages = {path.resolve(): parsed(path) for path in sorted(site.rglob("*.html"))}
    broken, remote, external, count = [], [], set(), 0
    for path, page in pages.items():
        name = path.relative_to(site.resolve())
        remote += [f"{name}: {link}" for link in page.fetched if urlsplit(link).netloc]
        for link in [*page.links, *page.fetched]:
            parts = urlsplit(link)
            count += 1
            if parts.scheme in {"http", "https", "mailto"} or parts.netloc:
                external.add(link)
                continue
            if parts.scheme == "data":
                continue
            target = path if not parts.path else _followed(path.parent, parts.path)
            place = unquote(parts.fragment)
            there = target in pages if target.suffix == ".html" else target.exists()
            if not there or (place and target in pages and place not in pages[target].places):
                broken.append(f"{name}: {link}")
    return Checked(len(pages), count, frozenset(external), tuple(broken), tuple(remote))


def styles_from_elsewhere(site: Path) -> list[str]:
    """Style sheets that name a file of another host."""
    form = re.compile(r"url\(['\"]?(https?:[^)'\"]+)")
    sheets = sorted(site.rglob("*.css"))
    return [f"{path.name}: {url}" for path in sheets for url in form.findall(path.read_text())]


if __name__ == "__main__":
    build("-E")
    found = check(SITE)
    print(*found.broken, found, SITE / "index.html", sep="\n")
