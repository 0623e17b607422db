"""Writes docs/reference/names.txt: the names and members that later versions must keep.

A name of the API reference is promised if a release has offered it, if `grail` exports it, or if
the manual uses it. A member of a class is promised if a release has offered it, or if the manual
uses it. So a new helper method does not become a promise because it lacks an underscore.
"""

import ast
import inspect
import json
import re
import runpy
import textwrap
from collections import defaultdict
from importlib import import_module
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
DOCS = ROOT / "docs"
FILE = DOCS / "reference" / "names.txt"
INTERNAL = {"ABI", "define_wire", "missing_operator", "record_definitions"}
"""Members that our own packages share. The site does not show them, and they may change."""

MANUAL = (
    "README.md",
    "docs/*.md",
    "docs/tutorials/*.md",
    "docs/how-to/*.md",
    "docs/reference/*.md",
    "docs/explanation/*.md",
    "docs/internals/*.md",
    "examples/**/*.py",
    "notebooks/**/*.ipynb",
    "sdk/grail/starter/*.*",
)
"""The pages and programs for users, without the API reference, which only lists names."""

CODE = re.compile(r"^ *```.*?^ *```|`[^`\n]+`|^ {4}[^\n]*", re.MULTILINE | re.DOTALL)
MEMBER = re.compile(r"(?<=[.`])\w+|\w+(?==[^=])|(?<=def )\w+")
"""An attribute, a quoted name, a keyword argument, or a method that an app overrides."""


def extract_code(markdown):
    return "\n".join(CODE.findall(markdown))


def read_code(path):
    """Return the code in a page, a notebook or a program."""
    text = path.read_text(encoding="utf-8")
    if path.suffix == ".ipynb":
        cells = [(cell["cell_type"], "".join(cell["source"])) for cell in json.loads(text)["cells"]]
        return "\n".join(body if kind == "code" else extract_code(body) for kind, body in cells)
    return extract_code(text) if path.suffix == ".md" else text


class Promises:
    """Decides what is promised. `surfaces` are the releases' records, and `code` is the manual's.

    The manual has no types, so its `.total` counts for each class with such a member.
    """

    def __init__(self, surfaces, code):
        self._released = {name for surface in surfaces for name in surface}
        # By the last name, so that a class keeps its promises when it moves.
        self._released_members = defaultdict(set)
        for surface in surfaces:
            for name, entry in surface.items():
                self._released_members[name.partition(":")[2]].update(entry.get("members", ()))
        self._used_words = set(re.findall(r"\w+", code))
        self._used_members = set(MEMBER.findall(code))

    @classmethod
    def from_checkout(cls):
        records = ROOT.glob("tests/released/records/*/surface.json")
        surfaces = [json.loads(path.read_text(encoding="utf-8"))["python"] for path in records]
        pages = [path for pattern in MANUAL for path in ROOT.glob(pattern) if path.is_file()]
        return cls(surfaces, "\n".join(map(read_code, pages)))

    def find_promised_name(self, module, name, *, is_exported):
        """Return the full name under which an object is promised, or None."""
        if f"{module}:{name}" in self._released:
            return f"{module}.{name}"
        if is_exported:
            return f"grail.{name}"  # its module may still change
        if name in self._released_members or name in self._used_words:
            return f"{module}.{name}"
        return None

    def has_member(self, class_name, member):
        return member in self._released_members.get(class_name, ()) or member in self._used_members


def listed():
    """The objects of the reference by their full names."""
    names = runpy.run_path(str(DOCS / "extensions" / "contents.py"))["listed"]()
    return {f"{module}.{name}": getattr(import_module(module), name) for module, name in names}


def list_declared_methods(cls):
    """The methods that a class gets from its `__getattr__`, and declares for type checkers."""
    if "__getattr__" not in vars(cls):
        return []
    [definition] = ast.parse(textwrap.dedent(inspect.getsource(cls))).body
    return [
        method.name
        for block in definition.body
        if isinstance(block, ast.If) and ast.unparse(block.test) == "TYPE_CHECKING"
        for method in block.body
        if isinstance(method, ast.FunctionDef)
    ]


def members(found, others):
    """The public members of a class, but for those of its bases among `others`."""
    bases = [each for each in getattr(found, "__mro__", ()) if each.__module__.startswith("grail")]
    shown = {base for each in bases[1:] if id(each) in others for base in each.__mro__}
    own = [each for each in bases if each not in shown]
    names = {name for each in own for name in (*vars(each), *inspect.get_annotations(each))}
    names.update(name for each in own for name in list_declared_methods(each))
    return sorted(name for name in names - INTERNAL if not name.startswith("_"))


def lines():
    grail = import_module("grail")
    promises = Promises.from_checkout()
    promised = {}
    for full_name, value in listed().items():
        module, _, name = full_name.rpartition(".")
        is_exported = name in grail.__all__ and getattr(grail, name) is value
        if promised_name := promises.find_promised_name(module, name, is_exported=is_exported):
            promised[promised_name] = value
    others = {*map(id, promised.values())}
    output = []
    for full_name in sorted(promised):
        output.append(full_name)
        name = full_name.rpartition(".")[2]
        public = members(promised[full_name], others)
        output += [f"    .{member}" for member in public if promises.has_member(name, member)]
    return output


if __name__ == "__main__":
    FILE.write_text("\n".join([*lines(), ""]), encoding="utf-8")
