"""Replaces the inline SVG pictures in a notebook's outputs with PNG images, using Chromium.

GitHub and untrusted notebooks strip inline SVG. They also prefer an output's HTML to its image,
so each image becomes an output of its own.
"""

from __future__ import annotations

import base64
import html
import os
import re
import shutil
import subprocess
import tempfile
from collections.abc import Callable
from io import BytesIO
from pathlib import Path
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    import nbformat

PICTURE_START = r'<i class="unseen">a picture[^<]*</i><div hidden="hidden"[^>]*>'
CURVE_START = r'<div hidden="hidden">(?=<svg class="chart"[^>]* in reserve by )'
"""The notebooks' text explains an exchange's curve. Other small charts stay in their cards."""

INLINE_PICTURE = re.compile(rf"(?:{PICTURE_START}|{CURVE_START})(<svg.*?</svg>)</div>", re.DOTALL)
FINGERPRINT = "picture"
"""The key in an image's metadata that identifies the SVG from which it was rendered."""

SCALE = 2
MARGIN = 8
CURVE_SIZE = (400, 100)
FLAGS = (
    *("--headless", "--disable-gpu", "--no-first-run", "--disable-sync", "--hide-scrollbars"),
    *("--disable-background-networking", "--disable-component-update"),
    f"--force-device-scale-factor={SCALE}",
)


def has_inline_pictures(book: dict) -> bool:
    """Whether an output of a notebook, or of its JSON, has a picture that viewers would strip."""
    outputs = [output for cell in book["cells"] for output in cell.get("outputs", [])]
    markups = ["".join(output.get("data", {}).get("text/html", "")) for output in outputs]
    return any(map(INLINE_PICTURE.search, markups))


def replace_inline_pictures(book: nbformat.NotebookNode, fingerprint: Callable[[str], str]) -> None:
    """Move each inline picture into an image below its output."""
    import nbformat

    for cell in book.cells:
        if cell.cell_type != "code":
            continue
        outputs = []
        for output in cell.outputs:
            outputs.append(output)
            markup = output.get("data", {}).get("text/html", "")
            for svg in INLINE_PICTURE.findall(markup):
                output.data["text/html"] = INLINE_PICTURE.sub("", markup)
                style = re.search(r"<style>.*?</style>", markup)[0]
                png, width = render_png(style, svg)
                label = html.unescape(re.search(r'aria-label="([^"]*)"', svg)[1])
                data = {"image/png": base64.b64encode(png).decode(), "text/plain": label}
                metadata = {"image/png": {"width": width}, FINGERPRINT: fingerprint(svg)}
                outputs.append(nbformat.v4.new_output("display_data", data, metadata=metadata))
        cell.outputs = outputs


def render_png(style: str, svg: str) -> tuple[bytes, int]:
    """Return a picture on white, and its width in CSS pixels."""
    from PIL import Image

    chromium = shutil.which("chromium") or shutil.which("google-chrome")
    if chromium is None:
        raise SystemExit("storing a notebook's pictures needs Chromium: run `.ci/setup browser`")
    view_box = re.match(r'<svg[^>]* viewBox="0 0 (\d+) (\d+)"', svg)
    size = view_box.groups() if view_box else CURVE_SIZE  # a curve stretches to fill its card
    width, height = (int(length) + 2 * MARGIN for length in size)
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as folder:
        page = Path(folder, "picture.html")
        root_class = re.search(r"grail-\w+", style)[0]
        unframed = f"margin:{MARGIN}px;border:0;max-width:none;width:{size[0]}px"
        body = f'<body class="{root_class}" style="{unframed}">{style}{svg}'
        page.write_text(f'<!doctype html><meta charset="utf-8">{body}', "utf-8")
        screenshot = Path(folder, "picture.png")
        options = [f"--user-data-dir={folder}", f"--screenshot={screenshot}"]
        options.append(f"--window-size={width},{height + 200}")  # the window includes its toolbar
        if os.geteuid() == 0:
            options.append("--no-sandbox")
        subprocess.run([chromium, *FLAGS, *options, page.as_uri()], check=True, capture_output=True)
        with Image.open(screenshot) as image:
            cropped = image.convert("RGB").crop((0, 0, SCALE * width, SCALE * height))
    png = BytesIO()
    cropped.quantize(256).save(png, "PNG", optimize=True)
    return png.getvalue(), width
