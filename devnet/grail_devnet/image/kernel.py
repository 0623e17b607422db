"""Builds the enclave's kernel from Debian's source package, and caches it.

The kernel's options are in `enclave/image/kernel.config`. `CHANGES` lists the changes to the
source.
"""

from __future__ import annotations

import hashlib
import os
import re
import shutil
from pathlib import Path
from typing import Final

from grail.errors import Unavailable
from grail_devnet.image import debian
from grail_devnet.image.debian import Progress
from grail_devnet.image.inside import Inside

CHANGES: Final = (
    # Linux stops receiving from a vsock while much data waits to be sent. On Nitro, both ends of a
    # connection do that, and can deadlock. So always receive, as AWS's own kernel does.
    (
        "net/vmw_vsock/virtio_transport.c",
        b"return val < virtqueue_get_vring_size(vq);",
        b"return true;",
    ),
    # ACPI uses PCI registers even on a machine without PCI, and then fails.
    (
        "drivers/acpi/acpica/evhandler.c",
        b"\tACPI_ADR_SPACE_PCI_CONFIG,",
        b"\tACPI_ADR_SPACE_SYSTEM_IO,",
    ),
    # Only TCP uses request_sock.o, and linking it fails in a kernel without TCP.
    ("net/core/Makefile", b" request_sock.o ", b" "),
)
"""Changes to the source. Each has a file, the old text, and the new text."""

ENVIRONMENT: Final = {
    "KBUILD_BUILD_HOST": "enclave",
    "KBUILD_BUILD_TIMESTAMP": "1970-01-01",
    "KBUILD_BUILD_USER": "grail",
    "KBUILD_BUILD_VERSION": "1",
    "KCONFIG_ALLCONFIG": "/wanted",
    "LC_ALL": "C",
    "PATH": "/usr/bin:/bin",
}
"""The build's environment. The kernel embeds a host name, user and date, so these are fixed."""

UNPACK: Final = """
for folder in drivers/gpu drivers/media drivers/net/ethernet drivers/net/wireless sound; do
    set -- "$@" --exclude="*/$folder/*.[ch]"
done
set -- --directory /linux --strip-components 1 "$@"
tar --extract --file "$(echo /package/usr/src/*.tar.xz)" "$@"
"""
"""Unpacks the source, but skips drivers that enclaves do not need. They make up half of Linux."""


def options(text: str) -> dict[str, str]:
    """Return the options in a kernel configuration. A disabled option has the value `n`."""
    found = re.findall(r"^(?:# )?CONFIG_(\w+)(?:=(.+)| is not set)$", text, re.MULTILINE)
    return {name: value or "n" for name, value in found}


def built(tools: Path, recipe: Path, cache: Path, progress: Progress) -> Path:
    """Return a folder with the kernel, `bzImage`, and its complete configuration, `config`.

    The kernel is built only if the cache has none for this source, configuration and set of tools.
    Raises `Unavailable`.
    """
    (source,) = debian.locked((recipe / "kernel.lock").read_text())
    config = recipe / "kernel.config"
    wanted = config.read_text()
    parts = (tools.name, source.sha256, wanted, CHANGES, ENVIRONMENT)
    folder = cache / f"kernel-{hashlib.sha256(repr(parts).encode()).hexdigest()[:16]}"
    if folder.exists():
        return folder
    work = folder.with_suffix(".part")
    shutil.rmtree(work, ignore_errors=True)
    package, linux = work / "package", work / "linux"
    package.mkdir(parents=True)
    linux.mkdir()
    progress("the kernel's source")
    debian.extract(debian.fetched(source, cache / "packages"), package)

    def run(*command: str) -> None:
        Inside(tools).run(
            command,
            "building the kernel",
            environment=ENVIRONMENT,
            readable={config: "/wanted", package: "/package"},
            writable={linux: "/linux"},
            heard=lambda line: progress(f"building the kernel (ten minutes): {line.strip()[:60]}"),
        )

    run("sh", "-ec", UNPACK, "sh")
    for path, old, new in CHANGES:
        _change(linux / path, old, new)
    run("make", "-C", "/linux", "alldefconfig")
    made = (linux / ".config").read_text()
    got = options(made)
    if refused := [name for name, value in options(wanted).items() if got.get(name, "n") != value]:
        raise Unavailable(f"{config.name}: Linux refuses these options: {', '.join(refused)}")
    run("make", "-C", "/linux", f"-j{os.cpu_count()}", "bzImage")
    shutil.copyfile(linux / "arch/x86/boot/bzImage", work / "bzImage")
    (work / "config").write_text(made)
    shutil.rmtree(package)
    shutil.rmtree(linux)
    work.rename(folder)
    return folder


def _change(file: Path, old: bytes, new: bytes) -> None:
    raw = file.read_bytes()
    if raw.count(old) != 1:
        raise Unavailable(
            f"{file.name}: the text to change does not occur exactly once",
            hint=f"see whether Linux still needs the change of {old!r}",
        )
    file.write_bytes(raw.replace(old, new))
