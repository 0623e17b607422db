"""Code that runs on Windows names the encoding of its text files: the default there is not UTF-8."""

import ast
import re
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
PATTERNS = (
    "sdk/grail/**/*.py",
    "examples/**/*.py",
    "devnet/grail_devnet/pytest_*.py",
    "devnet/grail_devnet/aws/*.py",
    "devnet/grail_devnet/local/**/*.py",
)


def uses_default_encoding(call):
    if any(keyword.arg == "encoding" for keyword in call.keywords):
        return False
    match call:
        case ast.Call(ast.Attribute(attr="read_text" | "open"), [], []):
            return call.func.attr == "read_text" or "path" in ast.unparse(call).lower()
        case ast.Call(ast.Attribute(attr="write_text") | ast.Name("open"), [_]):
            return True
        case ast.Call(ast.Attribute(attr="open" | "fdopen") | ast.Name("open"), [*_, mode]):
            return bool(re.fullmatch(r"'[rwxat+]+'", ast.unparse(mode)))
    return False


def find_lines(source):
    if not re.search(r"\b(read_text|write_text|open|fdopen)\(", source):
        return []
    calls = (node for node in ast.walk(ast.parse(source)) if isinstance(node, ast.Call))
    return [call.lineno for call in calls if uses_default_encoding(call)]


def test_text_files_name_their_encoding():
    sample = "p.read_text()\np.write_text(t)\nopen(p, 'w')\npath.open()\np.open('rb')"
    assert find_lines(sample) == [1, 2, 3, 4]
    paths = (path for pattern in PATTERNS for path in ROOT.glob(pattern))
    assert [(path, line) for path in paths for line in find_lines(path.read_text("utf-8"))] == []
