"""No test knows a local variable's name: with other names in all packages the unit tests stay green."""

from __future__ import annotations

import ast
import builtins
import os
import re
import shutil
import subprocess
import sys
from collections.abc import Iterator
from itertools import accumulate, pairwise
from pathlib import Path
from symtable import symtable

import pytest
from harness.scale import is_full_size, scale_cases

pytestmark = pytest.mark.nightly

ROOT = Path(__file__).resolve().parents[2]
PACKAGES = ("sdk", "enclave", "devnet")
LEFT_OUT = shutil.ignore_patterns(
    ".git", ".venv", ".tools", ".cache", ".*_cache", "target", "build"
)
NOT_FOR_A_COPY = (
    "grail_host/test_aws_machine.py",  # its sandbox lacks the installed checkout
    "test_dockerfile.py",  # asks git
    "test_readme.py::test_lines_of_the_page_about_safe_apps_stand_in_the_apps",  # compares quotes
)
CAUGHT = ast.ExceptHandler | ast.MatchAs | ast.MatchStar


def outermost(node: ast.AST) -> Iterator[ast.AST]:
    """The functions and methods that stand in no other function."""
    for inner in ast.iter_child_nodes(node):
        if isinstance(inner, ast.FunctionDef | ast.AsyncFunctionDef):
            yield inner
        else:
            yield from outermost(inner)


def ends(node: ast.AST, text: bytes, starts: list[int]) -> Iterator[tuple[str, int]]:
    """The variables that a node names, each with the offset at which its name ends."""

    def after(pattern: str) -> int:
        return re.compile(rf"\b{pattern}\b".encode()).search(text, starts[node.lineno - 1]).end()

    match node:
        case ast.Name(id=name) | ast.MatchAs(name=name) | ast.MatchStar(name=name) if name:
            yield name, starts[node.end_lineno - 1] + node.end_col_offset
        case ast.ExceptHandler(name=str(name)):
            yield name, after(f"as {name}")
        case ast.Nonlocal(names=names):
            yield from ((name, after(name)) for name in names)


def renamed(source: str) -> tuple[str, int]:
    """The module with another name for each local variable, and how many there are.

    Parameters keep theirs, since a caller may use them. So do variables with the name of something
    else that their function may mean: a module's, Python's, that of an inner function or class.
    All other text stays, because pages quote lines of the apps.
    """
    tree, text, cuts, count = ast.parse(source), source.encode(), set(), 0
    starts = [0, *accumulate(map(len, text.splitlines(keepends=True)))]
    others = {"__tracebackhide__", *dir(builtins), *symtable(source, "", "exec").get_identifiers()}
    for function in outermost(tree):
        nodes = list(ast.walk(function))[1:]
        if any(isinstance(node, ast.ClassDef) for node in nodes):
            continue
        caught = [node for node in nodes if isinstance(node, CAUGHT)]
        names = {n.id for n in nodes if isinstance(n, ast.Name) and isinstance(n.ctx, ast.Store)}
        names |= {node.name for node in caught if node.name}
        names -= others
        for node in nodes:
            match node:
                case (
                    ast.arg(arg=name) | ast.FunctionDef(name=name) | ast.AsyncFunctionDef(name=name)
                ):
                    names.discard(name)
                case ast.alias(name=name, asname=known):
                    names.discard(known or name)
        uses = [use for node in nodes for use in ends(node, text, starts)]
        cuts |= {end for name, end in uses if name in names}
        count += len(names)
    parts = (text[a:b] for a, b in pairwise([0, *sorted(cuts), len(text)]))
    return b"_renamed".join(parts).decode(), count


def test_with_other_names_for_all_local_variables_the_unit_tests_pass(tmp_path: Path) -> None:
    """A test that copies source text, or looks for a variable, fails here."""
    tree = tmp_path / "tree"
    shutil.copytree(ROOT, tree, ignore=LEFT_OUT, symlinks=True)
    count = 0
    for package in PACKAGES:
        for path in (tree / package).rglob("*.py"):
            text, found = renamed(path.read_text())
            path.write_text(text)
            count += found
    assert count > 5_000
    # The crate is not renamed: with a copy of it cargo would build all anew, for minutes.
    shutil.rmtree(tree / "sdk" / "native")
    (tree / "sdk" / "native").symlink_to(ROOT / "sdk" / "native")
    (tmp_path / "shared").symlink_to(ROOT.parent / "shared")  # the published vectors
    marks = "not slow and not containers and not nightly"  # as `make test test-medium`
    command = [sys.executable, "-m", "pytest", "-q", "-p", "no:cacheprovider", "-m", marks]
    command += [f"--deselect=tests/{each}" for each in NOT_FOR_A_COPY]
    if not is_full_size():
        files = sorted(tree.glob("tests/grail*/**/test_*.py"))
        command += scale_cases(files, minimum=8)
    paths = os.pathsep.join(str(tree / package) for package in PACKAGES)
    environment = {**os.environ, "PYTHONPATH": paths}
    subprocess.run(command, cwd=tree, env=environment, check=True)
