"""Writes each section's list of test files into docs/internals/threats.md.

The page says what each id means; those lists alone are written from here. A test carries the ids of
its threats in its name (`test_S10_headers_without_work`, or `test_S13_S14_proofs`). `guards.txt`
has the guards.
"""

from __future__ import annotations

import re
import sys
from collections import Counter, defaultdict
from dataclasses import dataclass
from pathlib import Path

from guards import guards

ROOT = Path(__file__).resolve().parents[2]
NAME = re.compile(r"^ *(?:async )?def (test_((?:[A-Z]\d+_)+)\w+)", re.MULTILINE)
PAGE = ROOT / "docs/internals/threats.md"
ENTRY = re.compile(r"^\| ([A-Z]\d+) \| (.+?) \|$", re.MULTILINE)
SECTION = re.compile(r"^Main test files:.*(\n\n(?:\|.*\n)+)", re.MULTILINE)
FILES = 3
"""How many files of tests the page names for a section."""


@dataclass(frozen=True, slots=True)
class Row:
    """A threat of the page: its tests, and how many lines `guards.txt` has for it."""

    threat: str
    tests: tuple[str, ...]
    guards: int


def tests() -> dict[str, list[tuple[str, str]]]:
    """Threat id -> (file, test), in order of the files."""
    found: dict[str, list[tuple[str, str]]] = defaultdict(list)
    for path in sorted((ROOT / "tests").rglob("test_*.py")):
        for name, threats in NAME.findall(path.read_text()):
            for threat in threats.strip("_").split("_"):
                found[threat].append((str(path.relative_to(ROOT)), name))
    return found


def rows() -> tuple[Row, ...]:
    """The threats of the page, in its order."""
    found, guarded = tests(), Counter(threat for threat, _ in guards())
    return tuple(
        Row(threat, tuple(name for _, name in found.get(threat, ())), guarded[threat])
        for threat, _ in ENTRY.findall(PAGE.read_text())
    )


def page() -> str:
    """The page, with its lists of test files as the tests are now."""
    found = tests()

    def section(match: re.Match[str]) -> str:
        table = match[1]
        paths = (path for threat, _ in ENTRY.findall(table) for path, _ in found[threat])
        files = Counter(paths).most_common(FILES)
        shown = ", ".join(f"[{Path(path).stem}](../../{path})" for path, _ in files)
        return f"Main test files: {shown}.{table}"

    return SECTION.sub(section, PAGE.read_text())


def main() -> int:
    """Write the page; print each row of the list, and how many have a test. 1 when one has none."""
    PAGE.write_text(page())
    listed = rows()
    for row in listed:
        names = ", ".join(row.tests[:2]) + (", ..." if len(row.tests) > 2 else "")
        print(f"{row.threat:4} {len(row.tests):3} tests  {row.guards:2} guards  {names}")
    tested = [row for row in listed if row.tests]
    print(f"threats: {len(tested)} of {len(listed)} have a test")
    missing = [row.threat for row in listed if not row.tests]
    if missing:
        print(f"without a test: {', '.join(missing)}")
    return 1 if missing else 0


if __name__ == "__main__":
    sys.exit(main())
