"""Recorded classes keep their ids, and generated inputs their results."""

import subprocess
import sys

import pytest
import released_ids
import released_inputs

pytestmark = pytest.mark.nightly


@pytest.mark.parametrize("campaign", [released_ids, released_inputs])
def test_today_differs_from_the_releases_only_where_a_list_says_why(campaign):
    assert subprocess.call([sys.executable, campaign.__file__]) == 0


@pytest.mark.parametrize("run", released_ids.RUNS)
def test_recorded_ids_do_not_depend_on_an_earlier_run(run):
    assert subprocess.call([sys.executable, released_ids.__file__, "--after", run]) == 0
