"""Fixtures of the tests that need a whole network and no process of their own.

They run on the network of `net`: in this process, or with `--grail-network=devnet` on real ones.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing
from functools import partial

import pytest
from scenarios.chain_life import Life

from grail.connection.blocking_wallet import Wallet
from grail.connection.connection import Connection
from grail.protocol.charms.app import Contract
from grail.quorum.transport import Transport
from grail_devnet import networks_for_tests
from grail_devnet.local.connection import LocalConnection, Snapshot, local
from grail_devnet.local.operators import EnclavesHere
from grail_devnet.network.enclave_socket import SocketTransport
from grail_devnet.networks_for_tests import NetworkForTests, OnLocal
from grail_devnet.pytest_plugin import NETWORKS

BEGUN: dict[str, tuple[Life, Snapshot]] = {}
"""By network in this process: its market, and the moment at which that was ready."""


@pytest.fixture(scope="session", autouse=True)
def _quick_proofs() -> Iterator[None]:
    """Proofs that hold, made from the secrets of the test keys: else they take half of the time."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(networks_for_tests, "local", partial(local, proofs=False))
        yield


@pytest.fixture(scope="session")
def _single_operator() -> Iterator[OnLocal]:
    with closing(OnLocal(quick=True)) as network:
        yield network


@pytest.fixture
def _grail_network(request: pytest.FixtureRequest) -> NetworkForTests:
    """The network of `net`. With `operators(1)`, a test of wallets takes a third of the time."""
    mark = request.node.get_closest_marker("operators")
    single = mark and mark.args == (1,) and request.config.getoption("--grail-network") == "local"
    network = request.getfixturevalue("_single_operator" if single else "_grail_network")
    request.config.stash.setdefault(NETWORKS, {})["net"] = network  # whose logs a failure shows
    return network


@pytest.fixture
def life(net: Connection, operators: object, monkeypatch: pytest.MonkeyPatch) -> Life:
    """Two users and a pool, the same for each test; made once where time can be turned back."""
    monkeypatch.setattr(net, "funds", 0)  # so that a test counts every coin that its users have
    if not isinstance(net, LocalConnection):
        return Life.begun(net, operators)
    network = net.session.file.token
    if network not in BEGUN:
        BEGUN[network] = Life.begun(net, operators), net.snapshot()
    made, ready = BEGUN[network]
    net.revert(ready)
    return made


@pytest.fixture
def alice(life: Life) -> Wallet:
    """Alice, with sats and zkBTC."""
    return life.alice


@pytest.fixture
def bob(life: Life) -> Wallet:
    """Bob, with sats and zkBTC."""
    return life.bob


@pytest.fixture
def pool(life: Life) -> Contract:
    """A pool of zkBTC and TOK."""
    return life.pool


@pytest.fixture
def enclaves(net: Connection) -> Transport:
    """Past the operators' hosts, which would refuse much by themselves."""
    if isinstance(net, LocalConnection):
        return EnclavesHere(list(net.network.operators))
    operators = sorted(net.session.file.operators, key=lambda operator: operator.key)
    return SocketTransport([operator.socket for operator in operators])
