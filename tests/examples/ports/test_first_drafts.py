"""Apps in ordinary Python run on a chain as they were first written.

Their amounts were computed by hand. `test_correct_programs.py` simulates and compiles them.
"""

import importlib
import pkgutil

import first_drafts
import pytest
from first_drafts import SLOW_TO_COMPILE

import grail

NAMES = [each.name for each in pkgutil.iter_modules(first_drafts.__path__)]


def simulated(name):
    importlib.import_module(f"first_drafts.{name}").story(sim := grail.simulate())
    return sim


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
