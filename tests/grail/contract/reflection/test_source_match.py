"""A text counts as a function's source only if it compiles to that function."""

import ast
import inspect
import re
import statistics
import textwrap
from pathlib import Path

import pytest

import grail
from grail.contract.reflection.instructions import iter_code_objects
from grail.contract.reflection.source_match import get_first_line, match_source


def compile_functions(text):
    codes = iter_code_objects(compile(text, "app.py", "exec"))
    functions = (code for code in codes if code.co_flags & inspect.CO_NEWLOCALS)
    return [code for code in functions if re.fullmatch(r"(?!__annotate)\w+|<lambda>", code.co_name)]


@pytest.mark.parametrize("module", [statistics, textwrap])
def test_each_function_is_found_after_its_lines_have_moved(module):
    text = inspect.getsource(module)
    for code in compile_functions(text):
        assert match_source(code, text).relocated is None
        moved = match_source(code, "\n" + text)
        assert moved.relocated.co_qualname == code.co_qualname
        assert get_first_line(moved.tree) == code.co_firstlineno + 1


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ("return a is True", "return a == True"),
        ("return 1", "return True"),
        ("return 'a b'", "return 'a  b'"),
        ("return a.x", "return a.y"),
        ("return lambda: 1", "return lambda: 2"),
        ("return a(x=1)", "return a(y=1)"),
        ("a()\n try: b()\n except E: pass", "try: a(); b()\n except E: pass"),
        ("return a", "return ("),
    ],
)
def test_an_edited_function_has_no_match(old, new):
    code = compile_functions(f"def f(a):\n {old}")[0]
    assert match_source(code, f"def f(a):\n {new}") is None


def test_lambdas_on_one_line_are_told_apart():
    text = "T = [lambda: 1, lambda a: a is True, lambda: lambda: 2]"
    trees = [match_source(code, text).tree for code in compile_functions(text)]
    assert [ast.unparse(tree.body) for tree in trees] == ["1", "a is True", "lambda: 2", "2"]


def test_a_cell_matches_although_its_import_was_compiled_separately():
    function = "\ndef f(n):\n    return math.isqrt(n) if n else math.prod([n], start=2)"
    [code] = compile_functions(function)
    assert match_source(code, "import math" + function).relocated is None


def test_only_one_module_reads_source():
    sdk = Path(grail.__file__).parent
    reads = re.compile(r"(import|from) (linecache|tokenize)|\b(getsource|get_source\b|findsource)")
    readers = {file for file in sdk.rglob("*.py") if reads.search(file.read_text("utf-8"))}
    # `cell_names` only looks up the number of a cell, whose text never changes.
    assert readers == {sdk / "contract/reflection/source_text.py", sdk / "runtime/cell_names.py"}
