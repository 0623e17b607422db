"""Pickles of 0.14 name some attributes of the compiler's classes differently."""

import pickle
from copy import copy

import pytest
from sample_apps.written_apps import write_app

from grail.contract.pipeline.pooled_compiler import describe


@pytest.fixture(scope="module")
def instances():
    method = describe(write_app("if n > 4:\n    self.total = n")[0]).get_method("put")
    return {"paths": method, "branch_constraints": method.paths[0]}


@pytest.mark.parametrize(("old", "new"), [("ways", "paths"), ("questions", "branch_constraints")])
def test_an_attribute_loads_under_its_new_name(instances, old, new):
    stored = copy(instances[new])
    vars(stored)[old] = vars(stored).pop(new)
    loaded = pickle.loads(pickle.dumps(stored))
    assert getattr(loaded, new) == getattr(instances[new], new)
    assert not hasattr(loaded, old)
