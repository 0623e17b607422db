"""One chain for each module, on which alice has three tokens."""

import pytest
from sample_apps.swap_apps import issue_tokens

import grail


@pytest.fixture(scope="module")
def chain():
    with grail.local(1, 1, automine=True, proofs=False) as net:
        issue_tokens(net)
        yield net


@pytest.fixture
def net(chain):
    with chain.undo():
        yield chain


@pytest.fixture
def sim():
    issue_tokens(simulation := grail.simulate())
    return simulation


@pytest.fixture(params=["sim", "net"])
def either(request):
    return request.getfixturevalue(request.param)
