"""Fills the time that CI's tiers leave: first with the container tests, then with smoke files.

The commit chooses the first smoke file, so that all get their turn. The seed is fixed. A file that
fails runs again, and only a test that fails both times fails the run.
"""

import argparse
import sys
import threading
import time
from random import Random

from nightly_schedule import (
    ROOT,
    WORKERS,
    CampaignHistory,
    CampaignRecord,
    describe_commit,
    needs_engine,
    run_schedule,
)
from smoke_files import CLEAN_UP_SECONDS, SEED, SmokeFiles, say, stop_on_signals

# isort: split
from harness.times import read_table

LAST_START_MINUTE = 65
STOP_MINUTE = 75

INSTALL_TOOLS = ("tests/nightly/systems/test_compiler_on_pythons.py",)
"""These download further programs. Other tests skip if a tool of `make smoke` is missing."""


def order_files(files, commit):
    """Return the containers' files, and then the others, from one that the commit chooses."""
    others = [file for file in files if not needs_engine(file)]
    first = Random(commit).randrange(len(others)) if others else 0
    return [*filter(needs_engine, files), *others[first:], *others[:first]]


class RepeatingRun:
    """Runs a file, and once more if it fails."""

    def __init__(self, smoke):
        self.smoke = smoke
        self.failed_once = []

    def __call__(self, file):
        """Return False for a failure that repeats, and None if the time has run out."""
        outcome = self.smoke.run(file)
        if outcome is not False:
            return outcome
        first_failures = self.smoke.read_report(file).failed_tests
        outcome = self.smoke.run(file)
        if outcome is False:
            second_failures = self.smoke.read_report(file).failed_tests
            crashed_twice = not first_failures and not second_failures
            if first_failures & second_failures or crashed_twice:
                return False
        self.failed_once.append(file)
        return None if outcome is None else True


def fill_spare_time(smoke, seconds, *, commit, workers=WORKERS):
    """Run files for so many seconds, print a summary, and return the exit code."""
    deadline = time.monotonic() + seconds
    timer = threading.Timer(seconds, smoke.stop.set)
    timer.daemon = True
    timer.start()
    files = order_files(smoke.collect(), commit)
    runnable = [file for file in files if file not in INSTALL_TOOLS]
    if any(map(needs_engine, runnable)) and not smoke.can_start_engine():
        runnable = [file for file in runnable if not needs_engine(file)]
    # With the table's times as its history, the schedule starts no file that is known not to fit.
    history = CampaignHistory(smoke.folder / "spare-time.json")
    seconds_by_file = read_table()["smoke"]
    history.records = {file: CampaignRecord(seconds_by_file.get(file, 0)) for file in runnable}
    run = RepeatingRun(smoke)
    outcomes = run_schedule(
        runnable, run, history, commit=commit, seconds=deadline - time.monotonic(), workers=workers
    )
    timer.cancel()

    finished = [file for file in files if outcomes.get(file) is not None]
    failed = [file for file in finished if not outcomes[file]]
    for file in files:
        if file not in finished:
            say(f"{'not finished' if file in outcomes else 'not run'}: {file}")
    print(*smoke.describe_tests(finished), sep="\n")
    for file in run.failed_once:
        say(f"failed, but not twice in the same test: {file}")
    for file in failed:
        say(smoke.describe_failure(file))
    say(
        f"files: {len(finished)} finished, of which {len(failed)} failed twice; "
        f"{len(files) - len(finished)} not run or not finished"
    )
    return int(bool(failed))


def compute_spare_seconds(elapsed_seconds):
    """Return how long files may run. The time to clean up after them is set aside."""
    if elapsed_seconds >= LAST_START_MINUTE * 60:
        return 0
    return STOP_MINUTE * 60 - CLEAN_UP_SECONDS - elapsed_seconds


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("elapsed", type=float, help="the seconds that CI has used so far")
    elapsed = parser.parse_args().elapsed
    seconds = compute_spare_seconds(elapsed)
    if not seconds:
        say(
            f"not run: the container tests and the smoke files, because the tiers took "
            f"{elapsed / 60:.0f} minutes; they run if those take under {LAST_START_MINUTE}"
        )
        return 0
    smoke = SmokeFiles(ROOT, SEED, stop_on_signals())
    return fill_spare_time(smoke, seconds, commit=describe_commit())


if __name__ == "__main__":
    sys.exit(main())
