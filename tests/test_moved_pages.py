"""Links into the manual go on working: those of released versions, and those in the code."""

import re
from pathlib import Path
from runpy import run_path

import pytest

ROOT = Path(__file__).resolve().parents[1]
DOCS = ROOT / "docs"
MOVED = run_path(str(DOCS / "extensions" / "moved.py"))
RELEASED = [line.split() for line in (ROOT / "tests/released/pages.txt").read_text().splitlines()]
"""Each page that a release had, with its sections."""


def sections(text):
    """The anchors of a page's headings, as GitHub and the site make them."""
    prose = re.sub(r"```.*?```", "", text, flags=re.DOTALL)
    headings = re.findall(r"^#+ (.*)", prose, re.MULTILINE)
    return [re.sub(r"[^\w\- ]", "", each.lower()).replace(" ", "-") for each in headings]


def exists(link):
    page, _, section = link.partition("#")
    path = (DOCS / page).with_suffix(".md")
    return path.is_file() and (not section or section in sections(path.read_text()))


def followed(page, section):
    """Where the site leads a link."""
    home = MOVED["PAGES"].get(page, f"{page}.html").partition("#")[0]
    return MOVED["SECTIONS"].get(page, {}).get(section, f"{home}#{section}")


@pytest.mark.parametrize("row", RELEASED, ids=lambda row: row[0])
def test_a_link_to_a_released_page_leads_somewhere(row):
    page, *old = row
    lost = [each for each in old if not exists(followed(page, each))]
    assert lost == [], "say in docs/extensions/moved.py where these sections went"


def test_only_what_is_gone_is_redirected():
    for page, to in MOVED["PAGES"].items():
        assert exists(to)
        assert not exists(page)
    for page, gone in MOVED["SECTIONS"].items():
        assert [each for each in gone if exists(f"{page}#{each}")] == []


def test_pages_that_messages_and_docstrings_name_exist():
    files = [path for top in ("sdk", "enclave", "devnet") for path in (ROOT / top).rglob("*.py")]
    named = {
        (link, path.name)
        for path in files
        for link in re.findall(r"(?<![\w/])docs/([\w/-]+\.md(?:#[\w-]+)?)", path.read_text())
    }
    named -= {("attestation_process.md", "document.py")}  # a page of AWS
    assert len(named) > 10
    assert [each for each in sorted(named) if not exists(each[0])] == []
