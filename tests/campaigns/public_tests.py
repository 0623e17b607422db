"""Finds the tests of a release that use only what the release offered to users.

A test is public unless it, or anything that it names in its file or in a helper module, imports a
name that the release's surface.json lacks, or reads a private attribute. Fixtures of a
`conftest.py` and the modules in `HARNESS` only set the stage, and may use anything.
"""

from __future__ import annotations

import ast
from collections.abc import Collection, Iterator
from functools import cache
from hashlib import sha256
from pathlib import Path

HELPERS = ("tests", "tests/support", "tests/scripts", "tests/campaigns", "benchmarks")
HARNESS = {"shell", "sample_size", "notebook_run", "notebook_pictures", "waiting"}

INSIDE = {"session", "inner", "portal", "world"}
"""Attributes without an underscore that lead into the SDK's own objects."""


class Private(Exception):
    """A test uses something that was not offered."""


@cache
def definitions(path: Path) -> dict[str, list[ast.stmt]]:
    """The top-level statements of a module, by the names that they bind."""
    found = {}
    for statement in ast.parse(path.read_text()).body:
        if isinstance(statement, ast.Import | ast.ImportFrom):
            names = [(each.asname or each.name).partition(".")[0] for each in statement.names]
        elif isinstance(statement, ast.FunctionDef | ast.AsyncFunctionDef | ast.ClassDef):
            is_autouse = "autouse=True" in "".join(map(ast.unparse, statement.decorator_list))
            names = [statement.name, *["pytestmark"] * is_autouse]  # every test has both
        else:
            stored = (each for each in ast.walk(statement) if isinstance(each, ast.Name))
            names = [each.id for each in stored if isinstance(each.ctx, ast.Store)]
        for name in names:
            found.setdefault(name, []).append(statement)
    return found


dump = cache(ast.dump)


@cache
def mentions(statement: ast.stmt) -> tuple[set[tuple[str, str]], list[ast.stmt]]:
    """The names in a statement, each with the attribute that is read of it; and its imports."""
    attributes, names, imports = {}, set(), []
    for node in ast.walk(statement):
        if isinstance(node, ast.Attribute):
            attributes[node.value] = node.attr
            is_own = isinstance(node.value, ast.Name) and node.value.id in {"self", "cls"}
            is_hidden = node.attr.startswith("_") and not node.attr.endswith("_")
            if not is_own and (is_hidden or node.attr in INSIDE):
                raise Private
        elif isinstance(node, ast.Name):
            names.add((node.id, attributes.get(node, "")))
        elif isinstance(node, ast.arg):  # it may be a fixture
            names.add((node.arg, ""))
        elif isinstance(node, ast.Import | ast.ImportFrom):
            imports.append(node)
    return names, imports


class Reader:
    """Follows the names in the tests below `root`. `offered` has `module` and `module:name`."""

    def __init__(self, root: Path, offered: Collection[str]) -> None:
        self.root, self.offered = root, offered

    def public(self, path: Path) -> Iterator[tuple[str, str]]:
        """The public tests of a file, each with a hash of all the code that it uses."""
        for name in definitions(path):
            if name.startswith("test_"):
                used = {}
                try:
                    for each in (name, "pytestmark"):
                        self._follow(path, each, "", used)
                except Private:
                    continue
                code = sorted({text for texts in used.values() for text in texts})
                yield name, sha256("".join(code).encode()).hexdigest()

    def _follow(self, path: Path, name: str, attribute: str, used: dict) -> None:
        if (path, name, attribute) in used:
            return
        code = used[path, name, attribute] = []
        for statement in definitions(path).get(name, ()):
            if isinstance(statement, ast.Import | ast.ImportFrom):
                for alias in statement.names:
                    if (alias.asname or alias.name).partition(".")[0] == name:
                        self._imported(statement, alias, attribute, used)
            else:
                code.append(dump(statement))
                self._statement(path, statement, used)

    def _statement(self, path: Path, statement: ast.stmt, used: dict) -> None:
        names, imports = mentions(statement)
        for name, attribute in names:
            self._follow(path, name, attribute, used)
        for node in imports:
            for alias in node.names:
                self._imported(node, alias, "", used)

    def _imported(self, statement: ast.stmt, alias: ast.alias, attribute: str, used: dict) -> None:
        if isinstance(statement, ast.Import):
            module, name = alias.name, attribute
        else:
            module, name = statement.module or "", alias.name
            if (self.root / "tests/support" / module / f"{name}.py").exists():
                module, name = f"{module}.{name}", attribute
        if module.startswith("grail"):
            forms = f"{module}:{name}", f"grail:{name}", f"{module}.{name}:{attribute}"
            if alias.name != "grail" and not any(each in self.offered for each in forms):
                raise Private
        elif module.rpartition(".")[2] not in HARNESS:
            for folder in HELPERS:
                if (helper := self.root / folder / f"{module.replace('.', '/')}.py").exists():
                    for each in [name] if name else definitions(helper):
                        self._follow(helper, each, "", used)
