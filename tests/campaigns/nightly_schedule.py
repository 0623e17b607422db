"""Runs the nightly campaigns, beginning with those that have waited longest: `make nightly`.

A campaign is the nightly tests of one file. The cache records each one's duration and its last
pass. With --minutes, a campaign starts only if its last duration fits into the remaining time.
The first always starts, so that a long one gets its turn. No campaign is interrupted.
Each SCALE has its own history, because a small run says little about a full one.
Each run draws a new seed, unless SEED gives one.
"""

import argparse
import json
import math
import os
import secrets
import subprocess
import sys
import time
from concurrent.futures import FIRST_COMPLETED, ThreadPoolExecutor, wait
from dataclasses import asdict, dataclass, replace
from functools import partial
from pathlib import Path
from random import Random

ROOT = Path(__file__).resolve().parents[2]
sys.path.append(str(ROOT / "tests/support"))

import pytest
from harness.scale import is_full_size, read_scale
from harness.seeds import is_seed_set, make_seed_variables, read_seed

from grail.storage.private_files import cache_root, ensure_private_folder, write_private

PYTEST = (sys.executable, "-m", "pytest", "-q", "--rotate", "-m", "nightly")
WORKERS = 2


@dataclass(frozen=True)
class CampaignRecord:
    seconds: float = 0.0
    passed_at: float = 0.0
    """Unix time. It is 0 after a failure, so that the next run does not leave the campaign out."""
    passed_commit: str | None = None


class CampaignHistory:
    """The record of each campaign. It is saved after each, so an interrupted run loses none."""

    def __init__(self, file):
        self.file = file
        stored = json.loads(file.read_text(encoding="utf-8")) if file.exists() else {}
        self.records = {campaign: CampaignRecord(**fields) for campaign, fields in stored.items()}

    def __getitem__(self, campaign):
        return self.records.get(campaign, CampaignRecord())

    def add_pass(self, campaign, seconds, commit):
        self._save(campaign, CampaignRecord(seconds, time.time(), commit))

    def add_failure(self, campaign, seconds):
        earlier = self[campaign]
        # A failure may end early, so it only gives a lower bound.
        self._save(campaign, replace(earlier, seconds=max(seconds, earlier.seconds), passed_at=0.0))

    def forget(self, campaigns):
        for campaign in campaigns:
            self.records.pop(campaign, None)
        self._write()

    def _save(self, campaign, record):
        self.records[campaign] = record
        self._write()

    def _write(self):
        stored = {name: asdict(each) for name, each in sorted(self.records.items())}
        write_private(self.file, json.dumps(stored, indent=1).encode())


def describe_commit():
    describe = ["git", "describe", "--always", "--dirty"]
    return subprocess.check_output(describe, cwd=ROOT, text=True).strip()


def list_campaigns(root, command=PYTEST, env=None):
    """Return the files in which a command of pytest selects a test."""
    collected = subprocess.run(
        [*command, "--collect-only"], cwd=root, env=env, capture_output=True, text=True, check=False
    )
    if collected.returncode not in {pytest.ExitCode.OK, pytest.ExitCode.NO_TESTS_COLLECTED}:
        sys.exit(collected.stdout + collected.stderr)
    tests = [line for line in collected.stdout.splitlines() if ".py::" in line]
    return sorted({test.partition("::")[0] for test in tests})


def shuffle_campaigns(campaigns, commit):
    """Return the order that breaks ties. Else each new machine would repeat the same campaigns."""
    return Random(commit).sample(campaigns, len(campaigns))


def choose_history_name():
    return "nightly.json" if is_full_size() else f"nightly-{float(read_scale())}.json"


def needs_engine(campaign):
    return campaign.startswith("tests/containers/")


def run_campaign(root, campaign, env=None):
    """Return whether a campaign passes. Print pytest's last line, or all its output if it fails."""
    print(f"starting {campaign}\n", end="", flush=True)  # one write, since two threads print
    engine = [".ci/engine"] if needs_engine(campaign) else []
    result = subprocess.run(
        [*engine, *PYTEST, campaign],
        cwd=root,
        env=env,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        errors="replace",
        check=False,
    )
    passed = result.returncode == 0
    print(f"{campaign}: {result.stdout.splitlines()[-1] if passed else result.stdout}", flush=True)
    return passed


def choose_campaign(waiting, running, history, seconds_left):
    """Return the campaign to start now, or None."""
    is_engine_taken = any(map(needs_engine, running))  # it ends with the campaign that started it
    candidates = [
        campaign
        for campaign in waiting
        if history[campaign].seconds < seconds_left
        and not (is_engine_taken and needs_engine(campaign))
    ]
    # A failed campaign goes before one that has never run.
    return min(
        candidates,
        key=lambda campaign: (history[campaign].passed_at, campaign not in history.records),
        default=None,
    )


def run_schedule(
    campaigns, run, history, *, commit, seconds=math.inf, workers=WORKERS, clock=time.monotonic
):
    """Return whether each campaign that started has passed, or None if `run` has stopped it."""
    deadline = clock() + seconds
    started_at = {}
    running = {}
    outcomes = {}
    with ThreadPoolExecutor(workers) as pool:
        while True:
            waiting = [campaign for campaign in campaigns if campaign not in started_at]
            seconds_left = deadline - clock() if started_at else math.inf
            campaign = choose_campaign(waiting, running.values(), history, seconds_left)
            if campaign is not None and len(running) < workers:
                started_at[campaign] = clock()
                running[pool.submit(run, campaign)] = campaign
                continue
            if not running:
                return outcomes
            for future in wait(running, return_when=FIRST_COMPLETED).done:
                campaign = running.pop(future)
                outcomes[campaign] = future.result()
                if outcomes[campaign]:
                    history.add_pass(campaign, clock() - started_at[campaign], commit)
                elif outcomes[campaign] is not None:
                    history.add_failure(campaign, clock() - started_at[campaign])


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--minutes", type=float, default=math.inf)
    seconds = parser.parse_args().minutes * 60
    commit = describe_commit()
    try:
        seed = read_seed() if is_seed_set() else secrets.randbelow(2**32)
        history = CampaignHistory(ensure_private_folder(cache_root()) / choose_history_name())
    except pytest.UsageError as error:
        parser.error(str(error))
    print(f"SEED={seed}")
    env = os.environ | make_seed_variables(seed)
    campaigns = shuffle_campaigns(list_campaigns(ROOT, env=env), commit)
    outcomes = run_schedule(
        campaigns, partial(run_campaign, ROOT, env=env), history, commit=commit, seconds=seconds
    )
    failed = [campaign for campaign, passed in outcomes.items() if not passed]
    for campaign in failed:
        print(f"FAILED {campaign}; last pass: {history[campaign].passed_commit or 'none recorded'}")
    print(
        f"campaigns: {len(outcomes) - len(failed)} passed, {len(failed)} failed, "
        f"{len(campaigns) - len(outcomes)} not run; see {history.file}"
    )
    return int(bool(failed))


if __name__ == "__main__":
    sys.exit(main())
