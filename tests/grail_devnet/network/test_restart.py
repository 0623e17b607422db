"""The security modules' process ends: the status says so, and it starts again."""

from __future__ import annotations

from pathlib import Path
from types import SimpleNamespace
from unittest.mock import AsyncMock

import anyio
import pytest

from grail.errors import InvalidInput, Unavailable
from grail.node.node import Node
from grail.storage.network_file import NetworkFile
from grail_devnet.aws.nsm_authority import Authority
from grail_devnet.aws.nsm_module import EmulatedModule, read_system_clock
from grail_devnet.backend.processes import ProcessBackend, build_module_command
from grail_devnet.network.restart import _rebroadcast_unconfirmed, restart, resume
from grail_devnet.network.status import gather
from grail_enclave.system.nsm import Module


def test_D18_security_modules_that_ended_are_said_and_started_again(tmp_path: Path) -> None:
    """Else every enclave loses its links within the hour, and all seems well until then."""
    tmp_path.chmod(0o700)
    socket, kept = tmp_path / "run" / "m", tmp_path / "module.json"
    made = EmulatedModule.generate(Authority.generate(read_system_clock()), {})
    made.save(kept)
    url, nobody = "http://127.0.0.1:9", tmp_path / "none"
    file = NetworkFile("lab", tmp_path, "regtest", url, nobody, nobody, (), (1, 1), "t")
    backend = ProcessBackend(tmp_path)

    async def status() -> str:
        async with Node(url, nobody) as node:
            return str(await gather(file, bytes(32), 1, node, backend.list_processes()))

    async def asked() -> str:
        with anyio.fail_after(20):
            while True:
                try:
                    return Module.at(socket).describe().module_id
                except Unavailable:
                    await anyio.sleep(0.02)

    async def main() -> None:
        assert await asked() == made.module_id
        with pytest.raises(InvalidInput, match="running already"):
            await restart(backend, file, ["nsm"])
        assert "security modules" not in await status()
        backend.kill("nsm")
        assert "grail devnet restart nsm" in await status()
        await restart(backend, file, ["nsm"])
        assert Module.at(socket).describe().module_id == made.module_id
        assert "security modules" not in await status()

    try:
        command = build_module_command(
            "grail_devnet.nsm", "--socket", str(socket), "--module", str(kept)
        )
        backend.start("nsm", {"nsm": command})
        anyio.run(main)
    finally:
        backend.stop()
        backend.close()


def test_a_network_whose_enclaves_stored_no_keys_is_told_to_be_salvaged(tmp_path: Path) -> None:
    """The released versions kept keys in memory only."""
    nobody = tmp_path / "none"
    file = NetworkFile(
        "lab", tmp_path, "regtest", "http://127.0.0.1:9", nobody, nobody, (), (1, 1), "t"
    )
    with pytest.raises(InvalidInput, match="stored no keys") as caught:
        anyio.run(resume, file, ProcessBackend(tmp_path), None, print, (1, 1))
    assert "grail devnet salvage --name lab" in caught.value.hint


def test_a_network_that_no_wallet_has_used_starts_again(tmp_path: Path) -> None:
    """Such a network has no folder of sent transactions yet."""
    tmp_path.chmod(0o700)
    node = AsyncMock(Node)
    anyio.run(_rebroadcast_unconfirmed, SimpleNamespace(folder=tmp_path), node)
    node.sendrawtransaction.assert_not_called()
