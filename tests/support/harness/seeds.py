"""The one source of the campaigns' seeds.

`SEED=7` sets it. Otherwise the commit does, so all workers agree, and a failure repeats on its
commit. `make nightly` draws a new SEED for each run. The product's keys and nonces stay random.
"""

import os

import pytest

from harness.rotation import read_commit


def is_seed_set():
    return bool(os.environ.get("SEED"))


def read_seed():
    if not is_seed_set():
        return int((read_commit() or b"1")[:8], 16)
    setting = os.environ["SEED"]
    if not setting.isdecimal():
        raise pytest.UsageError(f"SEED: got {setting!r}, expected a whole number, such as 7")
    return int(setting)


def make_seed_variables(seed):
    """Return the variables that fix a process's inputs, including the order of its sets."""
    return {"SEED": str(seed), "PYTHONHASHSEED": str(seed % 2**32)}
