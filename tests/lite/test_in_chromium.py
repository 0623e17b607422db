"""The site of `make lite` in Chromium, and one lesson in Firefox. They reach no other host."""

import os
import re
import shutil
import subprocess
import sys
from pathlib import Path
from runpy import run_path

import pytest
import site_build
from browsers.lite_site import Notebook, in_firefox, serving
from browsers.tabs import PATIENCE, expect

from grail import course
from grail.storage.file_locks import lock_file

pytestmark = [pytest.mark.nightly, pytest.mark.long]

ROOT = Path(__file__).parents[2]
NATIVE = run_path(str(ROOT / "tests" / "grail" / "course" / "test_course.py"))

LARGEST_HEAP = 400
"""MB of a kernel after a lesson with its solutions."""


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    """The server. LITE_SITE can name a site that is built already."""
    folder = os.environ.get("LITE_SITE")
    if folder is None:
        run = tmp_path_factory.getbasetemp()
        run = run.parent if "PYTEST_XDIST_WORKER" in os.environ else run
        with (run / "lite").open("a") as built:  # the workers share one build
            lock_file(built.fileno())
            if not os.fstat(built.fileno()).st_size:
                site_build.build()
                manual = "--manual=/manual", "--with-manual"  # as in `make lite`
                with site_build.locked():
                    subprocess.run([ROOT / "lite" / "build.sh", *manual], check=True)
                built.write("done")
    with serving(folder or ROOT / "build" / "lite" / "site") as server:
        yield server


@pytest.fixture
def tab(site, new_tab):
    """The first page, in a new profile."""
    page = new_tab(proxy={"server": site.origin, "bypass": "127.0.0.1"})
    asked = []
    page.context.on("request", lambda request: asked.append(request.url))
    page.goto(f"{site.url}/")
    yield page
    assert any(url.endswith(".whl") for url in asked), "the kernel's requests are seen too"
    assert [url for url in asked if not url.startswith((f"{site.origin}/", "blob:", "data:"))] == []


def opened(tab, name):
    tab.locator(f'a[href*="{name}"]').click()
    return Notebook(tab)


@pytest.mark.parametrize("path", NATIVE["LESSONS"], ids=lambda path: path.stem)
def test_a_lesson_runs_with_its_solutions_in_little_memory(tab, path):
    solve(opened(tab, path.name), path)


def test_a_lesson_with_proofs_runs_in_firefox(site, tmp_path):
    program = shutil.which("firefox-esr") or shutil.which("firefox")
    if program is None:
        pytest.skip("no Firefox on PATH")
    [path] = (each for each in NATIVE["LESSONS"] if each.name.startswith("04_"))
    with in_firefox(program, tmp_path, site) as tab:
        tab.goto(f"{site.url}/jupyter/notebooks/index.html?path=course/{path.name}")
        solve(Notebook(tab), path)


def solve(book, path):
    assert book.sources() == NATIVE["cells"](path)
    for at, source in enumerate(book.sources()):
        if source == "# try it here":
            continue
        said = book.run(at)
        if checks := NATIVE["CHECK"].findall(source):
            assert "Not yet" in said
            said = book.run(at, NATIVE["solved"](source, checks[0]))
        if checks or "course.ready()" in source:
            assert "Solved." in said
    print(f"{path.stem}: {book.heap()} MB")
    assert book.heap() <= LARGEST_HEAP


IDS = (
    "print(grail.compile_app(Fixed).vk.hex(), compile_shipped_apps().zkbtc.vk.hex(), "
    "compile_shipped_apps().pool.vk.hex())"
)


def test_the_tutorial_runs_and_apps_have_the_same_ids_as_in_a_file(tab, tmp_path):
    book = opened(tab, "tutorial")
    sources = book.sources()
    for at in range(len(sources)):
        book.run(at)
    expect(tab.locator(".jp-OutputArea [class^=grail-] table").first).to_be_visible()
    receipt = tab.locator(".jp-CodeCell").last.locator(".jp-OutputArea-output").last
    expect(receipt.locator("[class^=grail-] svg").first).to_be_visible()
    assert book.printed("test_a_round_trip_gains_nothing(grail.simulate())") == ""
    asking = f"from grail.apps.shipped import compile_shipped_apps\n{IDS}"
    (tmp_path / "ids.py").write_text("\n".join([*examples("docs/tutorials/first-app.md"), asking]))
    native = subprocess.check_output([sys.executable, tmp_path / "ids.py"], text=True)
    assert book.printed(asking) == native.splitlines()[-1]
    assert book.heap() <= LARGEST_HEAP


