"""The Rust crate: its locked dependencies build with the oldest Rust that the project names."""

from __future__ import annotations

import json
import re
import subprocess
import tomllib
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
MANIFEST = ROOT / "sdk/native/Cargo.toml"


def numbers(version: str) -> tuple[int, ...]:
    return tuple(map(int, version.split(".")))


def test_no_locked_crate_wants_a_newer_rust() -> None:
    ours = tomllib.loads(MANIFEST.read_text())["package"]["rust-version"]
    command = ["cargo", "metadata", "--locked", "--format-version=1"]
    command += ["--filter-platform=x86_64-unknown-linux-gnu", f"--manifest-path={MANIFEST}"]
    done = subprocess.run(command, capture_output=True, text=True, check=True)
    packages = json.loads(done.stdout)["packages"]
    assert len(packages) > 100
    newer = [
        f"{each['name']} {each['version']} wants Rust {each['rust_version']}"
        for each in packages
        if numbers(each["rust_version"] or "1")[:2] > numbers(ours)
    ]
    assert not newer


def test_set_up_names_the_same_rust() -> None:
    ours = tomllib.loads(MANIFEST.read_text())["package"]["rust-version"]
    assert re.findall(r"Rust toolchain \((\S+) or newer\)", (ROOT / ".ci/setup").read_text()) == [
        ours
    ]
