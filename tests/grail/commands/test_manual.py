"""`grail docs`, in the repository and from an installed wheel."""

import json
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
from command_line import all_commands, help_of
from drivers import shell

import grail
from grail import native
from grail.commands.docs import list_pages, resolve_page

ROOT = Path(__file__).resolve().parents[3]
CITATION = re.compile(
    r"docs/(?:tutorials|how-to|reference|explanation|internals|decisions)/[\w/#.-]+"
    r"|(?<=grail docs )examples/[\w/.-]+"
)
OPEN_PAGES = """
import json, sys
from drivers import shell
print(json.dumps([shell.told("docs"), *(shell.told("docs", name) for name in sys.argv[1:])]))
"""


def find_citations(*folders):
    """Return the pages that code, notebooks and the starter cite, as they spell them."""
    patterns = ("*.py", "*.js", "*.ipynb", "starter/*.md")
    files = (file for folder in folders for pattern in patterns for file in folder.rglob(pattern))
    return sorted({name for file in files for name in CITATION.findall(file.read_text("utf-8"))})


def test_the_index_names_the_folder():
    output = shell.grail("docs").stdout
    assert output.startswith((ROOT / "docs/index.md").read_text("utf-8"))
    assert f"folder: {ROOT / 'docs'}\n" in output


@pytest.mark.parametrize(
    "name",
    [
        "docs/how-to/write-an-app.md",
        "docs/how-to/write-an-app.md#payments",
        "docs/how-to/write-an-app.md.",
        "../how-to/write-an-app.md",
        "docs\\how-to\\write-an-app.md",
        "write-an-app",
    ],
)
def test_a_page_is_printed_as_it_is(name):
    page = ROOT / "docs/how-to/write-an-app.md"
    assert shell.grail("docs", name).stdout == page.read_text("utf-8")


@pytest.mark.parametrize(
    ("name", "hint"),
    [
        ("audit", "docs/how-to/audit.md, docs/internals/audit.md"),
        ("how-to/keeper", "docs/how-to/keepers.md"),
        ("", "grail docs"),
        ("docs/../pyproject.toml", "grail docs"),
        (str(ROOT / "uv.lock"), "grail docs"),
    ],
)
def test_another_name_prints_nothing_and_gets_a_hint(name, hint):
    result = shell.grail("docs", name)
    assert (result.returncode, result.stdout) == (2, "")
    assert hint in result.stderr


def test_the_page_of_the_commands_has_the_help_of_each():
    page = shell.grail("docs", "cli").stdout
    sections = dict(re.findall(r"^## (.*?)\n\n```\n(.*?)^```", page, re.MULTILINE | re.DOTALL))
    assert list(sections) == list(all_commands())
    for name in ("grail", "grail pool", "grail swap", "grail devnet up"):
        assert sections[name].split() == help_of(name).split()


def test_every_cited_page_exists():
    folders = ("sdk/grail", "enclave", "devnet", "notebooks", "examples/apps")
    names = find_citations(*(ROOT / folder for folder in folders))
    pages = list_pages(ROOT)
    assert len({resolve_page(name, pages) for name in names}) > 30


def test_the_packages_help_begins_with_where_things_are():
    assert all(f"grail {verb} " in grail.__doc__[:400] for verb in ("docs", "init", "notebooks"))


def test_the_installed_wheel_opens_every_cited_page(tmp_path):
    """The wheel is built from the source distribution, with the crate that is compiled already."""
    source, site = tmp_path / "source", tmp_path / "site"
    listing = ["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard", ":!tests"]
    for name in subprocess.check_output(listing, cwd=ROOT, text=True).split("\0"):
        if (ROOT / name).is_file():
            (source / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(ROOT / name, source / name)
    uv = [sys.executable, ROOT / ".ci/private_uv.py", "--quiet", "--offline", "--no-cache"]
    subprocess.run(
        [*uv, "build", "--python", sys.executable, "--no-build-isolation"],
        cwd=source,
        env=os.environ | {"CRATE_LIBRARY": native._native.__file__},
        check=True,
    )
    [wheel] = source.glob("dist/*.whl")
    install = ["pip", "install", "--python", sys.executable, "--no-deps", "--target", site, wheel]
    subprocess.run([*uv, *install], check=True)

    names = find_citations(site)
    env = os.environ | {"PYTHONPATH": f"{site}:{ROOT / 'tests/support'}"}
    command = [sys.executable, "-c", OPEN_PAGES, *names]
    index, *opened = json.loads(subprocess.check_output(command, cwd=tmp_path, env=env))
    assert Path(index["folder"]) == site / "grail/docs"
    assert index["pages"] == list_pages(ROOT)
    assert len(opened) == len(names) > 30
    for result in opened:
        assert result["text"] == shell.told("docs", result["page"])["text"]
