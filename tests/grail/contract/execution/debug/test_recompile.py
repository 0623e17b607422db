"""A function compiles to the same code without the rest of its file."""

import ast
import inspect
from pathlib import Path
from unittest.mock import patch

import pytest

from grail.contract.execution.debug import recompile
from grail.contract.reflection.instructions import iter_code_objects
from grail.contract.reflection.source_match import parse_text
from grail.examples.apps import uniswap_v2

TRICKY = """
"A docstring."
from __future__ import annotations
try:
    import math
except ImportError:
    pass
SIZE = 1; import os

def one_line(n): return math.isqrt(n) + os.getpid()

class Outer[T]:
    def private(self):
        return self.__secret, super().private(), T

    if SIZE:
        @staticmethod
        def conditional():
            return "é", [n for n in range(SIZE)]

    class Inner:
        def nested(self, n):
            def closure():
                return n
            return closure

def make(limit):
    class Local:
        def check(self, n):
            assert n < limit
    return Local
"""
GALLERY_FILE = Path(uniswap_v2.__file__)


def list_functions(text):
    module = compile(text, "app.py", "exec", dont_inherit=True)
    functions = (code for code in iter_code_objects(module) if code.co_flags & inspect.CO_NEWLOCALS)
    return [code for code in functions if code.co_name.isidentifier() and "__" not in code.co_name]


@pytest.mark.parametrize(
    "text",
    [TRICKY, TRICKY.replace("\n", "\r\n"), GALLERY_FILE.read_text(encoding="utf-8")],
    ids=["tricky", "windows", "gallery"],
)
def test_an_unchanged_function_compiles_to_its_own_code(text):
    functions = list_functions(text)
    assert len(functions) >= 7
    for code in functions:
        assert recompile.recompile_function(code, text, lambda _: None, None) == code


def test_only_the_function_is_compiled_and_the_shared_tree_stays_unchanged():
    [code] = [code for code in list_functions(TRICKY) if code.co_name == "private"]
    tree = ast.dump(parse_text(TRICKY))

    def drop_result(function):
        function.body[0].value = None

    with patch.object(recompile, "compile_module", wraps=recompile.compile_module) as compiled:
        assert recompile.recompile_function(code, TRICKY, drop_result, None) != code

    nodes = ast.walk(compiled.call_args.args[0])
    assert [node.name for node in nodes if isinstance(node, ast.FunctionDef)] == ["private"]
    assert ast.dump(parse_text(TRICKY)) == tree
