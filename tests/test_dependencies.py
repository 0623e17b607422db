"""What pyproject.toml asks for is pinned where it must be."""

from __future__ import annotations

import tomllib
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]


def test_the_btclib_family_is_pinned_and_make_newest_lifts_the_pins() -> None:
    locked = {
        package["name"]: package
        for package in tomllib.loads((ROOT / "uv.lock").read_text())["package"]
    }
    family = set()
    waiting = ["btclib-wallet"]
    while waiting:
        family.add(name := waiting.pop())
        waiting += [each["name"] for each in locked[name].get("dependencies", ())]
    family.remove("typing-extensions")

    required = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]["dependencies"]
    assert {f"{name}=={locked[name]['version']}" for name in family} <= set(required)
    lines = (ROOT / ".ci/newest-unpinned.txt").read_text().splitlines()
    assert {line for line in lines if not line.startswith("#")} == family
    assert "--overrides .ci/newest-unpinned.txt" in (ROOT / ".ci/newest").read_text()
