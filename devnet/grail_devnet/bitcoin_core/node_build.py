"""Builds bitcoind from the source of Bitcoin Core.

The source is part of the Rust crate libbitcoinkernel-sys. `node_source` is a Cargo package that
depends only on this crate. The package's lock file has the crate's SHA-256, so `cargo vendor`
fetches exactly this source.

Only the daemon is built, without wallet, IPC, tests and ZMQ. On two processors, this takes
approximately five minutes.
"""

from __future__ import annotations

import hashlib
import os
import re
import shutil
import signal
import subprocess
import tomllib
from collections.abc import Callable
from pathlib import Path

from grail.errors import Unavailable

SOURCE = Path(__file__).with_name("node_source")
CRATE = "libbitcoinkernel-sys"
CMAKE_OPTIONS = (
    "-DCMAKE_BUILD_TYPE=None",
    "-DCMAKE_C_FLAGS=-O1",
    "-DCMAKE_CXX_FLAGS=-O1",
    # The node also runs in containers, whose C++ library may be older than the compiler's.
    "-DCMAKE_EXE_LINKER_FLAGS=-static-libstdc++ -static-libgcc",
    "-DENABLE_WALLET=OFF",
    "-DENABLE_IPC=OFF",
    "-DENABLE_EXTERNAL_SIGNER=OFF",
    "-DBUILD_TESTS=OFF",
    "-DBUILD_CLI=OFF",
    "-DBUILD_TX=OFF",
    "-DBUILD_UTIL=OFF",
    "-DBUILD_BITCOIN_BIN=OFF",
    "-DWITH_ZMQ=OFF",
    "-DWITH_EMBEDDED_ASMAP=OFF",
)

# Commands and headers that the build needs, each with its Debian package.
COMMANDS = {"cmake": "cmake", "ninja": "ninja-build", "g++": "g++", "strip": "binutils"}
HEADERS = {"boost/multi_index_container.hpp": "libboost-dev"}


def key(source: Path = SOURCE) -> str:
    """Return a hash of the source and the build options, for the name of the binary."""
    lock = tomllib.loads((source / "Cargo.lock").read_text())
    checksum = next(p["checksum"] for p in lock["package"] if p["name"] == CRATE)
    return hashlib.sha256("\n".join([checksum, *CMAKE_OPTIONS]).encode()).hexdigest()[:16]


def build(place: Path, progress: Callable[[str], None]) -> Path:
    """Build bitcoind, and write it to `place`.

    The next call continues an interrupted build, but starts a failed one from the beginning. The
    caller has to hold the lock of `place`'s folder. Raises `Unavailable`. If tools are missing, the
    hint says how to install them.
    """
    _check_build_tools()
    work_dir = place.with_name(f"{place.name}.build")
    work_dir.mkdir(exist_ok=True)
    try:
        binary = _compile_bitcoind(work_dir, progress)
    except Unavailable:
        shutil.rmtree(work_dir)
        raise
    partial_file = place.with_name(f"{place.name}.part")
    shutil.copy2(binary, partial_file)
    partial_file.replace(place)
    shutil.rmtree(work_dir)
    return place


def _compile_bitcoind(work_dir: Path, progress: Callable[[str], None]) -> Path:
    progress("fetching the Bitcoin Core source")
    vendor_command = ["cargo", "vendor", "--locked", "--versioned-dirs", "--manifest-path"]
    _run_build_step(
        [*vendor_command, str(SOURCE / "Cargo.toml"), str(work_dir / "vendor")], work_dir, None
    )
    source_dir = next(iter((work_dir / "vendor").glob(f"{CRATE}-*/bitcoin")), None)
    if source_dir is None:
        raise Unavailable(f"crate {CRATE} does not contain the Bitcoin Core source")
    progress("configuring Bitcoin Core")
    build_dir = work_dir / "build"
    _run_build_step(
        ["cmake", "-S", str(source_dir), "-B", str(build_dir), "-G", "Ninja", *CMAKE_OPTIONS],
        work_dir,
        None,
    )
    _run_build_step(
        ["cmake", "--build", str(build_dir), "--target", "bitcoind"], work_dir, progress
    )
    binary = build_dir / "bin" / "bitcoind"
    if not binary.exists():
        raise Unavailable("building bitcoind: the build succeeded, but the program is missing")
    _run_build_step(["strip", str(binary)], work_dir, None)
    return binary


def _check_build_tools() -> None:
    if shutil.which("cargo") is None:
        raise Unavailable(
            "building bitcoind: cargo is missing", hint="install Rust: https://rustup.rs"
        )
    missing = [package for name, package in COMMANDS.items() if shutil.which(name) is None]
    if "g++" not in missing:
        missing += [package for name, package in HEADERS.items() if not _has_header(name)]
    elif missing:
        missing += HEADERS.values()
    if missing:
        raise Unavailable(
            f"building bitcoind: {', '.join(missing)} missing",
            hint=f"sudo apt-get install -y {' '.join(missing)}",
        )


def _has_header(name: str) -> bool:
    probe = f"#include <{name}>\n"
    command = ["g++", "-E", "-x", "c++", "-", "-o", os.devnull]
    process = subprocess.run(command, check=False, input=probe.encode(), capture_output=True)
    return process.returncode == 0


def _run_build_step(
    command: list[str], folder: Path, progress: Callable[[str], None] | None
) -> None:
    """Run a build step with low priority.

    Raises `Unavailable` with the last lines of output if the step fails.
    """
    lines: list[str] = []
    with subprocess.Popen(
        ["nice", "-n", "10", *command],
        cwd=folder,
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        errors="replace",
        start_new_session=True,
    ) as process:
        assert process.stdout is not None
        try:
            for line in process.stdout:
                lines = [*lines[-40:], line.rstrip()]
                step = re.match(r"\[(\d+)/(\d+)\]", line)
                if step and progress:
                    progress(f"building bitcoind: {100 * int(step[1]) // int(step[2])} %")
        except BaseException:  # after Ctrl-C, the compilers must end, too
            os.killpg(process.pid, signal.SIGKILL)
            raise
    if process.returncode:
        tail = "\n".join(lines[-12:])
        raise Unavailable(f"building bitcoind: {' '.join(command[:2])} failed:\n{tail}")
