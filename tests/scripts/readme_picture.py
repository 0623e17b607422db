"""Draws the README's picture: the receipt of the README's own code, as a notebook shows it.

    .ci/setup browser && .venv/bin/python tests/scripts/readme_picture.py

The file also stores the text that it shows, and a test compares that with today's receipt.
"""

from __future__ import annotations

import re
import shutil
import zlib
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
PICTURE = ROOT / "docs" / "static" / "receipt.png"
CARD = """<!doctype html>
<style>.facts {{ display: none !important }}</style>
<body style="margin: 0; font: 13px sans-serif; color: black">
<div id="card" style="width: 568px; padding: 4px 16px 12px; border-radius: 10px; background: white">{}</div>
"""
"""The card has its own background, so the picture can be read on a dark page too."""


def description(receipt):
    """A PNG chunk with the receipt's text up to its folded coins.

    The fee is left out, because the size of a transaction can differ by a byte between runs.
    """
    html = re.sub(r"<style.*?</style>|<details.*", "", receipt._repr_html_(), flags=re.DOTALL)
    words = " ".join(re.sub(r"<[^>]*>", " ", html).split())
    words = re.sub(r"[\d,]+ sats fee", "fee", words)
    body = b"iTXtDescription\0\0\0\0\0" + f"{words}; {receipt.signers} signed".encode()
    return (len(body) - 4).to_bytes(4) + body + zlib.crc32(body).to_bytes(4)


def draw(receipt):
    from playwright.sync_api import sync_playwright

    with sync_playwright() as playwright:
        browser = playwright.chromium.launch(executable_path=shutil.which("chromium"))
        tab = browser.new_page(device_scale_factor=2)
        tab.set_content(CARD.format(receipt._repr_html_()))
        shot = tab.locator("#card").screenshot(omit_background=True)
    end = -12  # the chunk IEND
    PICTURE.write_bytes(shot[:end] + description(receipt) + shot[end:])


def run():
    """The names that the README's code leaves."""
    blocks = re.findall(r"```python\n(.*?)```", (ROOT / "README.md").read_text(), re.DOTALL)
    code, names = "\n".join(blocks), {}
    exec(compile(code, "README.md", "exec", dont_inherit=True), names)
    return names


if __name__ == "__main__":
    names = run()
    with names["net"]:
        draw(names["receipt"])
