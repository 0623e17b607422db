"""Writes docs/reference/names.txt: the names and members that later versions must keep.

A name of the API reference is promised if the manual uses it, or if a promised call returns it. A
member of a class is promised if the manual uses it, or if the class is such a result and its
docstring names the member. So a helper method does not become a promise by lacking an underscore.
"""

import ast
import inspect
import json
import re
import runpy
import textwrap
from dataclasses import is_dataclass
from importlib import import_module
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
DOCS = ROOT / "docs"
FILE = DOCS / "reference" / "names.txt"
INTERNAL = {"ABI", "define_wire", "missing_operator", "record_definitions"}
"""Members that our own packages share. The site does not show them, and they may change."""

LANGUAGE_PACKAGES = ("grail.contract.app_class", "grail.contract.datatypes")
LANGUAGE_INTERNAL = {"argument", "field", "pool", "read"}
"""Internals of the app language. The manual uses these words for members of other classes."""

MANUAL = (
    "README.md",
    "docs/*.md",
    "docs/tutorials/*.md",
    "docs/how-to/*.md",
    "docs/reference/*.md",
    "docs/explanation/*.md",
    "examples/**/*.py",
    "notebooks/**/*.ipynb",
    "sdk/grail/starter/*.*",
)
"""The pages and programs for users, without the API reference, which only lists names."""

NOT_MANUAL = {"upgrade.md"}
"""The page that names what is gone."""

CODE = re.compile(r"^ *```.*?^ *```|`[^`\n]+`|^ {4}[^\n]*", re.MULTILINE | re.DOTALL)
MEMBER = re.compile(r"(?<=[.`])\w+|\w+(?==[^=])|(?<=def )\w+")
"""An attribute, a quoted name, a keyword argument, or a method that an app overrides."""
IMPORT = re.compile(r"from (grail[\w.]*) import (\([^)]*\)|[\w, ]+)")


def extract_code(markdown):
    return "\n".join(CODE.findall(markdown))


def read_code(path):
    """Return the code in a page, a notebook or a program."""
    text = path.read_text(encoding="utf-8")
    if path.suffix == ".ipynb":
        cells = [(cell["cell_type"], "".join(cell["source"])) for cell in json.loads(text)["cells"]]
        return "\n".join(body if kind == "code" else extract_code(body) for kind, body in cells)
    return extract_code(text) if path.suffix == ".md" else text


class Manual:
    """The names that the manual's code uses.

    The manual has no types, so its `.total` counts for each class with such a member.
    """

    def __init__(self, code):
        imports = {
            f"{module}.{name}"
            for module, names in IMPORT.findall(code)
            for name in re.findall(r"\w+", names)
        }
        self._names = imports | set(re.findall(r"\w+(?:\.\w+)+", code))
        self._names.update(re.findall(r"`(\w+)[`(]", code))
        self._words = set(re.findall(r"\w+", code))
        self._own_classes = set(re.findall(r"\bclass (\w+)", code))
        self._members = set(MEMBER.findall(code))

    @classmethod
    def from_checkout(cls):
        paths = [path for pattern in MANUAL for path in ROOT.glob(pattern)]
        pages = [path for path in paths if path.is_file() and path.name not in NOT_MANUAL]
        return cls("\n".join(map(read_code, pages)))

    def uses_name(self, full_name):
        """A bare word counts only if it cannot well be a variable or a class of the manual."""
        *_, module, name = full_name.split(".")
        is_own_class = name in self._own_classes
        if module == "grail" or "_" in name or (name[0].isupper() and not is_own_class):
            return name in self._words
        spellings = {full_name, f"{module}.{name}"}
        return bool(self._names & (spellings if is_own_class else {*spellings, name}))

    def uses_member(self, member):
        return member in self._members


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
    if own and own[0].__module__.startswith(LANGUAGE_PACKAGES) and not is_dataclass(found):
        names -= LANGUAGE_INTERNAL
    return sorted(name for name in names - INTERNAL if not name.startswith("_"))


def list_result_words(value):
    """The words in the type that a function or a property returns."""
    function = getattr(value, "fget", None) or getattr(value, "func", value)
    function = inspect.unwrap(function)
    return re.findall(r"\w+", str(getattr(function, "__annotations__", {}).get("return", "")))


def list_member_type_words(cls, member):
    """The words in the type of a field, or of a method's result."""
    field_types = (inspect.get_annotations(base).get(member, "") for base in cls.__mro__)
    words = re.findall(r"\w+", " ".join(map(str, field_types)))
    return words + list_result_words(inspect.getattr_static(cls, member, None))


def find_results(values, classes, manual):
    """The full names of the `classes` that `values` return, directly or through other results."""
    results = set()
    pending = list(values)
    while pending:
        value = pending.pop()
        if inspect.isclass(value):
            used_members = filter(manual.uses_member, members(value, ()))
            words = {word for name in used_members for word in list_member_type_words(value, name)}
        else:
            words = set(list_result_words(value))
        new_results = {name for name, cls in classes.items() if cls.__name__ in words} - results
        results |= new_results
        pending += [classes[name] for name in new_results]
    return results


def list_documented_members(cls):
    """The names that the docstrings of a class and its bases quote."""
    return re.findall(r"`(\w+)", "\n".join(base.__doc__ or "" for base in cls.__mro__))


def list_public_objects():
    """As `listed`, but what `grail` exports has that name, because its module may change."""
    grail = import_module("grail")
    objects = {}
    for full_name, value in listed().items():
        name = full_name.rpartition(".")[2]
        is_exported = name in dir(grail) and getattr(grail, name) is value
        objects[f"grail.{name}" if is_exported else full_name] = value
    return objects


def lines():
    manual = Manual.from_checkout()
    objects = list_public_objects()
    classes = {name: value for name, value in objects.items() if inspect.isclass(value)}
    used = set(filter(manual.uses_name, objects))
    results = find_results([objects[name] for name in used], classes, manual)
    others = {id(objects[name]) for name in used | results}
    output = []
    for name in sorted(used | results):
        documented = list_documented_members(objects[name]) if name in results else ()
        output.append(name)
        output += [
            f"    .{member}"
            for member in members(objects[name], others)
            if manual.uses_member(member) or member in documented
        ]
    return output


if __name__ == "__main__":
    FILE.write_text("\n".join([*lines(), ""]), encoding="utf-8")
