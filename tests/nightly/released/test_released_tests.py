"""The tests, pages and notebooks of the last three releases pass on today's code."""

from functools import partial

import pytest
import released_tests
from excuses import find_surprises, read_excuses
from harness.scale import is_full_size, scale_cases

pytestmark = [pytest.mark.nightly, pytest.mark.usefixtures("git_history")]


def sample_tests(part, tests):
    """Return SCALE's share of a part. A smaller run omits the pages, which run as whole files."""
    if is_full_size():
        return tests
    needs_node = part == "with_a_node"
    functions = [test for test in tests if "::" in test]
    of_part = [
        each for each in functions if each.startswith(released_tests.WITH_A_NODE) == needs_node
    ]
    return scale_cases(of_part, minimum=6 if needs_node else 12)


@pytest.mark.parametrize("part", ["not with_a_node", "with_a_node"])
@pytest.mark.parametrize("release", released_tests.RELEASES)
def test_a_release_differs_only_where_the_list_says_why(release, part, tmp_path):
    outcomes = released_tests.run(release, tmp_path, "-k", part, sample=partial(sample_tests, part))
    assert "passed" in {outcome.status for outcome in outcomes}
    assert find_surprises(read_excuses(release), outcomes) == []
