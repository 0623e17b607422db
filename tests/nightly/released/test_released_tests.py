"""The tests, pages and notebooks of the last three releases pass on today's code."""

import pytest
import released_tests
from excuses import find_surprises, read_excuses

pytestmark = pytest.mark.nightly


@pytest.mark.parametrize("part", ["not with_a_node", "with_a_node"])
@pytest.mark.parametrize("release", released_tests.RELEASES)
def test_a_release_differs_only_where_the_list_says_why(release, part, tmp_path):
    outcomes = released_tests.run(release, tmp_path, "-k", part)
    assert "passed" in {outcome.status for outcome in outcomes}
    assert find_surprises(read_excuses(release), outcomes) == []
