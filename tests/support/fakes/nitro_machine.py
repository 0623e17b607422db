"""Boots an image file as Nitro would, in QEMU, and stands for its enclave at a unix socket.

    nitro_machine.py FILE.eif --socket PATH --host PATH --module PATH

The image's own kernel, command line and ramdisks are booted. Nobody has a security module outside
Nitro, so one more ramdisk, unpacked last, has an `/init` that reaches a devnet's module by vsock;
with QEMU the parent is CID 2. Every port of the enclave's vsock ends in a unix socket of a folder
here: no vsock of this machine is used.
"""

from __future__ import annotations

import argparse
import ctypes
import mmap
import os
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import time
from contextlib import suppress
from pathlib import Path

from grail.protocol.attestation.eif import COMMAND_LINE, KERNEL, RAMDISK, sections
from grail_devnet.image.cpio import build_cpio_archive, make_file_node
from grail_enclave.nitro import CALLS, FRAMES, LIFE_PORT, SIGN_OF_LIFE

ROOT = Path(__file__).resolve().parents[3]
TOOLS = {
    "qemu-system-x86_64": "apt-get install qemu-system-x86",
    "vhost-device-vsock": "cargo install --locked --root .tools vhost-device-vsock@0.3.0",
}
"""What it takes, and how to get it."""

MODULE = 8_000
INIT = f"""#!/python3 -IB
import os
import socket
from pathlib import Path

from grail_enclave import nitro

HOST = 2


def relay(listener):
    while True:
        near, _ = listener.accept()
        try:
            open("/app/late.py", "w")
        except OSError as exc:
            print("a late file:", exc.strerror, flush=True)
        with near, socket.socket(socket.AF_VSOCK, socket.SOCK_STREAM) as far:
            far.connect((HOST, {MODULE}))
            for source, sink in ((near, far), (far, near)):
                with source.makefile("rb") as sent:
                    head = sent.read(4)
                    sink.sendall(head + sent.read(int.from_bytes(head, "little")))


listener = socket.socket(socket.AF_UNIX)
listener.bind("/module")
listener.listen()
if os.fork() == 0:
    relay(listener)
nitro.main(HOST, Path("/module"))
"""


def tool(name: str) -> str:
    """The path of a tool. Raises `FileNotFoundError` with the line that brings it."""
    found = shutil.which(name, path=f"{ROOT / '.tools/bin'}:{os.environ['PATH']}")
    if found is None:
        raise FileNotFoundError(f"{name} is missing: {TOOLS[name]}")
    return found


def ticks() -> int:
    """How often the processor's counter ticks in a millisecond.

    The guest sees this very counter, and cannot measure it while QEMU interprets it.
    """
    code = mmap.mmap(-1, mmap.PAGESIZE, prot=mmap.PROT_READ | mmap.PROT_WRITE | mmap.PROT_EXEC)
    code.write(bytes.fromhex("0f3148c1e2204809d0c3"))  # rdtsc; rax = rdx << 32 | rax; ret
    read = ctypes.CFUNCTYPE(ctypes.c_uint64)(ctypes.addressof(ctypes.c_char.from_buffer(code)))
    begun, first = time.perf_counter(), read()
    time.sleep(0.3)
    return round((read() - first) / (time.perf_counter() - begun) / 1_000)


def listening(path: Path) -> socket.socket:
    listener = socket.socket(socket.AF_UNIX)
    listener.bind(str(path))
    listener.listen(64)
    return listener


def called(path: Path, port: int) -> socket.socket:
    """A connection to a port of the enclave. Raises `ConnectionError` while nobody listens there."""
    line = socket.socket(socket.AF_UNIX)
    line.connect(str(path))
    line.sendall(b"CONNECT %d\n" % port)
    answer = b""
    while not answer.endswith(b"\n"):
        piece = line.recv(1)
        if not piece:
            line.close()
            raise ConnectionError("nobody listens there")
        answer += piece
    return line


def pump(source: socket.socket, sink: socket.socket) -> None:
    with suppress(OSError):
        while piece := source.recv(1 << 16):
            sink.sendall(piece)
    for each in (source, sink):
        with suppress(OSError):
            each.shutdown(socket.SHUT_RDWR)


