"""The Rust toolchain, which is the only input of the image for AWS Nitro that no lock file pins."""

from __future__ import annotations

from dataclasses import dataclass
from pathlib import Path
from typing import Final

from grail_devnet.image.commands import run_command

RELEASE_RUST: Final = "rustc 1.100.1 (20ddd0171 2026-11-25)"
"""What `rustc --version` prints for the toolchain that builds this release's image.

A distribution's build of the same version prints more, and gives another image."""

SOURCE_FOLDER: Final = "lib/rustlib/src"
"""The folder of the optional component `rust-src`, which editors install."""


@dataclass(frozen=True, slots=True)
class RustToolchain:
    """A toolchain's folder, and what its `rustc --version` prints."""

    sysroot: Path
    version: str

    @classmethod
    def from_path(cls) -> RustToolchain:
        """Return the toolchain of the `rustc` on the PATH. Raises `Unavailable`."""
        description = "the Rust toolchain"
        hint = "install it from https://rustup.rs"
        sysroot = run_command(["rustc", "--print", "sysroot"], description, hint)
        version = run_command(["rustc", "--version"], description, hint)
        return cls(Path(sysroot.strip()), version.strip())

    def list_hidden_folders(self, mount_point: str) -> list[str]:
        """Return the folders that a build must not see, if the toolchain is at `mount_point`.

        If rustc finds the standard library's source, it writes other paths into a library.
        """
        has_source = (self.sysroot / SOURCE_FOLDER).is_dir()
        return [f"{mount_point}/{SOURCE_FOLDER}"] if has_source else []

    def format_warning(self) -> str:
        """Return the lines that warn of another toolchain than the release's, or ""."""
        if self.version == RELEASE_RUST:
            return ""
        number = RELEASE_RUST.split()[1]
        return (
            f"warning: got {self.version}, expected {RELEASE_RUST}, "
            "so the measurements differ from the release's\n"
            f"    rustup toolchain install {number} && RUSTUP_TOOLCHAIN={number} make eif\n"
        )
