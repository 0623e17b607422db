"""One function decides whose code a module is."""

import ast
import re
import sysconfig
from importlib.util import find_spec
from pathlib import Path

import pytest

from grail.runtime import code_origin
from grail.runtime.code_origin import Origin, find_origin, list_packages

SDK = Path(code_origin.__file__).parents[1]
STDLIB = sysconfig.get_path("stdlib")


@pytest.mark.parametrize(
    ("module", "file", "origin"),
    [
        ("__main__", "", Origin.AUTHOR),
        (None, "<string>", Origin.AUTHOR),
        ("token", "/project/token.py", Origin.AUTHOR),
        ("grail_shop", "/project/grail_shop.py", Origin.AUTHOR),
        ("book.helpers", "/venv/site-packages/book/helpers.py", Origin.AUTHOR),
        ("bookkeeping", "/venv/site-packages/bookkeeping.py", Origin.LIBRARY),
        ("numpy", "/usr/dist-packages/numpy/__init__.py", Origin.LIBRARY),
        ("numpy", r"C:\venv\Lib\site-packages\numpy\__init__.py", Origin.LIBRARY),
        ("numpy", f"{STDLIB}/site-packages/numpy/__init__.py", Origin.LIBRARY),
        ("token", f"{STDLIB}/token.py", Origin.STANDARD_LIBRARY),
        ("abc", "<frozen abc>", Origin.STANDARD_LIBRARY),
        ("builtins", "", Origin.BUILT_IN),
        ("grail", "", Origin.OTHER_SDK),
        (
            "grail.contract.datatypes.values",
            "/site-packages/grail/contract/values.py",
            Origin.COMPILER,
        ),
        ("grail.apps.pool.rules", "/site-packages/grail/apps/pool/rules.py", Origin.SHIPPED_APP),
    ],
)
def test_the_origin_of_a_module(module, file, origin):
    assert find_origin(module, file, list_packages(["book.app", "grail.apps.pool"])) is origin


MODULE_NAME = re.compile(r"grail(_devnet)?(\.\w*)*|.*\b(site|dist)-packages\W?")
STRING_TESTS = {"startswith", "endswith", "removeprefix", "match", "fullmatch"}

OTHER_PURPOSES = {
    # These recognise one particular module of ours, and do not ask whose code something is.
    "cli.py": {"grail_devnet.cli"},
    "commands/shared_options.py": {"grail.connection.connection"},
    "contract/datatypes/declarations/type_hints.py": {"grail"},
    "verification/objects.py": {"grail"},
}


def find_compared_module_names(text):
    """Return the names of our modules that a source compares with, or keeps in a constant."""
    operands = []
    for node in ast.walk(ast.parse(text)):
        match node:
            case ast.Compare():
                operands += [node.left, *node.comparators]
            case ast.Call(func=ast.Attribute(attr=method)) if method in STRING_TESTS:
                operands += node.args
            case ast.Tuple() | ast.Set():  # a list with "grail" is a command line
                operands += node.elts
            case ast.MatchValue():
                operands.append(node.value)
            case ast.Assign(targets=[ast.Name(id=name)]) if name.isupper():
                operands.append(node.value)
    strings = (str(node.value) for node in operands if isinstance(node, ast.Constant))
    return set(filter(MODULE_NAME.fullmatch, strings))


@pytest.mark.parametrize(
    "text",
    [
        'kind.__module__.startswith("grail.contract.")',
        'name.partition(".")[0] == "grail"',
        'packages = "numpy", "grail_devnet."',
        '_PREFIX = "grail.zk."',
        '"site-packages" in file',
    ],
)
def test_a_decision_by_module_name_is_found(text):
    assert find_compared_module_names(text)


def test_no_other_file_decides_by_module_name():
    """Ask `find_origin`, or `contract/reflection/source.py`, which builds on it."""
    compared = {}
    for path in SDK.rglob("*.py"):
        name = path.relative_to(SDK).as_posix()
        text = path.read_text(encoding="utf-8")
        # The first three look up the modules from which names are imported.
        is_exempt = name in {
            "__init__.py",
            "storage/old_pickles.py",
            "storage/pickles.py",
            "runtime/code_origin.py",
        }
        if not is_exempt and re.search(r'"grail[\w.]*"|-packages', text):
            compared[name] = find_compared_module_names(text)
    assert {name: modules for name, modules in compared.items() if modules} == OTHER_PURPOSES


def test_each_module_that_is_recognised_by_name_exists():
    """After a move, a comparison with the old name would silently be false."""
    packages = {*code_origin._OUR_PACKAGES, code_origin._SIMULATOR_PACKAGE}
    for module in packages.union(*OTHER_PURPOSES.values()):
        assert find_spec(module).origin, module  # an old name has no file
