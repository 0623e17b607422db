"""A plugin that prints the CPU time of each test file, and compares the sum with `--cpu-budget`.

A budget fails nothing, because machines differ. It makes the growth of a tier visible.
A child process counts once it has been waited for, so a detached devnet does not count.

`--record-times` writes each test's time, from which `scripts/medium_list.py` makes `medium.txt`,
and `scripts/time_table.py` makes `times.tsv`.
"""

import json
import os
import time
from collections import Counter
from pathlib import Path

import pytest

COLLECTION = "(imports and collection)"
MIN_SECONDS = 2
"""Cheaper files share one line."""


def pytest_addoption(parser):
    parser.addoption(
        "--cpu-budget",
        type=float,
        metavar="MINUTES",
        help="print the CPU time of each test file, and compare the sum with this budget",
    )
    parser.addoption(
        "--record-times",
        type=Path,
        metavar="FILE",
        help="write each test's CPU seconds to this file, as lines of JSON",
    )


def pytest_configure(config):
    if (minutes := config.getoption("cpu_budget")) is not None:
        config.pluginmanager.register(CpuReport(minutes))
    if (path := config.getoption("record_times")) is not None and not config.option.collectonly:
        path = path.absolute()  # a test may change the working directory
        if not hasattr(config, "workerinput"):  # xdist's workers start later, and share the file
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes(b"")
        config.pluginmanager.register(TimeRecorder(path))


def read_cpu_seconds():
    """Return the CPU time of this process, and of the children that it has waited for."""
    times = os.times()
    return time.process_time() + times.children_user + times.children_system


def format_report(seconds_by_file, budget_minutes):
    rows = [row for row in seconds_by_file.most_common() if row[1] >= MIN_SECONDS]
    if cheap := [seconds for seconds in seconds_by_file.values() if seconds < MIN_SECONDS]:
        rows.append((f"({len(cheap)} cheaper files)", sum(cheap)))
    minutes = seconds_by_file.total() / 60
    verdict = "OVER" if minutes > budget_minutes else "within"
    return [
        *(f"{seconds:7.1f} s  {file}" for file, seconds in rows),
        f"CPU time: {minutes:.1f} minutes, {verdict} the budget of {budget_minutes:g}",
    ]


class CpuReport:
    """Measures in the process that runs a test. The test's report carries the result to xdist."""

    def __init__(self, budget_minutes):
        self.budget_minutes = budget_minutes
        self.seconds_by_file = Counter()
        self.unreported = {}
        self.last_reading = 0.0

    def charge(self, file):
        reading = read_cpu_seconds()
        self.unreported[file] = reading - self.last_reading
        self.last_reading = reading

    def pytest_collection_finish(self):
        self.charge(COLLECTION)

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_makereport(self, item, call):
        report = yield
        if call.when == "teardown":
            self.charge(item.nodeid.partition("::")[0])
            report.cpu_seconds = self.unreported
            self.unreported = {}
        return report

    def pytest_runtest_logreport(self, report):
        self.seconds_by_file.update(getattr(report, "cpu_seconds", {}))

    def pytest_terminal_summary(self, terminalreporter):
        for line in format_report(self.seconds_by_file, self.budget_minutes):
            terminalreporter.write_line(line)


class TimeRecorder:
    """Appends a line for each test that this process runs, so xdist's workers can share the file."""

    def __init__(self, path):
        self.path = path
        self.setup_seconds = 0.0
        self.shared_seconds = 0.0

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_setup(self):
        start = read_cpu_seconds()
        try:
            return (yield)
        finally:
            self.setup_seconds = read_cpu_seconds() - start

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_teardown(self, item, nextitem):
        """A worker's last teardown ends the devnet that all its files have used."""
        start = read_cpu_seconds()
        try:
            return (yield)
        finally:
            is_shared = nextitem is None and hasattr(item.config, "workerinput")
            self.shared_seconds = read_cpu_seconds() - start if is_shared else 0.0

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_protocol(self, item):
        start = read_cpu_seconds()
        try:
            return (yield)
        finally:
            record = {
                "test": item.nodeid,
                "seconds": round(read_cpu_seconds() - start - self.shared_seconds, 3),
                "setup": round(self.setup_seconds, 3),
            }
            with self.path.open("a", encoding="utf-8") as file:
                file.write(json.dumps(record) + "\n")
