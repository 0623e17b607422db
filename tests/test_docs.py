"""Pages that repeat the code say what the code says."""

from __future__ import annotations

import inspect
import re
import traceback
from pathlib import Path
from runpy import run_path

from grail import errors
from grail.commands.terminal import EXIT_CODES
from grail.protocol.attestation import cbor

ROOT = Path(__file__).resolve().parents[1]
DOCS = ROOT / "docs"

MAX_MANUAL_WORDS = 75_000


def documented_tree() -> dict[str, tuple[str, ...]]:
    """The classes in the page's tree, each with the bases that its place and note name."""
    found: dict[str, tuple[str, ...]] = {}
    above: list[tuple[int, str]] = []
    for line in (DOCS / "reference/exceptions.md").read_text().split("```")[1].splitlines():
        row = re.fullmatch(r"( *)([A-Z]\w+)(?: \((\w+)\))?  +\S.*", line)
        if row is None:
            continue
        depth, name, also = len(row[1]), row[2], row[3]
        above = [(d, n) for d, n in above if d < depth]
        parent = above[-1][1] if above else "Exception"
        found[name] = (parent, *([also] if also else []))
        above.append((depth, name))
    return found


def test_tree_of_errors_is_that_of_the_code() -> None:
    classes = {
        name: tuple(base.__name__ for base in found.__bases__)
        for name, found in vars(errors).items()
        if inspect.isclass(found) and issubclass(found, errors.GrailError)
    }
    assert documented_tree() == classes


def test_page_of_errors_names_only_errors() -> None:
    named = set(re.findall(r"`([A-Z]\w+)`", (DOCS / "reference/exceptions.md").read_text()))
    assert named <= set(documented_tree()), "the page names an error that is none"


def test_page_of_errors_has_the_exit_codes_of_the_command() -> None:
    rows = dict(
        re.findall(
            r"^\| (\d+) \| `(\w+)`", (DOCS / "reference/exceptions.md").read_text(), re.MULTILINE
        )
    )
    assert rows == {str(code): kind.__name__ for kind, code in EXIT_CODES}


def test_page_of_attestation_names_every_check() -> None:
    sources = (ROOT / "sdk/grail/protocol/attestation").glob("*.py")
    raised = r'AttestationInvalid\(\s*"(\w+)"'
    rules = {rule for path in sources for rule in re.findall(raised, path.read_text())}
    rules |= {rule for _, rule in cbor._RULES}
    page = (DOCS / "internals/attestation.md").read_text().partition("## Links between enclaves")[0]
    rows = re.findall(r"^\| .* \| ([\w, ]+) \|$", page, re.MULTILINE)
    named = {rule for row in rows for rule in row.split(", ") if re.fullmatch(r"[A-Z]\w+", rule)}
    assert named == rules


def test_page_of_links_names_every_check() -> None:
    sources = [
        *(ROOT / "sdk/grail/protocol/links").glob("*.py"),
        ROOT / "enclave/grail_enclave/group/attested_peers.py",  # whom an enclave lets in
    ]
    raised = {
        rule
        for path in sources
        for rule in re.findall(r'LinkInvalid\(\s*"(\w+)"', path.read_text())
    }
    page = (DOCS / "internals/attestation.md").read_text().partition("## Links between enclaves")[2]
    rows = re.findall(r"^\| ([A-Z]\w+(?:, \w+)*) \|", page, re.MULTILINE)
    named = {rule for row in rows for rule in row.split(", ")}
    assert named == raised | {"NotMember"}


def test_hint_is_shown_by_a_traceback() -> None:
    error = errors.Unavailable("it is away", hint="wait")
    assert traceback.format_exception_only(error)[-1] == "hint: wait\n"
    error.hint = "come back later"
    assert traceback.format_exception_only(error)[-1] == "hint: come back later\n"
    assert len(traceback.format_exception_only(errors.Unavailable("it is away"))) == 1


def test_index_links_every_page() -> None:
    linked = set(re.findall(r"\]\(([^)#]+)\)", (DOCS / "index.md").read_text()))
    pages = {page.relative_to(DOCS).as_posix() for page in DOCS.rglob("*.md")} - {"index.md"}
    pages = {
        page
        for page in pages
        if not page.startswith(("decisions/", "internals/", "reference/python/"))
    }
    folders = {page.partition("/")[0] for page in pages}
    assert folders == {"tutorials", "how-to", "reference", "explanation"}
    assert pages <= linked
    assert {"internals/README.md", "reference/python/README.md"} <= linked
    examples = {f"../examples/{path.name}" for path in (ROOT / "examples").glob("*.py")}
    assert examples <= linked


def test_manual_stays_within_its_words() -> None:
    pages = {*DOCS.rglob("*.md")} - {*DOCS.glob("internals/*"), *DOCS.glob("decisions/*")}
    word_count = sum(len(page.read_text().split()) for page in pages)
    assert word_count <= MAX_MANUAL_WORDS


def test_index_of_decisions_links_each() -> None:
    page = (DOCS / "decisions" / "README.md").read_text()
    for decision in sorted((DOCS / "decisions").glob("0*.md")):
        assert f"({decision.name})" in page, decision.name


def test_diagrams_are_what_their_script_draws() -> None:
    drawn = run_path(str(DOCS / "diagrams.py"))["DIAGRAMS"]
    assert drawn == {path.name: path.read_text() for path in (DOCS / "static").glob("*.svg")}
