"""Writes tests/medium.txt from the times that `pytest --record-times FILE` has recorded.

    python tests/scripts/medium_list.py FILE...

`make medium-list` records the times first. A file of tests without a recorded time has no test for
`make test`, so it is listed as a whole, and is never imported there.
"""

import json
import sys
from collections import Counter, defaultdict
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "support"))

from harness import tiers

MAX_FUNCTION_SECONDS = 0.25
"""For all cases of a function together."""

MAX_SETUP_SECONDS = 1.0
"""For the fixtures of a file. If only their first user moved, the next one would pay for them."""

HEADER = """\
# Tests that `make test` leaves to `make test-medium`: see support/harness/tiers.py.
# `make medium-list` writes this file. To keep a test in `make test`, add it to quick.txt.
"""


def read_times(paths):
    """Return each file's seconds by function, and its fixtures' seconds. A later record wins."""
    records = {}
    for path in paths:
        for line in Path(path).read_text(encoding="utf-8").splitlines():
            record = json.loads(line)
            records[record["test"]] = record
    seconds_by_file = defaultdict(Counter)
    setup_seconds = Counter()
    for test, record in records.items():
        file, *_, function = test.removeprefix("tests/").partition("[")[0].split("::")
        seconds_by_file[file][function] += record["seconds"]
        if record["setup"] > MAX_FUNCTION_SECONDS:
            setup_seconds[file] += record["setup"]
    return seconds_by_file, setup_seconds


def choose_medium_tests(file, seconds_by_function, setup_seconds, kept):
    """Return the lines for one file: none, some of its functions, or the whole file."""
    if file in kept:
        return []
    costly = [
        f"{file}::{function}"
        for function, seconds in sorted(seconds_by_function.items())
        if seconds > MAX_FUNCTION_SECONDS
    ]
    is_mostly_costly = 3 * len(costly) >= len(seconds_by_function)
    is_mostly_costly |= f"{file}::runTest" in costly  # a state machine, which has no function
    has_kept_test = any(name.startswith(f"{file}::") for name in kept)
    if not has_kept_test and (is_mostly_costly or setup_seconds > MAX_SETUP_SECONDS):
        return [file]
    return [name for name in costly if name not in kept]


def list_test_files():
    """Return the files of tests, except those that slow.txt names with their folder or whole."""
    paths = (path.relative_to(tiers.TESTS) for path in tiers.TESTS.rglob("test_*.py"))
    return sorted(
        path.as_posix()
        for path in paths
        if "records" not in path.parts
        and tiers.LISTED.isdisjoint(part.as_posix() for part in (path, *path.parents))
    )


def main(paths):
    seconds_by_file, setup_seconds = read_times(paths)
    lines = [
        line
        for file in list_test_files()
        for line in choose_medium_tests(
            file, seconds_by_file[file], setup_seconds[file], tiers.QUICK
        )
    ]
    text = HEADER + "".join(f"{line}\n" for line in lines)
    (tiers.TESTS / "medium.txt").write_text(text, encoding="utf-8")


if __name__ == "__main__":
    main(sys.argv[1:])