class Machine:
    """QEMU with an image file, its vsock in `folder`. Both processes end with this one."""

    def __init__(self, eif: Path, folder: Path, log: Path, *, memory: int, acpi: bool) -> None:
        self.folder, self.vsock = folder, folder / "vsock"
        self._children: list[subprocess.Popen[bytes]] = []
        with log.open("wb") as self._log:
            device = f"guest-cid=16,socket={folder}/device,uds-path={self.vsock}"
            self._start([tool("vhost-device-vsock"), "--vm", device])
            parts = sections(eif.read_bytes())
            kernel, line, *disks = (
                [part.data for part in parts if part.kind == kind]
                for kind in (KERNEL, COMMAND_LINE, RAMDISK)
            )
            (folder / "kernel").write_bytes(kernel[0])
            (folder / "disks").write_bytes(
                b"".join(
                    [*disks[0], build_cpio_archive({"init": make_file_node(INIT.encode(), 0o555)})]
                )
            )
            words = f"{bytes(line[0]).decode()} tsc_early_khz={ticks()}"
            machine = f"microvm,accel=tcg,rtc=on,acpi={'on' if acpi else 'off'},pit=on,pic=on"
            while not (folder / "device").is_socket():
                time.sleep(0.01)
            self.process = self._start(
                [
                    *(tool("qemu-system-x86_64"), "-M", f"{machine},memory-backend=ram"),
                    *("-cpu", "max", "-m", str(memory)),
                    *("-object", f"memory-backend-memfd,id=ram,size={memory}M,share=on"),
                    *("-nodefaults", "-no-user-config", "-display", "none", "-serial", "stdio"),
                    *("-no-reboot", "-chardev", f"socket,id=c,path={folder}/device"),
                    *("-device", "vhost-user-vsock-device,chardev=c"),
                    *("-kernel", str(folder / "kernel"), "-initrd", str(folder / "disks")),
                    *("-append", words),
                ]
            )

    def _start(self, command: list[str]) -> subprocess.Popen[bytes]:
        child = subprocess.Popen(
            ["setpriv", "--pdeathsig", "KILL", *command],
            stdin=subprocess.DEVNULL,
            stdout=self._log,
            stderr=self._log,
        )
        self._children.append(child)
        return child

    def wait_for_life(self, listener: socket.socket, seconds: float) -> None:
        """Answer the enclave's sign of life, as nitro-cli does."""
        listener.settimeout(seconds)
        stream, _ = listener.accept()
        with stream:
            assert stream.recv(1) == SIGN_OF_LIFE
            stream.sendall(SIGN_OF_LIFE)

    @property
    def processor(self) -> float:
        """Seconds of a processor that QEMU used so far: on a busy machine they say more than time."""
        stat = Path(f"/proc/{self.process.pid}/stat").read_text().rpartition(")")[2].split()
        return sum(map(int, stat[11:13])) / os.sysconf("SC_CLK_TCK")

    def stop(self) -> None:
        for child in reversed(self._children):
            child.kill()
            child.wait()


def main() -> None:
    parser = argparse.ArgumentParser()
    parser.add_argument("eif", type=Path)
    for name in ("socket", "host", "module"):
        parser.add_argument(f"--{name}", type=Path, required=True)
    parser.add_argument("--memory", type=int, default=512)
    parser.add_argument("--no-acpi", action="store_true", help="devices are named to the kernel")
    given = parser.parse_args()
    begun = time.monotonic()

    def say(text: str) -> None:
        print(f"{time.monotonic() - begun:7.2f} s  {text}", flush=True)

    with tempfile.TemporaryDirectory(prefix="nitro-") as name:
        folder = Path(name)
        life = listening(folder / f"vsock_{LIFE_PORT}")
        (folder / f"vsock_{CALLS}").symlink_to(given.host.absolute())
        (folder / f"vsock_{MODULE}").symlink_to(given.module.absolute())
        console = given.socket.with_name("console")
        machine = Machine(given.eif, folder, console, memory=given.memory, acpi=not given.no_acpi)

        def end(*_: object) -> None:
            raise KeyboardInterrupt

        signal.signal(signal.SIGTERM, end)
        try:
            machine.wait_for_life(life, 300)
            say(f"sign of life, after {machine.processor:.0f} s of a processor")
            while True:  # until it has its configuration, and listens
                with suppress(ConnectionError):
                    called(machine.vsock, FRAMES).close()
                    break
                if machine.process.poll() is not None:
                    sys.exit(f"the machine ended: {console.read_text(errors='replace')[-2_000:]}")
                time.sleep(0.05)
            say(f"it listens, after {machine.processor:.0f} s of a processor")
            listener = listening(given.socket)
            threading.Thread(target=serve, args=(listener, machine.vsock), daemon=True).start()
            machine.process.wait()
            sys.exit(f"the machine ended: {console.read_text(errors='replace')[-2_000:]}")
        except KeyboardInterrupt:
            pass
        finally:
            machine.stop()
            given.socket.unlink(missing_ok=True)


def serve(listener: socket.socket, vsock: Path) -> None:
    """Carry each connection to the enclave."""
    while True:
        near, _ = listener.accept()
        try:
            far = called(vsock, FRAMES)
        except OSError:
            near.close()
            continue
        for pair in ((near, far), (far, near)):
            threading.Thread(target=pump, args=pair, daemon=True).start()


if __name__ == "__main__":
    main()
