"""Fixtures of the tests that run real processes."""

from __future__ import annotations

import shutil
from collections.abc import Callable, Iterator
from functools import cache, partial
from pathlib import Path

import pytest
from scenarios.chain_life import Life

from grail.calls.sync_calls import Portal
from grail.connection.connection import connect
from grail.node.node import Node, NodeSync
from grail_devnet.backend import bitcoind_process
from grail_devnet.backend.processes import ProcessBackend
from grail_devnet.bitcoin_core import bitcoind_binary
from grail_devnet.bootstrap.faucet import Faucet
from grail_devnet.devnet import Devnet
from grail_devnet.image import launch
from grail_devnet.image.measure import Image, measure_image
from grail_devnet.network.node_restart import start_node_again


@pytest.fixture(scope="session", autouse=True)
def binary() -> Path:
    """A fit bitcoind, found before any test changes the environment."""
    return bitcoind_binary.find()


@pytest.fixture(scope="session")
def _copy_image(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Callable[[Path], Image]]:
    """Stands for `launch.write_image`: the image is built once, and each network measures its own copy."""
    home, made = tmp_path_factory.mktemp("image"), cache(launch.write_image)

    def copy(folder: Path) -> Image:
        return measure_image(shutil.copytree(made(home / "image").folder, folder))

    yield copy
    launch.remove_folder(home)


@pytest.fixture(scope="module", autouse=True)
def _one_build(_copy_image: Callable[[Path], Image]) -> Iterator[None]:
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(launch, "write_image", _copy_image)
        yield


@pytest.fixture
def state(monkeypatch: pytest.MonkeyPatch, tmp_path_factory: pytest.TempPathFactory) -> Path:
    """An empty state folder: networks of the machine's user are neither seen nor touched."""
    folder = tmp_path_factory.mktemp("s")  # short, as a unix socket's path must be
    monkeypatch.setenv("XDG_STATE_HOME", str(folder))
    return folder


class LoneNode:
    """A bitcoind with a faucet and no operators."""

    def __init__(self, folder: Path, binary: Path) -> None:
        self.folder = folder
        self.binary = binary
        self.backend = ProcessBackend(folder)
        self.portal = Portal()
        with bitcoind_process.reserve_free_ports(1) as (self.port,):
            data = folder / "node"
            self.node = Node(f"http://127.0.0.1:{self.port}", bitcoind_process.cookie(data))
            self.sync = NodeSync(self.node, self.portal)
            self.start()
        self.faucet = Faucet.create(self.node, folder)
        self.portal.call(self.faucet.mine, 110)

    def start_again(self) -> None:
        """Start a node that was ended: it may have had no time to write its index of blocks."""
        command = bitcoind_process.build_command(
            self.binary, self.folder / "node", self.port, again=True
        )
        start = partial(self.backend.start, bitcoind_process.NAME, {"bitcoind": command})
        self.portal.call(start_node_again, self.backend, self.node, start)

    def start(self) -> None:
        """Start the node."""
        command = bitcoind_process.build_command(self.binary, self.folder / "node", self.port)
        self.backend.start(bitcoind_process.NAME, {"bitcoind": command})
        self.portal.call(
            bitcoind_process.wait_until_up,
            self.node,
            self.backend,
        )

    def close(self) -> None:
        """End everything."""
        self.sync.close()
        self.backend.stop()
        self.backend.close()
        self.portal.close()


@pytest.fixture
def lone_node(tmp_path: Path, binary: Path) -> Iterator[LoneNode]:
    """A bitcoind with a faucet and no operators."""
    node = LoneNode(tmp_path, binary)
    yield node
    node.close()


@pytest.fixture(scope="module")
def life() -> Iterator[Life]:
    """A market whose node and hosts are killed; its tests leave it usable."""
    with (
        Devnet(operators=4, quorum=3, progress=lambda _: None) as devnet,
        connect(devnet.file, progress=False) as net,
    ):
        yield Life.begun(net, devnet)


@pytest.fixture
def network(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Devnet]:
    """Five operators, of whom four sign, for a test alone."""
    folder = tmp_path_factory.mktemp("n")
    with Devnet(operators=5, quorum=4, folder=folder / "net", progress=str) as devnet:
        yield devnet
