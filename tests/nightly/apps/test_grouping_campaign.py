"""Grouping an app's values into records changes nothing, for many random apps."""

import pytest
from generators.grouped_apps import compare_audits, compare_calls
from harness.scale import scale_count
from harness.seeds import read_seed

import grail

pytestmark = pytest.mark.nightly


def choose_seeds(count):
    first = read_seed()
    return range(first, first + scale_count(count))


def test_results_guards_and_imports_in_simulations(tmp_path):
    for seed in choose_seeds(200):
        print(f"SEED={seed}")
        compare_calls(grail.simulate(automine=False), seed, 10, tmp_path)


def test_results_guards_and_imports_on_local_networks(tmp_path):
    for seed in choose_seeds(20):
        print(f"SEED={seed}")
        with grail.local(1, 1, proofs=False) as net:
            compare_calls(net, seed, 5, tmp_path)


def test_verdicts_of_the_audit():
    for seed in choose_seeds(20):
        print(f"SEED={seed}")
        compare_audits(seed)
