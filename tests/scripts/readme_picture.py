"""Ties the README's picture of a receipt to the README's code.

`notebook_screenshots.py` takes the picture. The file also stores the text that it shows, and a test
compares that with today's receipt.
"""

from __future__ import annotations

import re
import zlib
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
PICTURE = ROOT / "docs" / "static" / "receipt.png"


def description(receipt_html):
    """A PNG chunk with the receipt's text up to its folded coins.

    The fee is left out, because the size of a transaction can differ by a byte between runs.
    """
    html = re.sub(r"<style.*?</style>|<details.*", "", receipt_html, flags=re.DOTALL)
    words = " ".join(re.sub(r"<[^>]*>", " ", html).split())
    words = re.sub(r"[\d,]+ sats fee", "fee", words)
    body = b"iTXtDescription\0\0\0\0\0" + words.encode()
    return (len(body) - 4).to_bytes(4) + body + zlib.crc32(body).to_bytes(4)


def add_description(receipt_html):
    png = PICTURE.read_bytes()
    end = -12  # the chunk IEND
    PICTURE.write_bytes(png[:end] + description(receipt_html) + png[end:])


def read_code():
    readme = (ROOT / "README.md").read_text()
    return "\n".join(re.findall(r"```python\n(.*?)```", readme, re.DOTALL))


def run():
    """The names that the README's code leaves."""
    names = {}
    exec(compile(read_code(), "README.md", "exec", dont_inherit=True), names)
    return names
