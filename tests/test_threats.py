"""The threat table: each row of the list has tests, and the page says what the tests say."""

from __future__ import annotations

import re

import threats


def test_every_threat_has_a_test() -> None:
    rows = threats.rows()
    assert len(rows) > 100
    assert [row.threat for row in rows if not row.tests] == []


def test_a_test_may_stand_for_several_threats() -> None:
    found = {threat: [name for _, name in cases] for threat, cases in threats.tests().items()}
    name = "test_S13_S14_S15_proofs_of_inclusion"
    assert all(name in found[threat] for threat in ("S13", "S14", "S15"))


def test_the_page_names_the_tests_as_they_are() -> None:
    assert threats.PAGE.read_text() == threats.page(), "make threats"


def test_every_id_is_explained() -> None:
    """Those in the names of tests, and those that comments and messages cite."""
    cited = set(threats.tests())
    for folder in ("sdk", "enclave", "devnet"):
        for path in (threats.ROOT / folder).rglob("*.py"):
            for text in re.findall(
                r"\(([A-Z]\d+(?:, [A-Z]\d+)*)\)|threats? ([A-Z]\d+)", path.read_text()
            ):
                cited |= set(", ".join(filter(None, text)).split(", "))
    rules = (threats.ROOT / "docs/internals/protocol.md").read_text()
    promises = (threats.ROOT / "docs/internals/invariants.md").read_text()
    explained = {row[1] for row in threats.ENTRY.finditer(threats.PAGE.read_text())}
    explained |= set(re.findall(r"^\| (I\d+) ", promises, re.MULTILINE))
    explained |= set(re.findall(r"^\*\*(E\d)\b", rules, re.MULTILINE))
    assert cited <= explained, cited - explained
