"""The image file for Nitro: built twice, looked into, and booted as one of four that must all sign."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
import time
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import anyio
import pytest
from drivers.ramdisks import check_files, unpacked
from fakes import nitro_machine

from grail.connection.connection import connect
from grail.protocol.attestation.builds import read_build
from grail.protocol.attestation.eif import RAMDISK, registers, sections
from grail.protocol.requests.frames import STATUS, Frame, Status
from grail_devnet.devnet import Devnet
from grail_devnet.image import nitro
from grail_devnet.image.eif_writer import encode_eif
from grail_devnet.image.measure import Image
from grail_devnet.network.enclave_socket import SocketTransport
from grail_devnet.network.launcher import Launcher
from grail_devnet.network.state import CALLS
from grail_host.runtime.enclave_client import SocketClient

pytestmark = [pytest.mark.nightly, pytest.mark.long]

VM = "operator-04"


@pytest.fixture(scope="module")
def eif() -> Path:
    """What `make eif` writes. It fails once apt lacks a package: then update the lock files."""
    target = nitro.ROOT / "dist" / "grail-enclave.eif"
    subprocess.run(
        [sys.executable, "-m", "grail_devnet.image.nitro", "--apt-only", target], check=True
    )
    return target


def test_U2_two_builds_in_two_folders_are_equal(eif: Path, tmp_path: Path) -> None:
    """The second one compiles all anew, from files of another date, under another umask."""
    there = tmp_path / "another place"
    listed = subprocess.run(
        ["git", "ls-files", "-z", "sdk", "enclave", "devnet", "pyproject.toml", "uv.lock"],
        cwd=nitro.ROOT,
        capture_output=True,
        text=True,
        check=True,
    )
    for name in filter(None, listed.stdout.split("\0")):
        (there / name).parent.mkdir(parents=True, exist_ok=True)
        if (nitro.ROOT / name).is_file():
            shutil.copyfile(nitro.ROOT / name, there / name)
            os.utime(there / name, (1_930_000_000, 1_930_000_000))
    (there / ".tools/bin").mkdir(parents=True)
    (there / ".tools/bin/uv").symlink_to(nitro.ROOT / ".tools/bin/uv")
    for library in (nitro.ROOT / "sdk/grail").glob("_native*.so"):  # for the build's own Python
        shutil.copyfile(library, there / "sdk/grail" / library.name)
    packages = ":".join(str(there / name) for name in ("sdk", "enclave", "devnet"))
    out = tmp_path / "second.eif"
    subprocess.run(
        [sys.executable, "-m", "grail_devnet.image.nitro", "--apt-only", out],
        env={**os.environ, "PYTHONPATH": packages},
        cwd=there,
        umask=0o027,
        check=True,
    )
    assert (there / "build/eif/target").is_dir()
    assert out.read_bytes() == eif.read_bytes()


def test_D15_U1_the_file_holds_the_enclave_and_nothing_of_the_devnets(eif: Path) -> None:
    parts = sections(eif.read_bytes())
    check_files([unpacked(bytes(part.data)) for part in parts if part.kind == RAMDISK])


class Booted(Image):
    """An image file where the launcher has the folder of an operator's image."""

    def __init__(self, eif: Path) -> None:
        super().__init__(eif, (), ())
        self.__dict__["pcrs"] = dict(enumerate(registers(sections(eif.read_bytes()))))

    def check(self) -> None:
        """Nothing of it lies open."""


async def refusal(socket: Path, raw: bytes) -> bytes:
    line = SocketClient(socket, seconds=60)
    try:
        return await line.ask_raw(raw)
    finally:
        await line.aclose()


@pytest.mark.parametrize("more", [[], ["--no-acpi"]], ids=["acpi", "devices named to the kernel"])
def test_U13_one_of_four_that_must_all_sign_is_booted(
    eif: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, more: Sequence[str]
) -> None:
    for name in nitro_machine.TOOLS:
        nitro_machine.tool(name)  # says what is missing
    prepare, enclaves = Launcher.prepare.__func__, Launcher.enclaves

    def prepared(cls: type[Launcher], *given: Any) -> Launcher:
        made = prepare(cls, *given)
        return cls(made.folder, made.image, made.sandbox, made.authority, {VM: Booted(eif)})

    def command(self: Launcher, node: str) -> Any:
        if node != VM:
            return enclaves(self, [node])[node]
        socket, module = self.folder.get_socket_path(node), self.folder.get_module_socket_path(node)
        socket.parent.mkdir(mode=0o700, exist_ok=True)
        given = [eif, "--socket", socket, "--host", socket.with_name(CALLS), "--module", module]
        return [sys.executable, nitro_machine.__file__, *map(str, given), *more]

    monkeypatch.setattr(Launcher, "prepare", classmethod(prepared))
    monkeypatch.setattr(
        Launcher, "enclaves", lambda self, nodes: {node: command(self, node) for node in nodes}
    )
    begun = time.monotonic()

    def say(text: str) -> None:
        print(f"{time.monotonic() - begun:7.1f} s  {text}", flush=True)

    with Devnet(operators=4, quorum=4, folder=tmp_path / "net", progress=say) as net:
        say("the network runs")
        socket = net.folder.get_socket_path(VM)
        print(net.backend.read_logs(f"{VM}/enclave"))
        transport = SocketTransport([socket], seconds=60)
        status = Status.from_fields(anyio.run(transport.ask, 0, Frame(STATUS)).unwrap())
        assert status.key in {operator.key for operator in net.file.operators}
        say("it answers")
        # No frame: what comes back is a refusal, after all of the bytes went in.
        assert anyio.run(refusal, socket, b"\x82" + bytes(4_999_999))
        say("5 MB went in")
        console = socket.with_name("console").read_text(errors="replace")
        assert "a late file: Read-only file system" in console
        with connect(net.file, progress=False) as client:
            images = {member.name: member.image for member in client.roster.members}
            assert images[VM] == registers(sections(eif.read_bytes()))[0] != images["operator-01"]
            alice = client.wallet("alice")
            client.faucet(alice, 2_000_000)
            deposit = alice.deposit(1_000_000)
            client.mine(6)
            alice.peg_in(deposit)
            say("pegged in")
            client.mine()
            alice.peg_out(100_000)
            say("pegged out")
            client.mine()
            books = client.books()
            assert 0 < books.vault == books.supply < 900_000


def test_a_roster_accepts_an_image_that_nobody_here_runs(tmp_path: Path) -> None:
    """A small one: all that counts is what it measures."""
    small = tmp_path / "small.eif"
    small.write_bytes(encode_eif(b"kernel", "panic=30", (b"boots", b"application"), "small"))
    build = read_build(small)
    with Devnet(operators=4, quorum=3, folder=tmp_path / "net", progress=str) as net:
        state = net.accept_build(file=small)
        assert tuple(build.pcrs.values()) in state.images
        assert len(state.images) == 2
        accepted = [measurement.pcrs[0] for measurement in net.policy().measurements]
        assert build.pcrs[0] in accepted
        state = net.drop_build(build.pcrs[0].hex()[:12])
        assert len(state.images) == 1
        assert build.pcrs[0] not in [each.pcrs[0] for each in net.policy().measurements]
