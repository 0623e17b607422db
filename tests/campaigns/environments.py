"""What the campaigns on other systems and Pythons share: their tools, their apps, and the apps' ids."""

import ast
import json
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[2]
CACHE = ROOT / ".cache" / "environments"
UV = ROOT / ".tools" / "bin" / "uv"

TIERS = """
import grail

_RATES = {"low": 1, "middle": 2, "high": 5}

class Tiers(grail.PooledApp):
    total: grail.U64 = 0

    @grail.action
    def add(self, tx, amount: grail.U64):
        assert amount < 1_000, "too much"
        print(f"half is {amount / 2:.1f}")
        for tier in range(12):
            if amount % 13 > tier:
                self.total += tier
        self.total += sum(amount * _RATES[each] for each in set(_RATES))
"""
"""Has all that needs a class's source: branches that must merge, a print, an `assert` and a set."""

SHOW_IDS = """
def ids_of(apps):
    from grail.contract.pipeline.pooled_compiler import describe
    return {app.__name__: describe(app).compiled.vk.hex() for app in apps}

def show(ids):
    import json
    print("\\nids:", json.dumps(ids))
"""


def cells_of(page):
    text = (ROOT / page).read_text()
    return re.findall(r"```python\n(.*?)```", text, re.DOTALL)


def all_ids_program():
    """Return a program that defines the classes of both pages and `Tiers`, and shows their ids."""
    body = ast.parse(
        "\n".join([*cells_of("docs/tutorials/first-app.md"), *cells_of("docs/how-to/debugging.md")])
    ).body
    kept = [each for each in body if isinstance(each, ast.Import | ast.ImportFrom | ast.ClassDef)]
    shown = "show(ids_of([Exchange, Fixed, Pool, Tiers]))"
    return "\n".join([*map(ast.unparse, kept), TIERS, SHOW_IDS, shown])


def ids_in(output):
    """Return the ids of each call of `show`."""
    return [*map(json.loads, re.findall(r"^ids: (.*)", output, re.MULTILINE))]


def ids_here(folder):
    """Return the ids that the classes have in a plain file, with the checkout's Python."""
    (file := folder / "plain_file.py").write_text(all_ids_program())
    (ids,) = ids_in(run(sys.executable, file, env=own_folders(folder)))
    return ids


def own_folders(folder):
    """Return variables with which a program finds no circuit or key that another has made."""
    return {"XDG_CACHE_HOME": folder / "cache", "XDG_STATE_HOME": folder / "state"}


def run(*command, env=None, cwd=ROOT, code=0):
    """Return the output of a command, which must end with this exit code."""
    done = subprocess.run(
        command,
        cwd=cwd,
        env={**os.environ, **(env or {})},
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        check=False,
    )
    assert done.returncode == code, f"{' '.join(map(str, command))}\n{done.stdout[-6_000:]}"
    return done.stdout


def from_conda_forge(*packages, platform="linux-64", newest=False):
    """Install packages into a folder that later runs use again, and return the folder.

    With `newest`, each run installs them again, in a folder that no other campaign uses.
    """
    folder = CACHE / f"{packages[0].replace('=', '-')}-{platform}"
    if newest:
        folder = folder.with_name(f"{folder.name}-newest")
    installed = folder / "installed"
    if newest or not installed.exists():
        micromamba = shutil.which("micromamba") or shutil.which(UV.with_name("micromamba"))
        if not micromamba:
            pytest.skip("micromamba is missing: `make nightly` installs it")
        shutil.rmtree(folder, ignore_errors=True)
        run(
            *(micromamba, "create", "--quiet", "--yes", "--no-pyc", "--prefix", folder),
            *("--override-channels", "--channel", "conda-forge", "--platform", platform, *packages),
            env={"CONDA_OVERRIDE_GLIBC": "2.36"},  # it cannot ask another platform for its version
        )
        installed.touch()
    return folder
