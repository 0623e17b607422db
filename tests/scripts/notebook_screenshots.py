"""Takes the screenshots of the README and the manual in a real JupyterLab.

    .ci/setup browser && .venv/bin/python tests/scripts/notebook_screenshots.py [--all FOLDER]

With --all, it also saves each result of screenshot_cells.txt for a review: light, dark and
untrusted, side by side. Cards use the font Inter if it is installed (Debian: fonts-inter).
"""

from __future__ import annotations

import argparse
import json
import re
import shutil
import sys
import tempfile
from base64 import b64decode
from io import BytesIO
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "support"))

import readme_picture
from browsers import jupyter_lab
from browsers.tabs import FLAGS, PATIENCE
from PIL import Image

PUBLISHED = {"receipt": "light", "app": "light", "quote": "dark", "history": "light"}
"""The cells that the README and the manual show, and the theme of each."""

WINDOW = {"width": 880, "height": 2400}
SCALE = 1.5
STATUS_BAR_HEIGHT = 50

NOTEBOOK = "jupyterapp.shell.currentWidget"


def read_cells(*, wants_all):
    """Return the name and the code of each cell. A cell without a screenshot has no name."""
    text = Path(__file__).with_name("screenshot_cells.txt").read_text("utf-8")
    parts = [part.strip() for part in re.split(r"^# %%(.*)", text, flags=re.MULTILINE)]
    names = parts[1::2]
    cells = list(zip(names, parts[2::2], strict=True))
    if not wants_all:
        cells = cells[: max(map(names.index, PUBLISHED)) + 1]
    return [("", readme_picture.read_code()), *cells, ("", "net.close()")]


def run_notebook(lab, tab, cells):
    """Run the cells, and return the notebook's JSON. Exits if a cell or a display fails."""
    lab.write("results.ipynb", *(code for _, code in cells))
    print(f"running {len(cells)} cells", flush=True)
    lab.run(tab, "results.ipynb")
    book = tab.evaluate(f"{NOTEBOOK}.model.toJSON()")
    for cell in book["cells"]:
        for output in cell["outputs"]:
            if output["output_type"] == "error" or "cannot be shown" in str(output):
                raise SystemExit(f"this cell failed:\n{cell['source']}\n{output}")
    return book


def open_untrusted(lab, tab, book):
    """Open a copy that Jupyter has not signed, as if somebody had sent it."""
    for cell in book["cells"]:
        cell["metadata"] = {}
    book["metadata"]["title"] = "a copy"
    (lab.folder / "copy.ipynb").write_text(json.dumps(book), "utf-8")
    tab.goto(f"{lab.url}lab/workspaces/copy/tree/copy.ipynb")
    tab.wait_for_selector(".jp-RenderedHTML")
    tab.evaluate("jupyterapp.shell.collapseLeft()")


def capture_cells(tab, cells):
    """Return an image of each cell that has a name. Screenshots are slow, so cells share them."""
    images = {}
    screen = None
    for index, (name, _) in enumerate(cells):
        if not name:
            continue
        cell = f"{NOTEBOOK}.content.widgets[{index}].node"
        get_box = f"{cell}.getBoundingClientRect().toJSON()"
        if screen is None or tab.evaluate(get_box)["bottom"] > WINDOW["height"] - STATUS_BAR_HEIGHT:
            print(f"taking a screenshot from {name} on", flush=True)
            tab.evaluate(f"{cell}.scrollIntoView()")
            screen = Image.open(BytesIO(tab.screenshot()))
        box = tab.evaluate(get_box)
        images[name] = screen.crop(
            [SCALE * box[side] for side in ("left", "top", "right", "bottom")]
        )
    return images


def save_published(images, receipt_html):
    for name, theme in PUBLISHED.items():
        images[theme][name].save(readme_picture.PICTURE.with_stem(name), optimize=True)
    readme_picture.add_description(receipt_html)


def copy_market_plot():
    """Save the plot that the notebook on markets holds, so `make notebooks` must run first."""
    book = json.loads((readme_picture.ROOT / "notebooks/07_a_market.ipynb").read_bytes())
    outputs = [output for cell in book["cells"] for output in cell.get("outputs", ())]
    [plot] = [each["data"]["image/png"] for each in outputs if "image/png" in each.get("data", ())]
    readme_picture.PICTURE.with_stem("market").write_bytes(b64decode(plot))


def save_side_by_side(images, folder):
    folder.mkdir(parents=True, exist_ok=True)
    for name in images["light"]:
        row = [by_name[name] for by_name in images.values()]
        width = max(image.width for image in row)
        sheet = Image.new("RGB", (width * len(row), max(image.height for image in row)), "grey")
        for index, image in enumerate(row):
            sheet.paste(image, (index * width, 0))
        sheet.save(folder / f"{name}.png")


def main(folder):
    from playwright.sync_api import sync_playwright

    copy_market_plot()
    cells = read_cells(wants_all=folder is not None)
    with (
        tempfile.TemporaryDirectory() as home,
        jupyter_lab.running(Path(home), hub=False) as lab,
        sync_playwright() as playwright,
    ):
        browser = playwright.chromium.launch(executable_path=shutil.which("chromium"), args=FLAGS)
        tab = browser.new_page(
            viewport={"width": WINDOW["width"], "height": 300}, device_scale_factor=SCALE
        )
        tab.set_default_timeout(PATIENCE)
        book = run_notebook(lab, tab, cells)
        tab.set_viewport_size(WINDOW)  # only now, since a large window slows the cells down
        images = {"light": capture_cells(tab, cells)}
        lab.theme(tab, dark=True)
        images["dark"] = capture_cells(tab, cells)
        [receipt] = book["cells"][[name for name, _ in cells].index("receipt")]["outputs"]
        save_published(images, "".join(receipt["data"]["text/html"]))
        if folder:
            open_untrusted(lab, tab, book)
            lab.theme(tab, dark=False)
            images["untrusted"] = capture_cells(tab, cells)
            save_side_by_side(images, folder)
            shutil.copy(lab.folder / "copy.ipynb", folder / "results.ipynb")


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--all", type=Path, metavar="FOLDER")
    main(parser.parse_args().all)
