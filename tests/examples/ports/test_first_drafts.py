"""Apps in ordinary Python run as they were first written. Their amounts were computed by hand."""

import importlib
import pkgutil
from contextlib import nullcontext

import first_drafts
import pytest
from harness.rotation import rotate

import grail

NAMES = [each.name for each in pkgutil.iter_modules(first_drafts.__path__)]
SLOW_TO_COMPILE = ["comet", "dutch_orders", "perpetual", "yearn"]


def simulated(name):
    importlib.import_module(f"first_drafts.{name}").story(sim := grail.simulate())
    return sim


@pytest.mark.parametrize("name", NAMES)
def test_the_story_holds(name):
    simulated(name)  # the story has the assertions


@pytest.mark.parametrize(
    "name",
    [
        *rotate(name for name in NAMES if name not in SLOW_TO_COMPILE),
        *(pytest.param(name, marks=pytest.mark.nightly) for name in SLOW_TO_COMPILE),
    ],
)
def test_the_story_holds_and_the_app_compiles(name):
    sim = simulated(name)
    # The auction keeps a low bid secret, but its circuit shows whether the deposit covered it.
    leak = pytest.warns(grail.PrivacyWarning, match="vickrey.py:52")
    with leak if name == "vickrey" else nullcontext():
        sim.check()


@pytest.mark.nightly
@pytest.mark.parametrize("name", SLOW_TO_COMPILE)
def test_a_network_without_proofs_agrees(name):
    with grail.local(1, 1, automine=True, proofs=False) as chain:
        assert "the network agrees" in str(simulated(name).replay(chain))


@pytest.mark.nightly
@pytest.mark.parametrize("name", [name for name in NAMES if name not in SLOW_TO_COMPILE])
def test_a_network_with_real_proofs_agrees(name):
    with grail.local(1, 1, automine=True) as chain:
        assert "the network agrees" in str(simulated(name).replay(chain))
