"""Recorded simulations load with `grail.load` and with `pickle.loads`, and continue.

Each test has a process of its own, because the first old pickle registers the old names.
"""

import pickle
import pickletools
import subprocess
import sys

import open_released_pickles
import pytest
from open_released_pickles import read_record
from released_pickles import GENERATOR_KEY, RECORDS

import grail
from grail.storage.old_pickles import find_name
from grail.storage.pickles import VERSION

VERSIONED = [
    "82f2060",
    "43f0cde",
    "d5f78fd",
    "2a6371c",
    "06f2887",
    "3244796",
    "1c82faf",
    "5033c4a",
    "1c4cb8d",
    "713775d",
    "6447395",
]
"""The releases from 0.6.0 on."""

both_loaders = pytest.mark.parametrize("loader", ["grail.load", "pickle.loads"])


def list_releases(record):
    return sorted(file.parent.name for file in RECORDS.glob(f"*/{record}.pickle.gz"))


def run_script(*arguments):
    command = [sys.executable, "-B", open_released_pickles.__file__, *arguments]
    return subprocess.run(command, capture_output=True, text=True, check=False)


def count_opened(*arguments):
    process = run_script(*arguments)
    assert process.returncode == 0, process.stderr
    return int(process.stdout.splitlines()[-1])


def read_start(data):
    """Return the globals that precede the version in a pickle of protocol 4 or 5, and the version."""
    names, stack, memo = [], [], []
    for opcode, argument, _ in pickletools.genops(data):
        if names and names[-1][1] == "_check_version" and isinstance(argument, int):
            return names, argument
        if opcode.name == "STACK_GLOBAL":
            names.append(tuple(stack[-2:]))
        if opcode.name == "MEMOIZE":
            memo.append(stack[-1])
        elif opcode.name != "FRAME":
            stack.append(memo[argument] if opcode.name.endswith("BINGET") else argument)
    return names, None


@both_loaders
@pytest.mark.parametrize("release", VERSIONED)
def test_a_releases_simulation_continues_and_its_results_print(loader, release):
    assert count_opened(loader, "results", release) > 50


def test_a_simulation_without_a_version_needs_grail_load():
    assert count_opened("grail.load", "results", "7af970e") > 50
    error = run_script("pickle.loads", "results", "7af970e").stderr.splitlines()[-1]
    assert error.startswith("ModuleNotFoundError: No module named 'grail.")


@both_loaders
@pytest.mark.parametrize("release", list_releases("long-log"))
def test_the_nested_pickles_of_a_long_log_load(loader, release):
    assert count_opened(loader, "long-log", release) == 1


@pytest.mark.parametrize("release", ["43f0cde", "3244796", "1c4cb8d"])
def test_a_simulation_with_a_notebooks_classes_continues(release):
    assert count_opened("grail.load", "notebook", release) == 1


@both_loaders
@pytest.mark.parametrize("release", list_releases("gallery"))
def test_the_gallerys_simulations_continue(loader, release):
    assert count_opened(loader, "gallery", release) > 20


@pytest.mark.parametrize("release", VERSIONED)
def test_a_recorded_receipt_states_an_older_version_before_any_moved_name(release):
    """After you record a release, raise `VERSION`: only then do new rows apply to its pickles."""
    results = pickle.loads(read_record(release, "results"))
    receipts = [name for name in results if "receipt" in name or name.endswith(": payment")]
    assert len(receipts) > 10
    for name in (*receipts, "simulation: everything"):
        names, version = read_start(results[name][0])
        assert version < VERSION, name
        assert [find_name(*each) for each in names] == names, name


def test_the_pickle_of_a_simulation_a_wallet_or_a_handle_starts_with_the_version():
    sim = grail.simulate()
    alice = sim.wallet("alice")
    for token in "AB":
        alice.issue(10**9, token)
    alice.create_pool("A", 10**7, "B", 10**7, name="AB")
    watched = sim.import_wallet("carol", GENERATOR_KEY)
    start = [("grail.storage.pickles", "_load"), ("grail.storage.pickles", "_check_version")]
    for each in sim, alice, watched, sim.app("AB"):
        assert read_start(pickle.dumps(each, 5)) == (start, VERSION)


def test_each_recorded_release_is_listed():
    assert set(list_releases("results")) == {"cb63ad4", "7af970e", *VERSIONED}
