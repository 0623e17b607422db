"""The table of the test files' CPU times, and a plugin that starts a tier with its costliest files.

A costly file that starts last would keep one worker busy while the others have nothing to do.
"""

import csv
from pathlib import Path

import pytest

TABLE = Path(__file__).resolve().parents[2] / "times.tsv"
TIERS = ("quick", "medium", "heavy", "docs", "ext", "containers", "smoke")
COSTLY_SECONDS = 30
"""Cheaper files keep their order, so that a new table moves few files."""


def read_table(path=TABLE):
    """Return each tier's seconds by file. A file's path starts at the project's root."""
    with path.open(encoding="utf-8", newline="") as file:
        rows = list(csv.DictReader(file, delimiter="\t"))
    return {tier: {row["file"]: float(row[tier]) for row in rows if row[tier]} for tier in TIERS}


def write_table(table, path=TABLE):
    lines = ["\t".join((*TIERS, "file"))]
    for file in sorted({file for times in table.values() for file in times}):
        cells = [f"{table[tier][file]:.1f}" if file in table[tier] else "" for tier in TIERS]
        lines.append("\t".join((*cells, file)))
    path.write_text("".join(f"{line}\n" for line in lines), encoding="utf-8")


def rank_by_cost(file, seconds_by_file):
    """Return a key for a stable sort. A file without a time counts as a cheap one."""
    seconds = seconds_by_file.get(file, 0)
    return (-seconds, file) if seconds >= COSTLY_SECONDS else (0, "")


def pytest_addoption(parser):
    parser.addoption(
        "--costliest-first",
        choices=TIERS,
        help="start with the files that cost most in this column of tests/times.tsv",
    )


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(config, items):
    if tier := config.getoption("costliest_first"):
        seconds_by_file = read_table()[tier]
        items.sort(key=lambda item: rank_by_cost(item.nodeid.partition("::")[0], seconds_by_file))
