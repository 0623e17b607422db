"""Addresses of enclave and host, and writes that Nitro's vsock can take."""

from __future__ import annotations

import asyncio
from pathlib import Path
from types import SimpleNamespace

import pytest

from grail.errors import InvalidInput
from grail_enclave.system import streams
from grail_enclave.system.sockets import Vsock, address
from grail_enclave.system.streams import PIECE, is_other_side, send

KERNEL_BUFFER = 32_768 - 320 - 44
"""The payload of one vsock buffer of Linux 6.12: 32 KiB, less the kernel's data and the header."""


def test_addresses_are_read_as_settings_name_them() -> None:
    assert address("vsock:16:5000") == Vsock(16, 5_000)
    assert address("vsock:16:5000").name == "vsock:16:5000"
    assert address("/run/operator/s") == Path("/run/operator/s")


@pytest.mark.parametrize(
    "text", ["vsock:", "vsock:16", "vsock:16:x", "vsock:16:-1", "vsock:4294967296:1", "vsock:1:2:3"]
)
def test_an_address_that_is_none_says_how_one_looks(text: str) -> None:
    with pytest.raises(InvalidInput, match="address") as caught:
        address(text)
    assert "vsock:16:5000" in caught.value.hint


@pytest.mark.parametrize("size", [0, 1, PIECE, PIECE + 1, 5_000_000])
def test_no_write_is_longer_than_a_piece(size: int, tmp_path: Path) -> None:
    """What the kernel is handed at once, also while the other side is slow to read."""
    written: list[int] = []

    class Counted(streams.socket.socket):
        def send(self, data: bytes, *flags: int) -> int:
            written.append(len(data))
            return super().send(data, *flags)

        def sendmsg(self, buffers, *more):
            parts = [bytes(part) for part in buffers]
            written.append(sum(map(len, parts)))
            return super().sendmsg(parts, *more)

    raw = bytes(range(256)) * (size // 256) + bytes(size % 256)

    async def main() -> None:
        got = asyncio.get_running_loop().create_future()

        async def read(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            got.set_result(await reader.read(-1))
            writer.close()

        async with await asyncio.start_unix_server(read, tmp_path / "s"):
            stream = Counted(streams.socket.AF_UNIX)
            stream.connect(str(tmp_path / "s"))
            _, writer = await asyncio.open_connection(sock=stream)
            await send(writer, raw)
            writer.close()
            assert await got == raw

    asyncio.run(main())
    assert max(written, default=0) <= PIECE <= KERNEL_BUFFER
    assert sum(written) >= size


def test_D9_over_vsock_the_machine_that_an_address_names_is_let_in_alone() -> None:
    def peer(cid: int) -> SimpleNamespace:
        return SimpleNamespace(get_extra_info={"peername": (cid, 1_024)}.get)

    assert is_other_side(peer(3), Vsock(3, 5_000))
    for stranger in (1, 2, 4, 16):
        assert not is_other_side(peer(stranger), Vsock(3, 5_000))
