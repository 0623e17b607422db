"""One scene, in a simulation and on a local network."""

import pytest
from scenarios.keeper_world import Scene

import grail


@pytest.fixture(scope="session")
def _bell_on_chain():
    with grail.local(1, 1, proofs=False) as net:
        yield Scene.on(net)


@pytest.fixture
def chain(_bell_on_chain):
    with _bell_on_chain.net.undo():  # which also stops the test's keepers
        yield _bell_on_chain


@pytest.fixture
def sim():
    return Scene.on(grail.simulate(automine=False))


@pytest.fixture(params=["sim", "chain"])
def scene(request):
    return request.getfixturevalue(request.param)
