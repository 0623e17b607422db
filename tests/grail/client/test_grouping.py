"""Grouping an app's values into records changes nothing. tests/nightly tries more seeds."""

from collections import Counter

import pytest
from generators.grouped_apps import compare_audits, compare_calls

import grail

VERDICTS = {"sent", "warned", "limited", "rejected"}


def test_results_guards_and_imports_stay_the_same_in_a_simulation(tmp_path):
    verdicts = Counter()
    for seed in range(4):
        verdicts += compare_calls(grail.simulate(automine=False), seed, 6, tmp_path)
    assert verdicts.keys() >= VERDICTS


def test_results_guards_and_imports_stay_the_same_on_a_local_network(tmp_path):
    with grail.local(1, 1, proofs=False) as net:
        assert compare_calls(net, 0, 3, tmp_path).keys() >= VERDICTS


@pytest.mark.parametrize("seed", [1, 2])  # nightly has the apps without a bug, which are slow
def test_the_audit_gives_the_same_verdict(seed):
    compare_audits(seed)
