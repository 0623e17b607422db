"""Writes docs/reference/names.txt: each name that the reference lists, with its public members."""

import inspect
import runpy
import sys
from importlib import import_module
from pathlib import Path

DOCS = Path(__file__).resolve().parents[1] / "docs"
FILE = DOCS / "reference" / "names.txt"
INTERNAL = {"ABI", "define_wire", "missing_operator", "record_definitions"}
"""Members that our own packages share. The site does not show them, and they may change."""


def listed():
    """The objects of the reference by their full names."""
    names = runpy.run_path(str(DOCS / "extensions" / "contents.py"))["listed"]()
    return {f"{module}.{name}": getattr(import_module(module), name) for module, name in names}


def members(found, others):
    """The public members of a class, but for those of its bases among `others`."""
    bases = [each for each in getattr(found, "__mro__", ()) if each.__module__.startswith("grail")]
    shown = {base for each in bases[1:] if id(each) in others for base in each.__mro__}
    own = [each for each in bases if each not in shown]
    names = {name for each in own for name in (*vars(each), *inspect.get_annotations(each))}
    return sorted(name for name in names - INTERNAL if not name.startswith("_"))


def lines():
    found = listed()
    others = {*map(id, found.values())}
    return [
        line
        for name in sorted(found)
        for line in (name, *(f"    .{member}" for member in members(found[name], others)))
    ]


if __name__ == "__main__":
    del sys.path[0]  # beside a script in this folder, `tests/grail` would stand for `grail`
    FILE.write_text("\n".join([*lines(), ""]))
