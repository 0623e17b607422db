"""The built wheel in each environment of a table: two pages of the manual run, and ids are equal.

ROWS=colab,3.14 runs only those rows. WHEEL=path takes a wheel that was built elsewhere.
"""

import json
import os
import platform
import shutil
import sys
import time
from pathlib import Path
from textwrap import indent
from typing import NamedTuple

import pytest
from environments import (
    ROOT,
    SHOW_IDS,
    TIERS,
    UV,
    cells_of,
    from_conda_forge,
    ids_here,
    ids_in,
    own_folders,
    run,
)

pytestmark = [
    pytest.mark.nightly,
    pytest.mark.long,
    pytest.mark.skipif(
        (sys.platform, platform.machine()) != ("linux", "x86_64"), reason="needs Linux on x86-64"
    ),
]


class Row(NamedTuple):
    python: str
    options: tuple[str, ...] = ()
    """What `uv pip install` gets beside our requirements."""


ROWS = {
    "lowest": Row("3.13", ("--resolution", "lowest-direct")),
    "3.13": Row("3.13"),
    "3.14": Row("3.14", ("marimo",)),
    "3.15": Row("3.15"),
    # The installation fails if it needs another version of a package that Colab has.
    "colab": Row("3.13", ("--all-extras", "--constraints", "tests/campaigns/colab.txt")),
}
SHOWN = ("ipython", "ipykernel", "pandas", "typer")

IN_A_KERNEL = """
import json, sys
from nbclient import NotebookClient
from nbformat.v4 import new_code_cell, new_notebook

book = new_notebook(cells=[*map(new_code_cell, json.loads(sys.argv[1]))])
NotebookClient(book, timeout=600, kernel_name="python3").execute()
print("".join(each.get("text", "") for cell in book.cells for each in cell.outputs))
"""
SHOW_TIERS = "show(ids_of([Tiers]))"
IN_A_WORKER = "import joblib\nshow(*joblib.Parallel(2)([joblib.delayed(ids_of)([Tiers])]))"


def built_wheel(folder):
    for stale in ROOT.glob("build/lib*"):  # setuptools would pack the modules of an earlier build
        shutil.rmtree(stale)
    run(UV, "build", "--wheel", "--no-build-isolation", "-p", sys.executable, "-o", folder)
    (wheel,) = folder.glob("*.whl")
    return wheel


def install(row, wheel, home):
    """Make an environment with the wheel. Returns the versions of its packages."""
    run(UV, "venv", "--python", from_conda_forge(f"python={row.python}") / "bin/python", home)
    extras = (
        ()
        if "--all-extras" in row.options
        else [f"--extra={n}" for n in ("notebook", "test", "verify")]
    )
    pip = UV, "pip", "install", "--python", home
    run(*pip, "--upgrade", "--requirements", "pyproject.toml", *extras, *row.options)
    run(*pip, "--no-deps", wheel)
    run(UV, "pip", "check", "--python", home)
    listed = json.loads(run(UV, "pip", "list", "--quiet", "--format=json", "--python", home))
    return {each["name"]: each["version"] for each in listed}


def use(home, folder, ids, *, marimo):
    """Work as a user does. Each class must have the id that it has in a plain file here."""
    env = own_folders(folder) | {
        "PATH": f"{home / 'bin'}:{os.environ['PATH']}",
        "PYTHONPATH": "",
        "PYTHONDONTWRITEBYTECODE": "",
        "IPYTHONDIR": folder / "ipython",
        "JUPYTER_DATA_DIR": folder / "jupyter",
    }

    def typed(program, *words, code=0):
        return run(home / "bin" / program, *words, env=env, cwd=folder, code=code)

    def only(*names):
        return {name: ids[name] for name in names}

    cells = [
        f"import grail\nassert grail.__file__.startswith({str(home)!r})",
        SHOW_IDS,
        *cells_of("docs/tutorials/first-app.md"),
        *cells_of("docs/how-to/debugging.md"),
        "show(ids_of([Exchange, Fixed, Pool]))",
        *(TIERS, IN_A_WORKER, SHOW_TIERS),
        *("%%time" + TIERS, SHOW_TIERS),
    ]
    shown = typed("python", "-c", IN_A_KERNEL, json.dumps(cells))
    assert ids_in(shown) == [only("Exchange", "Fixed", "Pool"), *[only("Tiers")] * 3]
    for said in ("should pay 2626262.63", "259,999,999,380", "(rounded down)", "Cell In["):
        assert said in shown, f"docs/how-to/debugging.md promises {said!r}:\n{shown}"

    (folder / "test_it.py").write_text(f"{TIERS}{SHOW_IDS}def test_it():\n    {SHOW_TIERS}\n")
    assert ids_in(typed("pytest", "-s", "test_it.py")) == [only("Tiers")]

    if marimo:
        cell = indent(TIERS + SHOW_IDS + SHOW_TIERS, "    ")
        book = (
            f"import marimo\napp = marimo.App()\n@app.cell\ndef _():{cell}\n    return\napp.run()\n"
        )
        (folder / "book.py").write_text(book)
        assert ids_in(typed("python", "book.py")) == [only("Tiers")]

    assert "Write and use apps" in typed("grail", "--help")
    assert "grail pay --help" in typed("grail", "pay", "many", "bob", code=2)


def test_the_wheel_works_in_all_environments(tmp_path, capsys):
    wheel = Path(os.environ.get("WHEEL") or built_wheel(tmp_path)).resolve()
    ids, failures = ids_here(tmp_path), []
    for name in os.environ.get("ROWS", ",".join(ROWS)).split(","):
        row, begun, versions = ROWS[name], time.monotonic(), {}
        (folder := tmp_path / name).mkdir()
        try:
            versions = install(row, wheel, folder / "venv")
            use(folder / "venv", folder, ids, marimo="marimo" in versions)
            verdict = "ran, equal ids"
        except AssertionError as error:
            verdict = "FAILED"
            failures.append(f"{name}: {error}")
        has = ", ".join(f"{each} {versions.get(each)}" for each in SHOWN)
        with capsys.disabled():
            seconds = time.monotonic() - begun
            print(f"\n{name:6}  Python {row.python}, {has}: {verdict}, {seconds:.0f} s", end="")
    assert not failures, "\n\n".join(failures)
