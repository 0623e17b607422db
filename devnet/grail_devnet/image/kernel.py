"""Builds the enclave's kernel from Debian's source package, and caches it.

The kernel's options are in `enclave/image/kernel.config`. `PATCHES` lists the changes to the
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
from grail_devnet.image.build_sandbox import BuildSandbox
from grail_devnet.image.debian import Progress
from grail_devnet.image.snapshot import DEBIAN_SNAPSHOTS, SnapshotService

PATCHES: Final = (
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

UNPACK_SCRIPT: Final = """
for folder in drivers/gpu drivers/media drivers/net/ethernet drivers/net/wireless sound; do
    set -- "$@" --exclude="*/$folder/*.[ch]"
done
set -- --directory /linux --strip-components 1 "$@"
tar --extract --file "$(echo /package/usr/src/*.tar.xz)" "$@"
"""
"""Unpacks the source, but skips drivers that enclaves do not need. They make up half of Linux."""


def parse_kernel_config(text: str) -> dict[str, str]:
    """Return the options in a kernel configuration. A disabled option has the value `n`."""
    matches = re.findall(r"^(?:# )?CONFIG_(\w+)(?:=(.+)| is not set)$", text, re.MULTILINE)
    return {name: value or "n" for name, value in matches}


def build_kernel(
    tools: Path,
    recipe: Path,
    cache: Path,
    progress: Progress,
    snapshots: SnapshotService | None = DEBIAN_SNAPSHOTS,
) -> Path:
    """Return a folder with the kernel, `bzImage`, and its complete configuration, `config`.

    The kernel is built only if the cache has none for this source, configuration and set of tools.
    Raises `Unavailable`.
    """
    (source,) = debian.parse_lock_file((recipe / "kernel.lock").read_text())
    config = recipe / "kernel.config"
    config_text = config.read_text()
    cache_key = (tools.name, source.sha256, config_text, PATCHES, ENVIRONMENT)
    folder = cache / f"kernel-{hashlib.sha256(repr(cache_key).encode()).hexdigest()[:16]}"
    if folder.exists():
        return folder
    work_dir = folder.with_suffix(".part")
    shutil.rmtree(work_dir, ignore_errors=True)
    package = work_dir / "package"
    linux = work_dir / "linux"
    package.mkdir(parents=True)
    linux.mkdir()
    progress("the kernel's source")
    source_file = debian.fetch_package(source, cache / "packages", progress, snapshots)
    debian.extract_package(source_file, package)

    def run_in_sandbox(*command: str) -> None:
        BuildSandbox(tools).run(
            command,
            "building the kernel",
            environment=ENVIRONMENT,
            readable={config: "/wanted", package: "/package"},
            writable={linux: "/linux"},
            on_output=lambda line: progress(
                f"building the kernel (ten minutes): {line.strip()[:60]}"
            ),
        )

    run_in_sandbox("sh", "-ec", UNPACK_SCRIPT, "sh")
    for path, old, new in PATCHES:
        _patch_file(linux / path, old, new)
    run_in_sandbox("make", "-C", "/linux", "alldefconfig")
    full_config = (linux / ".config").read_text()
    actual_options = parse_kernel_config(full_config)
    if rejected_options := [
        name
        for name, value in parse_kernel_config(config_text).items()
        if actual_options.get(name, "n") != value
    ]:
        raise Unavailable(
            f"{config.name}: Linux refuses these options: {', '.join(rejected_options)}"
        )
    run_in_sandbox("make", "-C", "/linux", f"-j{os.cpu_count()}", "bzImage")
    shutil.copyfile(linux / "arch/x86/boot/bzImage", work_dir / "bzImage")
    (work_dir / "config").write_text(full_config)
    shutil.rmtree(package)
    shutil.rmtree(linux)
    work_dir.rename(folder)
    return folder


def _patch_file(file: Path, old: bytes, new: bytes) -> None:
    raw = file.read_bytes()
    if raw.count(old) != 1:
        raise Unavailable(
            f"{file.name}: the text to change does not occur exactly once",
            hint=f"see whether Linux still needs the change of {old!r}",
        )
    file.write_bytes(raw.replace(old, new))
