"""`grail notebooks`: the repository's own, in a folder of the user's."""

from __future__ import annotations

import re
from pathlib import Path

import pytest
from drivers import shell

SOURCE = Path(__file__).resolve().parents[3] / "notebooks"


@pytest.fixture(autouse=True)
def here(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.chdir(tmp_path)
    return tmp_path


def test_the_notebooks_are_written_as_they_are(here: Path) -> None:
    """With their outputs; but for links to files that are not beside them."""
    import nbformat  # every worker reads this file, and this takes a while to load

    told = shell.told("notebooks", "lessons")
    assert told["files"] == sorted(str(p.relative_to(SOURCE)) for p in SOURCE.rglob("*.ipynb"))
    for name in told["files"]:
        copy = nbformat.read(here / "lessons" / name, as_version=4)
        nbformat.validate(copy)
        own = nbformat.read(SOURCE / name, as_version=4)
        assert len(copy.cells) == len(own.cells)
        for one, other in zip(copy.cells, own.cells, strict=True):
            assert "](../" not in one.source
            if one.cell_type == "code":
                assert one == other


def test_the_gallery_is_written_with_links_that_work(here: Path) -> None:
    listed = shell.told("notebooks")["gallery"]
    gallery = here / "notebooks/gallery"
    for app in (SOURCE.parent / "examples/apps").glob("*.py"):
        assert (gallery / app.name).read_bytes() == app.read_bytes()
        assert f"gallery/{app.name}" in listed
    links = re.findall(r"]\(([^):]+)\)", (gallery / "README.md").read_text("utf-8"))
    assert "lending_market.py" in links
    assert [link for link in links if not (gallery / link).exists()] == []


def test_a_folder_that_is_there_is_left_alone(here: Path) -> None:
    (here / "notebooks").mkdir()
    done = shell.grail("notebooks")
    assert done.returncode == 2
    assert "there is a notebooks here already" in done.stderr
    assert list((here / "notebooks").iterdir()) == []


def test_the_next_step_installs_what_is_missing(monkeypatch) -> None:
    monkeypatch.setattr("grail.commands.notebooks.REQUIRED_PACKAGES", ("json", "absent_lab"))
    assert "next: pip install absent_lab, then jupyter lab" in shell.grail("notebooks").stdout


def test_a_link_to_the_manual_becomes_the_path_of_its_page(here: Path) -> None:
    shell.told("notebooks")
    text = (here / "notebooks/03_lending.ipynb").read_text("utf-8")
    assert "`docs/how-to/keepers.md` with `grail docs`" in text
