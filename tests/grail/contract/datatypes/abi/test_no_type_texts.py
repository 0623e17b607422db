"""Only `datatypes/abi` knows the texts in which a description states types."""

import ast
import re
from pathlib import Path

import pytest

import grail
from grail.contract.datatypes.abi.scalars import SCALARS

SDK = Path(grail.__file__).parent
NAMES = {*SCALARS, "U64", "Map", "Set", "Note", "Secret", "Price", "AgreedPrice", "MedianPrice"}
PIECES = re.compile(r"(list|Signed)\[")
NO_TYPES = re.compile(
    r'__(qual)?name__ = |render_(token_)?select\("token"|table\(\[?"'
)  # a class gets its name; a form's label; a table's headings
# These name Python's classes, not a description's types: in errors, annotations and app source.
OF_PYTHON = {
    "mistakes.py",
    "public_names.py",
    "declarations.py",
    "inequalities.py",
    "class_display.py",
}
SPLITS = {"partition", "rpartition", "split", "startswith", "endswith", "removesuffix"}


def type_texts(source):
    """The lines that compare with a type's text, look it up, pass it on, or take it apart."""
    for parent in ast.walk(ast.parse(source)):
        for node in ast.iter_child_nodes(parent):
            if not isinstance(node, ast.Constant) or not isinstance(node.value, str):
                continue
            is_split = getattr(getattr(parent, "func", None), "attr", "") in SPLITS
            is_piece = is_split and (PIECES.match(node.value) or node.value in {"[", "]"})
            is_of_type = is_piece and re.search("means|type|written", ast.unparse(parent.func))
            is_definition = isinstance(parent, ast.Assign)  # as in `TYPE = "Owner"`
            if is_of_type or (node.value in NAMES and not is_definition):
                yield node.lineno


@pytest.mark.parametrize(
    "line",
    [
        'column.means == "Owner"',
        'type_ in {"Map", "Set"}',
        'match type_:\n    case "I64": pass',
        'BITS = {"Number": 64}',
        'views.value("Token", 5)',
        'means.partition("[")',
        'parameter.type.startswith("Signed[")',
    ],
)
def test_the_search_finds_each_form(line):
    assert [*type_texts(line)]


def test_no_code_outside_abi_compares_with_the_text_of_a_type():
    found = [
        f"{path.relative_to(SDK)}:{line}"
        for path in sorted(SDK.rglob("*.py"))
        if "abi" not in path.relative_to(SDK).parts and path != SDK / "__init__.py"
        if path.name not in OF_PYTHON
        for source in [path.read_text()]
        for line in type_texts(source)
        if not NO_TYPES.search(source.splitlines()[line - 1])
    ]
    assert found == []