def test_the_links_of_the_tutorial_and_the_first_page_open_the_manual(tab):
    tab.get_by_role("link", name="The manual").click()
    tab.wait_for_url("**/manual/docs/index.html")
    tab.go_back()
    opened(tab, "tutorial")
    links = tab.locator(".jp-MarkdownOutput a:not(.jp-InternalAnchorLink)")
    expect(links.last).to_have_text("The quickstart")
    for link in links.all():
        with tab.expect_popup() as popup:
            link.click()
        expect(popup.value.locator("article h1")).to_be_visible()
        if "#" in popup.value.url:
            expect(popup.value.locator(":target")).to_be_attached()
        popup.value.close()


def examples(page):
    return re.findall(r"(?s)```python\n(.*?)```", (ROOT / page).read_text())


def test_records_enums_and_keepers_work_and_verify_says_that_it_cannot(tab):
    book = opened(tab, "00_")
    types = examples("docs/reference/types.md")
    [record], [enum] = ([each for each in types if name in each] for name in ("Loan:", "(Enum):"))
    for example in (record, enum, *examples("docs/how-to/keepers.md")):
        book.run(0, example)
    with_proofs = record.replace("simulate()", "local(automine=True)")
    book.run(0, f"{with_proofs}\n{enum}\nassert alice.use(credit.borrow(1, 5)).fee > 0")
    keeper = examples("docs/how-to/keepers.md")[0].replace("simulate(", "local(")
    book.run(0, keeper.replace("deploy(Bell)", "deploy(Bell); net.mine()"))
    assert "cannot work in a browser" in book.run(
        0, examples("docs/how-to/formal-verification.md")[0], fails=True
    )


def test_the_first_example_of_the_readme_runs(tab):
    book = opened(tab, "00_")
    assert "alice and 12 of 16 operators" in book.run(0, examples("README.md")[0])
    assert book.heap() <= LARGEST_HEAP


def test_work_survives_a_reload_and_is_handed_in(tab, tmp_path):
    book = opened(tab, "02_")
    sources = book.sources()
    at = next(at for at, source in enumerate(sources) if "course.depth.check" in source)
    answer = NATIVE["solved"](sources[at], "depth")
    book.printed("from grail import course")
    assert "Not yet" in book.run(at)
    assert "Solved." in book.run(at, answer)
    saved = "() => !jupyterapp.shell.currentWidget.context.model.dirty"
    tab.wait_for_function(saved, timeout=PATIENCE / 4)
    tab.reload()
    book = Notebook(tab)
    assert book.sources()[at] == answer
    book.run(0, 'from grail import course\ncourse.hand_in("Zoë Lee")')
    with tab.expect_download() as download:
        tab.get_by_role("link", name="Download").click()
    download.value.save_as(tmp_path / download.value.suggested_filename)
    [result] = course.collect(tmp_path).students["Zoë Lee"].values()
    assert (result["solved"], result["tries"]) == (True, 2)


def test_results_show_themselves_and_what_cannot_work_says_so(tab):
    book = opened(tab, "00_")
    start = "import grail\nnet = grail.local(automine=True)\nalice = net.wallet('alice')"
    book.run(0, start)
    book.printed("first = net")
    book.run(0)
    assert book.printed("print(first.portal.alive)") == "False", "a cell's earlier network ends"
    book.printed("gold, usd = (alice.issue(10**9, name).token for name in ('GOLD', 'USD'))")
    book.run(0, "alice.create_pool(gold, 10**6, usd, 10**6, name='P')\nalice.swap('P', gold, 99)")
    expect(tab.locator(".jp-OutputArea [class^=grail-] svg").first).to_be_visible()
    assert "GOLD" in book.run(0, "await grail.aio(alice).swap('P', gold, 99)")
    assert "check" in book.run(0, "net.trace()")
    assert "built without" in book.run(0, "alice.balance().to_frame()", fails=True)
    for call in (
        "net.page()",
        "grail.connect()",
        "grail.join('no invite')",
        "from grail_devnet import Devnet",
        "grail.local(attested=True)",
    ):
        assert "cannot work in a browser" in book.run(0, call, fails=True)
