"""docs/internals/dependencies.md names what pyproject.toml asks for."""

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
