"""The parts of `make lite` that need no tools."""

import hashlib
import json
import re
import tomllib
from ast import literal_eval
from pathlib import Path
from runpy import run_path
from types import SimpleNamespace

import nbformat
import pytest

ROOT = Path(__file__).parents[2]
packages, pages = (
    SimpleNamespace(**run_path(str(ROOT / "lite" / f"{name}.py"))) for name in ("packages", "pages")
)


def test_the_site_has_the_same_lessons_and_a_link_to_each(tmp_path):
    pages.write_notebooks(ROOT, tmp_path, "")
    linked = re.findall(r'\?path=([^"]+)"', pages.first_page(ROOT, ""))
    assert {tmp_path / path for path in linked} == {*tmp_path.rglob("*.ipynb")}
    for path in (ROOT / "notebooks" / "course").glob("*.ipynb"):
        assert (tmp_path / "course" / path.name).read_bytes() == path.read_bytes()
    nbformat.validate(nbformat.read(tmp_path / pages.TUTORIAL, 4))


def test_the_pictures_of_the_tutorial_are_among_the_students_files(tmp_path):
    pages.write_notebooks(ROOT, tmp_path, "")
    pictures = re.findall(r"!\[[^\]]*\]\(([^)]+)\)", (tmp_path / pages.TUTORIAL).read_text())
    assert pictures
    assert {tmp_path / picture for picture in pictures} <= {*tmp_path.rglob("*")}


@pytest.mark.parametrize(
    ("manual", "shown"),
    [("", "a, b"), ("/m/", "[a](/m/docs/how-to/audit.html#x), [b](/m/notebooks/n.html)")],
)
def test_a_link_of_the_tutorial_leads_to_the_manual_or_is_text(manual, shown):
    page = "[a](../how-to/audit.md#x), [b](../../notebooks/n.ipynb)\n\n```python\nf[a](b)\n```\n"
    assert [cell["source"] for cell in pages.notebook(page, manual)["cells"]] == [shown, "f[a](b)"]


def test_a_notebook_leaves_out_the_output_blocks_of_its_page():
    other_text = "A file:\n\n```text\na,b\n```"
    page = f"```python\nprint(1)\n```\n\n```text\n1\n```\n\n{other_text}\n"
    cells = pages.notebook(page, "")["cells"]
    assert [cell["source"] for cell in cells] == ["print(1)", other_text]


def test_the_tutorial_displays_its_results_and_prints_its_sentences():
    cells = pages.notebook((ROOT / "docs/tutorials/first-app.md").read_text(), "")["cells"]
    code = "\n".join(cell["source"] for cell in cells if cell["cell_type"] == "code")
    assert code.splitlines()[-1].startswith("    display(")  # the receipt, with its picture
    assert {*re.findall(r"print\((.)", code)} == {'"'}


def test_the_links_of_the_tutorial_lead_into_the_copied_manual(tmp_path):
    built, site = tmp_path / "built", tmp_path / "site"
    for pattern in ("*.md", "docs/**/*.md", "examples/*/*.md", "notebooks/*.ipynb"):
        for source in ROOT.glob(pattern):
            page = built / source.relative_to(ROOT).with_suffix(".html")
            page.parent.mkdir(parents=True, exist_ok=True)
            page.touch()
    (built / ".doctrees").mkdir()
    pages.copy_manual(built, site)
    default = re.search(r"MANUAL \?= (.*)", (ROOT / "Makefile").read_text())[1]
    book = pages.notebook((ROOT / "docs/tutorials/first-app.md").read_text(), default)
    links = re.findall(r"\]\(/([^)#]+)", str(book))
    assert len(links) > 5
    assert [link for link in links if not (site / link).exists()] == []
    assert not [*site.rglob(".doctrees")]


def test_no_lesson_leads_into_what_a_browser_lacks():
    lacking = (
        r"\.page\(|grail\.(connect|join|verify)\(|grail devnet|attested|\.plot\(|pandas|to_frame"
    )
    texts = {path.name: path.read_text() for path in pages.lessons(ROOT)}
    tutorial = pages.notebook((ROOT / "docs/tutorials/first-app.md").read_text(), "")["cells"]
    code = "\n".join(cell["source"] for cell in tutorial if cell["cell_type"] == "code")
    texts["tutorial"] = re.sub(r"#.*", "", code)
    assert [name for name, text in texts.items() if re.search(lacking, text)] == []


NOT_IN_A_BROWSER = (
    "backports.zstd bip39-slip39 bitcoin-core-rpc btclib btclib-wallet cryptography ecc filelock "
    "prometheus-client psutil pyelftools segno starlette tqdm typer uvicorn"
)


def test_each_dependency_is_locked_or_known_to_be_absent():
    locked = re.findall(r"(?m)^([\w-]+)==", (ROOT / "lite" / "wheels.txt").read_text())
    wanted = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]["dependencies"]
    names = {re.match(r"[\w.-]+", each)[0] for each in wanted}
    assert names <= {*locked, *NOT_IN_A_BROWSER.split()}
    assert {name for names in packages.DEPENDS.values() for name in names.split()} <= {*locked}


def test_extras_come_with_their_dependencies_and_only_with_their_hashes(tmp_path):
    needs = {"pandas": ["numpy"], "matplotlib": ["NumPy"], "numpy": [], "scipy": []}
    entries = {
        name: {
            "file_name": name,
            "depends": on,
            "sha256": hashlib.sha256(name.encode()).hexdigest(),
        }
        for name, on in needs.items()
    }
    for name in needs:
        (tmp_path / name).write_text(name)
    (site := tmp_path / "site").mkdir()
    packages.publish([], {}, packages.fetch_extras(entries, str(tmp_path), site), site)
    listed = json.loads((site / packages.LOCK).read_text())["packages"]
    assert {*listed} == {"pandas", "matplotlib", "numpy"}
    assert all((site / name).read_text() == name for name in listed)
    (tmp_path / "numpy").write_text("another")
    with pytest.raises(ValueError, match="numpy"):
        packages.fetch_extras(entries, str(tmp_path), site)


def test_the_compilers_are_locked_with_hashes_in_the_versions_that_the_build_names():
    lines = (ROOT / "lite" / "compilers.txt").read_text().splitlines()[1:]
    assert all(re.fullmatch(r"\S+ \S+ \S+ [0-9a-f]{64}", line) for line in lines)
    named = re.search(r"(?m)^COMPILERS = (.*)", (ROOT / "lite" / "build.py").read_text())[1]
    assert {*literal_eval(named)} <= {"=".join(line.split()[:2]) for line in lines}
