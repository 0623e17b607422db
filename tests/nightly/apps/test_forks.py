"""A fork and its network give the same results: for the gallery, and for every effect of a call."""

import forked_networks
import pytest
from gallery import NAMES
from harness.scale import scale_cases
from harness.seeds import read_seed

# Random calls get warnings about their size and their privacy.
pytestmark = [pytest.mark.nightly, pytest.mark.filterwarnings("ignore::UserWarning")]


@pytest.mark.parametrize("name", scale_cases([*NAMES]))
def test_random_calls_agree_on_a_fork_and_its_network(name):
    count = forked_networks.compare_gallery_app(name, read_seed(), rounds=2)
    print(name, dict(count))
    assert count["accepted"]


def test_each_effect_agrees_on_a_fork_and_its_network():
    count = forked_networks.compare_effects()
    print(dict(count))
    assert count["equal"] > count["deploys"] > 0
