"""Builds the style sheet of one output from the files in `css/`.

Each output carries its own rules, since it may be the only one on its page. It includes `base.css`,
and each file whose name it uses as an element or a class.

The rules of all outputs apply to the whole notebook, in any order. So a rule that overrides one of
another file needs a more specific selector.
"""

from __future__ import annotations

import re
import zlib
from collections.abc import Mapping
from functools import cache
from pathlib import Path

_FOLDER = Path(__file__).parent


def build_style_sheet(html: str) -> str:
    """Return the minified rules that this markup uses."""
    # Text cannot match these patterns, since its brackets and quotes are escaped.
    names = set(re.findall(r"<(\w+)", html))
    for classes in re.findall(r' class="([^"]*)"', html):
        names.update(classes.split())
    groups = _read_groups()
    rules = "".join(groups[name] for name in ["base", *sorted(names & groups.keys())])
    # `:not(#_)` has the specificity of an id, so the rules outrank those of the editor.
    return f".{compute_root_class()}:not(#_){{{rules}}}"


@cache
def compute_root_class() -> str:
    """Return the class of an output's root element.

    It depends on the rules, so outputs that another version saved cannot restyle new ones.
    """
    checksum = zlib.crc32("".join(_read_groups().values()).encode())
    return f"grail-{checksum:08x}"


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
