"""A plugin whose `--record-times` writes each test's CPU time.

From these, `scripts/medium_list.py` makes `medium.txt`, and `scripts/time_table.py` makes `times.tsv`.
A child process counts once it has been waited for, so a detached devnet does not count.
"""

import json
import os
import time
from pathlib import Path

import pytest


def pytest_addoption(parser):
    parser.addoption(
        "--record-times",
        type=Path,
        metavar="FILE",
        help="write each test's CPU seconds to this file, as lines of JSON",
    )


def pytest_configure(config):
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
