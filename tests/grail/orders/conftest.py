"""One desk, in a simulation and on a local network."""

import pytest
from scenarios.desk_world import DeskScene

import grail


@pytest.fixture(scope="package")
def _desk_on_chain():
    with grail.local(1, 1, proofs=False) as net:
        yield DeskScene.on(net)


@pytest.fixture
def chain(_desk_on_chain):
    with _desk_on_chain.net.undo():
        yield _desk_on_chain


@pytest.fixture(scope="package")
def _simulated_desk():
    return DeskScene.on(grail.simulate(automine=False))


@pytest.fixture
def sim(_simulated_desk):
    with _simulated_desk.net.undo():
        yield _simulated_desk


@pytest.fixture(params=["sim", "chain"])
def scene(request):
    return request.getfixturevalue(request.param)
