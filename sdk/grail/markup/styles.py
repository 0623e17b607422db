"""Builds the style sheet of one output from the files in `css/`.

Each output carries its own rules, since it may be the only one on its page. It includes `base.css`,
and each file whose name it uses as an element or a class.
"""

from __future__ import annotations

import re
import zlib
from collections.abc import Mapping
from functools import cache
from pathlib import Path

_FOLDER = Path(__file__).parent


def build_style_sheet(html: str) -> tuple[str, str]:
    """Return a class for the root of this markup, and the minified rules that it uses."""
    # Text cannot match these patterns, since its brackets and quotes are escaped.
    names = set(re.findall(r"<(\w+)", html))
    for classes in re.findall(r' class="([^"]*)"', html):
        names.update(classes.split())
    groups = _read_groups()
    rules = "".join(groups[name] for name in ["base", *sorted(names & groups.keys())])
    # Style sheets apply to the whole notebook. With a shared class, each card would match the rules
    # of all others: a browser would take minutes for fifty cards, and saved outputs of another
    # version would restyle new ones.
    root_class = f"grail-{zlib.crc32((rules + html).encode()):08x}"
    # `:not(#_)` has the specificity of an id, so the rules outrank those of the editor.
    return root_class, f".{root_class}:not(#_){{{rules}}}"


def read_embedded_rules() -> str:
    """Return the rules for results inside another page, whose root has the class `grail`."""
    return (_FOLDER / "embedded.css").read_text("utf-8")


@cache
def _read_groups() -> Mapping[str, str]:
    paths = sorted((_FOLDER / "css").glob("*.css"))
    return {path.stem: _minify(path.read_text("utf-8")) for path in paths}


def _minify(css: str) -> str:
    """Remove comments and needless spaces. It is meant for our own files, not for any CSS."""
    css = re.sub(r"/\*.*?\*/", "", css, flags=re.DOTALL)
    css = re.sub(r" ?([{};,>]) ?", r"\1", " ".join(css.split()))
    return css.replace(": ", ":").replace(";}", "}")
