"""The site builds without a warning, and everything in it leads somewhere on its own."""

from __future__ import annotations

import re
from pathlib import Path
from runpy import run_path

import pytest
import site_build

import grail

pytestmark = pytest.mark.docs

CONTENTS = run_path(str(site_build.ROOT / "docs" / "extensions" / "contents.py"))


@pytest.fixture(scope="module")
def site() -> Path:
    """Pages that did not change since the last build are not read again, as `make docs` does."""
    # Lists beside the pages and colours take long, and have no link.
    without = ("toc_object_entries=0", "highlight_language=none")
    site_build.build(*(f"-D{each}" for each in without))
    return site_build.SITE


def test_every_link_leads_somewhere_and_nothing_comes_from_elsewhere(site: Path) -> None:
    found = site_build.check(site)
    assert found.broken == ()
    assert found.remote == ()
    assert site_build.styles_from_elsewhere(site) == []
    assert found.pages > 60


def test_pages_of_the_repository_are_there(site: Path) -> None:
    for page in (
        "README",
        "docs/tutorials/quickstart",
        "docs/internals/protocol",
        "docs/decisions/README",
    ):
        assert (site / f"{page}.html").is_file(), page
    reference = (site / "docs/reference/python/connections.html").read_text()
    assert "grail.connection.blocking_wallet.Wallet.peg_in" in reference


def test_the_reference_shows_the_listed_names_as_users_write_them(site: Path) -> None:
    pages = "".join(each.read_text() for each in (site / "docs/reference/python").glob("*.html"))
    signatures = re.findall(r'<dt class="sig [^>]* id="([^"]+)">\n(.*descclassname.*)', pages)
    assert {anchor for anchor, _ in signatures} == {*map(".".join, CONTENTS["listed"]())}
    shown = {re.search(r"grail[\w.]+", re.sub("<.*?>", "", text))[0] for _, text in signatures}
    assert shown >= {
        "grail.contract.app_class.utxo_classes.Held",
        *(f"grail.{name}" for name in grail.__all__),
    }
    assert 'id="grail.contract.execution.price.Oracle.sign"' in pages, (
        "a member of an internal base class"
    )


def test_llms_txt_leads_to_the_markdown_of_every_guide(site: Path) -> None:
    text = (site / "llms.txt").read_text()
    assert text.startswith("# Grail Pro\n\n> Grail Pro ")
    linked = set(re.findall(r"^- \[.*?\]\((.*?)\)", text, re.MULTILINE))
    guides = {f"docs/how-to/{page.name}" for page in site_build.ROOT.glob("docs/how-to/*.md")}
    assert guides <= linked
    for page in linked:
        assert (site / page).read_bytes() == (site_build.ROOT / page).read_bytes()


def test_the_site_shows_what_the_notebook_gave(site: Path) -> None:
    page = (site / "notebooks" / "01_first_swap.html").read_text()
    assert "ProofInvalid" in page
    assert "<svg" in page or "image/png" in page or "_images/" in page


def test_a_broken_link_is_seen(tmp_path: Path) -> None:
    (tmp_path / "a.html").write_text(
        '<p id="x"><a href="#x">x</a><a href="#y">y</a><a href="b.html">b</a>'
        '<a href="https://example.org">e</a><script src="https://example.org/s.js"></script>'
    )
    found = site_build.check(tmp_path)
    assert found.broken == ("a.html: #y", "a.html: b.html")
    assert found.remote == ("a.html: https://example.org/s.js",)
    assert len(found.external) == 2


@pytest.mark.nightly
def test_the_site_with_all_its_parts_has_no_broken_link() -> None:
    site_build.build("-E")
    assert site_build.check(site_build.SITE).broken == ()
