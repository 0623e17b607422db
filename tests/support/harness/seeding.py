"""A plugin that gives the run's seed to Hypothesis and to `random`, and prints it with a failure."""

import os
import random

import pytest

from harness.seeds import is_seed_set, read_seed

SETTINGS = ("SCALE", "PYTHONHASHSEED")
"""The other variables that decide a campaign's inputs."""


@pytest.hookimpl(tryfirst=True)  # before Hypothesis reads its option
def pytest_configure(config):
    if is_seed_set() and config.getoption("hypothesis_seed", default=False) is None:
        config.option.hypothesis_seed = str(read_seed())
        # A test with `derandomize=True` has fixed inputs on purpose.
        config.addinivalue_line("filterwarnings", "ignore:The --hypothesis-seed=.* has no effect")


def pytest_runtest_setup(item):
    if item.get_closest_marker("nightly"):
        random.seed(read_seed())


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item):
    report = yield
    if report.failed and (is_seed_set() or item.get_closest_marker("nightly")):
        settings = [f"{name}={os.environ[name]}" for name in SETTINGS if os.environ.get(name)]
        report.sections.append(("To repeat", " ".join([f"SEED={read_seed()}", *settings])))
    return report
