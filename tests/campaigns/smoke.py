"""Runs each nightly function once at its smallest size, the container tests, and the README's
example with the newest dependencies: `make smoke`.

Until all files have passed, a further call continues with those that have not, also after a commit.
Delete build/smoke to start again.
"""

import argparse
import os
import sys
import time
from collections import Counter

from nightly_schedule import (
    ROOT,
    WORKERS,
    CampaignHistory,
    describe_commit,
    needs_engine,
    run_schedule,
)
from smoke_files import NEWEST, SEED, SmokeFiles, stop_on_signals

# isort: split
import pytest
from harness.seeds import is_seed_set, read_seed
from harness.times import rank_by_cost, read_table


def select_files(smoke, words):
    """Return the run's files whose path contains one of the words, or all without words."""
    if not words:
        return [*smoke.collect(), NEWEST]
    paths = (path.relative_to(smoke.root) for path in smoke.root.glob("tests/**/test_*.py"))
    names = [NEWEST, *(path.as_posix() for path in paths if "records" not in path.parts)]
    matches = [name for name in names if any(word in name for word in words)]
    tests = sorted(name for name in matches if name != NEWEST)
    files = smoke.collect(tests) if tests else []
    if NEWEST in matches:
        files.append(NEWEST)
    for word in words:
        if not any(word in file for file in files):
            sys.exit(f"ONLY: got {word!r}, expected a part of the path of a file of the smoke run")
    return files


def run_smoke(smoke, words, *, commit, workers=WORKERS):
    """Run the files that have not passed yet, print a summary, and return the exit code."""
    start = time.monotonic()
    files = select_files(smoke, words)
    history = CampaignHistory(smoke.folder / "history.json")
    if all(history[file].passed_at for file in files):
        history.forget(files)
    pending = [file for file in files if not history[file].passed_at]
    without_engine = [file for file in pending if needs_engine(file)]
    if without_engine and smoke.can_start_engine():
        without_engine = []
    runnable = [file for file in pending if file not in without_engine]
    seconds_by_file = read_table()["smoke"]
    runnable.sort(key=lambda file: rank_by_cost(file, seconds_by_file))
    runnable.sort(key=needs_engine, reverse=True)  # only one of these runs at a time
    outcomes = run_schedule(runnable, smoke.run, history, commit=commit, workers=workers)

    passed = [file for file in files if history[file].passed_at]
    failed = [file for file in runnable if outcomes[file] is False]
    unfinished = [file for file in runnable if outcomes[file] is None]
    print(*smoke.describe_tests([*passed, *failed]), sep="\n")
    for file in without_engine:
        print(f"not run, for lack of a container engine: {file}")
    for file in failed:
        print(smoke.describe_failure(file))
    for other, count in Counter(history[file].passed_commit for file in passed).items():
        if other != commit:
            print(f"{count} of the files passed on {other}; to start again, delete build/smoke")
    print(
        f"files: {len(passed)} passed, {len(failed)} failed, "
        f"{len(unfinished) + len(without_engine)} not run or not finished"
    )
    print(
        f"time: {(time.monotonic() - start) / 60:.1f} minutes in this call; the files' times add up "
        f"to {sum(history[file].seconds for file in files) / 60:.1f}; logs: {smoke.folder}"
    )
    lacks_engine = without_engine and "engine" in os.environ.get("REQUIRE", "").split(",")
    if failed or unfinished or lacks_engine or smoke.stop.is_set():
        print("Run the same command again to continue.")
        return 1
    if not words:
        history.forget(files)
    return 0


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("only", nargs="*", help="parts of paths, such as kills or grail/page/")
    parser.add_argument("--workers", type=int, default=WORKERS)
    options = parser.parse_args()
    try:
        seed = read_seed() if is_seed_set() else SEED
    except pytest.UsageError as error:
        parser.error(str(error))
    smoke = SmokeFiles(ROOT, seed, stop_on_signals())
    return run_smoke(smoke, options.only, commit=describe_commit(), workers=options.workers)


if __name__ == "__main__":
    sys.exit(main())
