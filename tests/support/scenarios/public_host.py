"""A public host on a real port, with TLS, a real enclave, and a node that is answered by hand."""

from __future__ import annotations

import contextlib
import socket
from collections.abc import AsyncIterator
from dataclasses import dataclass
from pathlib import Path
from unittest.mock import patch

from grail.crypto.schnorr import KeyPair
from grail.quorum.transport import Host
from grail_host.process import HostProcess
from grail_host.runtime.card_peers import CardPeer, CardPeers
from grail_host.runtime.certificate import TlsIdentity, generate_tls_identity
from grail_host.runtime.settings import NodeSettings, PublicSettings, Settings
from grail_host.serving.public_server import PublicServer
from scenarios.enclave_world import World
from scenarios.host_world import TOKEN, FakeNode, served

NAME = "ann.example.org"
ANN, BOB, EVE = (KeyPair(bytes([n]) * 32) for n in (1, 2, 3))
"""Card keys. The host is ann's, bob is her peer, and eve is not."""

IDENTITY = generate_tls_identity(NAME)


def settings_of(world: World, folder: Path, port: int, tls: TlsIdentity = IDENTITY, **public):
    """The settings of ann's host, whose files are written into `folder`."""
    (folder / "configuration.json").write_text(world.configuration.to_json())
    (folder / "key.pem").write_bytes(tls.key)
    (folder / "certificate.pem").write_bytes(tls.certificate_pem)
    files = {"key": str(folder / "key.pem"), "certificate": str(folder / "certificate.pem")}
    return Settings(
        str(folder / "e.sock"),
        port,
        TOKEN,
        NodeSettings("http://node.invalid", ""),
        str(folder / "configuration.json"),
        public=PublicSettings(
            **{"url": f"https://{NAME}", "address": "127.0.0.1"} | files | public
        ),
    )


def process_of(
    world: World, folder: Path, settings: Settings, peers: list[CardPeer]
) -> HostProcess:
    """Ann's host. It calls no peer, since the tests' peers have no hosts."""
    cards = CardPeers(ANN, world.network.id, lambda: peers)
    with patch("grail_host.process.Node", lambda *_: FakeNode(world).client(folder)):
        process = HostProcess(settings, peers=cards)
    process.host._loops.clear()
    return process


@dataclass
class PublicHost:
    """A running host. `peers` may be changed while it runs."""

    world: World
    process: HostProcess
    server: PublicServer
    port: int
    peers: list[CardPeer]

    @property
    def url(self) -> str:
        return f"https://127.0.0.1:{self.port}"

    def seen_by(self, caller: KeyPair | None = None) -> Host:
        """The host for the operator with this card key, or for a wallet."""
        if caller is None:
            return Host(self.url, certificate=IDENTITY.certificate)
        ann = CardPeer(ANN.public, self.url, IDENTITY.certificate)
        return CardPeers(caller, self.world.network.id, list).build_host(ann)


@contextlib.asynccontextmanager
async def public_host(
    world: World, folder: Path, *, endpoints=lambda _process: (), loops=(), tls=IDENTITY, **public
) -> AsyncIterator[PublicHost]:
    """Ann's host, listening at a free port of this machine."""
    with socket.create_server(("127.0.0.1", 0), backlog=1_024) as listener:
        port = listener.getsockname()[1]
        peers = [CardPeer(BOB.public, "https://bob.invalid", b"")]
        process = process_of(world, folder, settings_of(world, folder, port, tls, **public), peers)
        with patch("uvicorn.Config.configure_logging"):
            server = process.build_server(endpoints(process), loops)
        async with served(folder / "e.sock", world.enclave()):
            server.config.load()
            server.lifespan = server.config.lifespan_class(server.config)
            await server.startup([listener])
            try:
                yield PublicHost(world, process, server, port, peers)
            finally:
                await server.shutdown()
