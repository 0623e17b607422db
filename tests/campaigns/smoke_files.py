"""Runs one file of the smoke run in a process of its own, and reads what became of its tests."""

import contextlib
import os
import signal
import subprocess
import sys
import threading
import time
from collections import Counter
from dataclasses import dataclass
from pathlib import Path
from xml.etree import ElementTree as ET

from nightly_schedule import list_campaigns, needs_engine

# isort: split
from harness.seeds import make_seed_variables
from harness.smoke_cases import MARKS

SEED = 1
"""The default of `make smoke`, so that its runs are comparable."""

SCALE = "0.001"
PYTEST = (sys.executable, "-m", "pytest", "-q", "--one-case", "-m", MARKS)
NEWEST = ".ci/newest"
"""Without arguments, it runs the README's example with the newest dependencies."""

MAX_FILE_SECONDS = 45 * 60
"""A file that takes longer hangs. It fails, and the run goes on."""

CLEAN_UP_SECONDS = 45
"""How long an interrupted file may take to stop its devnets and containers."""


@dataclass(frozen=True)
class FileReport:
    counts: Counter
    """How many tests have `passed`, have `failed` and were `skipped`."""
    skip_reasons: frozenset


def format_counts(counts):
    return ", ".join(f"{counts[name]} {name}" for name in ("passed", "failed", "skipped"))


def say(text):
    print(f"{text}\n", end="", flush=True)  # one write, since two threads print


def stop_on_signals():
    """Return an event that Ctrl-C, a closed terminal or `kill` sets.

    With a handler here, the tests react to SIGINT also in a shell's background job.
    """
    stop = threading.Event()
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        if number == signal.SIGINT or signal.getsignal(number) != signal.SIG_IGN:  # as by nohup
            signal.signal(number, lambda *_: stop.set())
    return stop


def end_process_group(process):
    """Interrupt a process and its children as Ctrl-C does, and kill those that remain."""
    with contextlib.suppress(ProcessLookupError, subprocess.TimeoutExpired):
        os.killpg(process.pid, signal.SIGINT)
        process.wait(CLEAN_UP_SECONDS)
    with contextlib.suppress(ProcessLookupError):
        os.killpg(process.pid, signal.SIGKILL)
    process.wait()


class SmokeFiles:
    """Runs files until `stop` is set. Each leaves its log and its report in build/smoke."""

    def __init__(self, root, seed, stop):
        self.root = root
        self.seed = seed
        self.stop = stop
        self.folder = root / f"build/smoke/seed-{seed}"
        self.folder.mkdir(parents=True, exist_ok=True)
        # The cases that a commit's rotation postpones belong to CI.
        self.env = os.environ | make_seed_variables(seed) | {"SCALE": SCALE, "ROTATION": "all"}

    def collect(self, paths=()):
        return list_campaigns(self.root, (*PYTEST, *paths), self.env)

    def can_start_engine(self):
        can_start = self._run_command([".ci/engine", "true"], self.get_log("engine")) == 0
        if not can_start and not self.stop.is_set():
            say(f"no container engine starts: see {self.get_log('engine')}")
        return can_start

    def get_log(self, file):
        return self.folder / f"{file.strip('.').strip('/').replace('/', '-')}.log"

    def run(self, file):
        """Return whether a file passes, or None if it was stopped or never started."""
        if self.stop.is_set():
            return None
        log = self.get_log(file)
        log.with_suffix(".xml").unlink(missing_ok=True)
        say(f"starting {file}")
        start = time.monotonic()
        code = self._run_command(self._build_command(file), log)
        seconds = time.monotonic() - start
        if code is None:
            say(f"stopped {file} after {seconds:.0f} s")
            return None
        if code:
            say(f"{log.read_text(encoding='utf-8', errors='replace')}\nFAILED {file}")
        else:
            say(f"{file}: {format_counts(self.read_report(file).counts)} in {seconds:.0f} s")
        return code == 0

    def read_report(self, file):
        """Return the outcomes of a file's last run. After a crash there are none."""
        path = self.get_log(file).with_suffix(".xml")
        counts = Counter()
        skip_reasons = set()
        for case in ET.parse(path).iter("testcase") if path.exists() else ():
            if {"failure", "error"} & {child.tag for child in case}:
                counts["failed"] += 1
            elif (skip := case.find("skipped")) is not None:
                counts["skipped"] += 1
                skip_reasons.add(skip.get("message"))
            else:
                counts["passed"] += 1
        return FileReport(counts, frozenset(skip_reasons))

    def describe_tests(self, files):
        """Return a line for each reason of a skip in these files, and one with their counts."""
        reports = {file: self.read_report(file) for file in sorted(files)}
        counts = sum((report.counts for report in reports.values()), Counter())
        skips = [
            f"skipped in {file}: {reason}"
            for file, report in reports.items()
            for reason in sorted(report.skip_reasons)
        ]
        return [*skips, f"tests: {format_counts(counts)}"]

    def describe_failure(self, file):
        return f"FAILED {file}; to repeat it: make smoke SEED={self.seed} ONLY={file}"

    def _build_command(self, file):
        if file == NEWEST:
            return [NEWEST]
        log = self.get_log(file)
        times = Path("build/times/smoke", log.with_suffix(".jsonl").name)
        engine = [".ci/engine"] if needs_engine(file) else []
        outputs = [f"--junitxml={log.with_suffix('.xml')}", f"--record-times={times}"]
        return [*engine, *PYTEST, *outputs, file]

    def _run_command(self, command, log):
        """Return a command's exit code, or None if `stop` has ended it."""
        deadline = time.monotonic() + MAX_FILE_SECONDS
        # A file, not a pipe: a process that a test leaves behind would keep a pipe open.
        with log.open("w", encoding="utf-8") as output:
            process = subprocess.Popen(
                command,
                cwd=self.root,
                env=self.env,
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=subprocess.STDOUT,
                start_new_session=True,
            )
            while process.poll() is None:
                if self.stop.wait(0.1):
                    end_process_group(process)
                    return None
                if time.monotonic() > deadline:
                    end_process_group(process)
                    print(f"timeout: got no end after {MAX_FILE_SECONDS} s", file=output)
                    return 1
        return process.returncode
