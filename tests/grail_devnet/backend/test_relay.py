"""The first process of a container: what it passes on, copies, and ends with."""

from __future__ import annotations

import asyncio
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from grail_devnet.backend import relay
from grail_devnet.backend.bitcoind_process import reserve_free_ports

RELAY = [sys.executable, "-m", "grail_devnet.relay"]


async def echo(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    writer.write(b"heard " + await reader.readline())
    writer.close()


async def ask(port: int, text: bytes) -> bytes:
    reader, writer = await asyncio.open_connection("127.0.0.1", port)
    writer.write(text + b"\n")
    answer = await reader.read()
    writer.close()
    return answer


async def until_asked(port: int, text: bytes) -> bytes:
    while True:
        try:
            return await ask(port, text)
        except ConnectionRefusedError:
            await asyncio.sleep(0.01)


def test_what_a_command_asks_of_a_peer_goes_to_the_peers_container(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Also where the peer comes later, as an operator does who joins."""
    monkeypatch.setattr(relay, "get_container_alias", lambda _port: "127.0.0.1")
    monkeypatch.setattr(relay, "POLL_SECONDS", 0.01)
    settings = tmp_path / "host.json"

    async def played() -> None:
        with reserve_free_ports(4) as (own, peer, inner, outer):
            monkeypatch.setattr(relay, "EXTERNAL_PORT", outer)
            settings.write_text(f'{{"url": "http://127.0.0.1:{own}"}}')
            async with asyncio.timeout(30):
                serving = await asyncio.start_server(echo, "127.0.0.1", inner)
                joined = relay.make_forwarder("127.0.0.1", inner)
                theirs = await asyncio.start_server(joined, "127.0.0.1", outer)
                ours = asyncio.create_task(relay.forward_to_peers(own, settings))
                settings.write_text(f'{{"urls": "http://127.0.0.1:{own} 127.0.0.1:{peer}"}}')
                assert await until_asked(peer, b"you") == b"heard you\n"
                with pytest.raises(ConnectionRefusedError):  # its own port is its command's
                    await ask(own, b"me")
                ours.cancel()
                await asyncio.gather(ours, return_exceptions=True)
                serving.close()
                theirs.close()

    asyncio.run(played())


def test_a_peer_that_is_gone_ends_the_connection() -> None:
    async def played() -> bytes:
        with reserve_free_ports(2) as (port, nobody):
            async with asyncio.timeout(30):
                joined = relay.make_forwarder("127.0.0.1", nobody)
                server = await asyncio.start_server(joined, "127.0.0.1", port)
                answer = await ask(port, b"you")
                server.close()
                return answer

    assert asyncio.run(played()) == b""


@pytest.mark.parametrize(("code", "found"), [("exit 7", 7), ("kill -9 $$", 137)])
def test_it_ends_as_its_command_does(tmp_path: Path, code: str, found: int) -> None:
    log = tmp_path / "log"
    command = [*RELAY, "--log", str(log), "--", "sh", "-c", f"echo said; {code}"]
    assert subprocess.run(command, check=False).returncode == found
    assert log.read_text() == "said\n"


def test_D18_the_command_is_killed_when_its_starter_is_gone() -> None:
    command = [
        *RELAY,
        "--while-open",
        "--",
        "sh",
        "-c",
        "trap '' TERM; while :; do sleep 0.1; done",
    ]
    with subprocess.Popen(command, stdin=subprocess.PIPE) as running:
        assert running.stdin is not None
        with pytest.raises(subprocess.TimeoutExpired):
            running.wait(1)
        running.stdin.close()
        assert running.wait(30) == 128 + signal.SIGKILL


def test_a_seed_is_copied_once_and_whole(tmp_path: Path) -> None:
    seed, copy = tmp_path / "seed", tmp_path / "state" / "own"
    seed.mkdir()
    (seed / "chain").write_text("block 0")
    (copy.parent / ".own.part").mkdir(parents=True)  # what a killed start has left
    (copy.parent / ".own.part" / "half").touch()
    relay.copy_seed_once(seed, copy)
    assert [each.name for each in copy.iterdir()] == ["chain"]
    (copy / "chain").write_text("block 9")
    relay.copy_seed_once(seed, copy)
    assert (copy / "chain").read_text() == "block 9"
