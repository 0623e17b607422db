"""What pyproject.toml asks for is documented, and pinned where it must be."""

from __future__ import annotations

import re
import tomllib
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]


def test_each_dependency_has_a_row() -> None:
    settings = tomllib.loads((ROOT / "pyproject.toml").read_text())
    lists = [
        settings["project"]["dependencies"],
        *settings["project"]["optional-dependencies"].values(),
        *settings["dependency-groups"].values(),
    ]
    required = {re.split(r"[^\w.-]", each)[0] for group in lists for each in group}
    cells = re.findall(
        r"^\| (.+?) \|", (ROOT / "docs/internals/dependencies.md").read_text(), re.MULTILINE
    )
    assert required <= {name for cell in cells for name in cell.split(", ")}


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
