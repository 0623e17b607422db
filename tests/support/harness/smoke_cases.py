"""A plugin that selects the smoke run's tests: one case of each nightly function, and containers.

SEED=1 takes each function's first nightly case, SEED=2 its second, and so on. So put the cheapest
case first. The mark `long` keeps a test or a case out; docs/internals/testing.md lists those.
"""

from collections import defaultdict

import pytest

from harness.seeds import read_seed

MARKS = "(nightly or containers) and not long"


def pytest_addoption(parser):
    parser.addoption(
        "--one-case",
        action="store_true",
        help="run one of the selected cases of each nightly function; SEED chooses it",
    )


@pytest.hookimpl(trylast=True)  # after `-m` has selected
def pytest_collection_modifyitems(config, items):
    if not config.getoption("one_case"):
        return
    cases_by_function = defaultdict(list)
    for item in items:
        if item.get_closest_marker("nightly"):
            cases_by_function[item.nodeid.partition("[")[0]].append(item)
    seed = read_seed()
    left_out = set()
    for cases in cases_by_function.values():
        left_out |= set(cases) - {cases[(seed - 1) % len(cases)]}
    config.hook.pytest_deselected(items=[item for item in items if item in left_out])
    items[:] = [item for item in items if item not in left_out]
