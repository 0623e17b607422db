"""The pages and sections of the manual that the code and other pages cite exist."""

import os
import re
from functools import cache
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[1]
DOCS = ROOT / "docs"

SOURCE_FOLDERS = (
    ".ci .github benchmarks devnet docker docs enclave examples lite notebooks sdk tests"
)
SKIPPED_FOLDER = re.compile(
    r"(/target|/node_modules|/__pycache__|/\.\w+|\.egg-info|/released/records)$"
)
TEXT_SUFFIXES = ".html .ipynb .js .md .py .pyi .rs .sh .toml .yaml .yml"
CITATION = re.compile(
    r"docs/(?P<link>[\w/-]+\.md(?:#[\w-]+)?)"
    r'(?:,\s+(?:sections?\s+(?P<number>\d+)|"(?P<title>[A-Z][\w ]+)"))?'
)
REMOVED_PAGES = {("reference/app-language.md", "CHANGELOG.md")}
"""An upgrade step names the last release's page whose example it breaks."""


def sections(text):
    """The anchors of a page's headings, as GitHub and the site make them."""
    prose = re.sub(r"```.*?```", "", text, flags=re.DOTALL)
    headings = re.findall(r"^#+ (.*)", prose, re.MULTILINE)
    return [re.sub(r"[^\w\- ]", "", each.lower()).replace(" ", "-") for each in headings]


@cache
def anchors(path):
    return sections(path.read_text())


def exists(link):
    page, _, section = link.partition("#")
    path = (DOCS / page).with_suffix(".md")
    return path.is_file() and (not section or section in anchors(path))


def source_files():
    """Yield the project's files, without build output and the records of earlier releases."""
    yield from (path for path in ROOT.iterdir() if path.is_file())
    for top in SOURCE_FOLDERS.split():
        for folder, subfolders, names in os.walk(ROOT / top):
            subfolders[:] = [
                name for name in subfolders if not SKIPPED_FOLDER.search(f"{folder}/{name}")
            ]
            yield from (Path(folder, name) for name in names)


def cited_links(text):
    """Yield each citation as a link from `docs`. A section's number or title becomes its anchor."""
    for match in CITATION.finditer(text):
        link = match["link"]
        if match["title"]:
            link += "#" + sections(f"# {match['title']}")[0]
        elif match["number"]:
            link += f"#{match['number']}"
        yield link


def is_valid_citation(link):
    """A numbered section may be cited by its number or by its title alone."""
    page, _, section = link.partition("#")
    if not exists(page):
        return False
    numbered = (anchor.split("-", 1) for anchor in anchors(DOCS / page) if anchor[0].isdigit())
    return exists(link) or any(section in parts for parts in numbered)


def test_every_cited_page_and_section_exists():
    citations = {
        (link, path.relative_to(ROOT).as_posix())
        for path in source_files()
        if path.suffix in TEXT_SUFFIXES.split() or not path.suffix
        for link in cited_links(path.read_text(errors="replace"))
        if link != "attestation_process.md"  # a page of AWS
        if (link, path.name) not in REMOVED_PAGES
    }
    assert len(citations) > 200
    assert [each for each in sorted(citations) if not is_valid_citation(each[0])] == []


@pytest.mark.parametrize(
    "citation",
    [
        "protocol.md",
        "internals/protocol.md#missing",
        "internals/protocol.md,\n    section 99",
        'internals/protocol.md, "A missing title"',
    ],
)
def test_a_stale_citation_is_detected(citation):
    (link,) = cited_links(f"See docs/{citation}.")
    assert not is_valid_citation(link)


def test_links_between_pages_lead_to_existing_sections():
    links = [
        (page, target, section)
        for page in DOCS.rglob("*.md")
        for target, section in re.findall(r"\]\(([\w./-]+\.md)?#([^)]+)\)", page.read_text())
    ]
    assert len(links) > 100
    broken = [
        f"{page.name}: {target}#{section}"
        for page, target, section in links
        if section not in anchors((page.parent / (target or page.name)).resolve())
    ]
    assert broken == []
