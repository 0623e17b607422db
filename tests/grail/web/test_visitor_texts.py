"""No error of the SDK shows a visitor Python, a shell command or a source line.

The sweep reads every message and hint from the source, with a digit for each value.
"""

import ast
import re
from pathlib import Path

import pytest

import grail
from grail import errors
from grail.errors import InvalidInput
from grail.web.error_texts import ErrorReader, describe_error, describe_warning
from grail.web.hints import omit_code

FOLDERS = "apps client contract/datatypes/abi draft page payments quorum user_input wallet web"

CODE = re.compile(
    r"\w\(|\w=|`|\.py\b|(?<!\w)--\w|\bgrail\b|Python|\bshell\b|\bnotebook\b"
    r"|\b(?:app|wallet|net|tx|alice)\.[a-z]|\b(?:POST|None)\b"
)


class Labels:
    """What `describe_error` needs of a network's names, for an error without amounts."""


def iter_texts(node):
    match node:
        case ast.Constant(str() as text):
            yield text
        case ast.JoinedStr(parts):
            yield "".join(part.value if isinstance(part, ast.Constant) else "7" for part in parts)
        case ast.IfExp(_, first, second):
            yield from (*iter_texts(first), *iter_texts(second))
        case ast.BinOp(left, ast.Add(), right):
            yield from (a + b for a in iter_texts(left) for b in [*iter_texts(right)] or [""])


@pytest.fixture(scope="module")
def nodes():
    root = Path(grail.__file__).parent
    files = (file for folder in FOLDERS.split() for file in (root / folder).rglob("*.py"))
    return [node for file in files for node in ast.walk(ast.parse(file.read_text("utf-8")))]


def list_first_arguments(nodes, is_wanted):
    calls = (node for node in nodes if isinstance(node, ast.Call) and node.args)
    wanted = (call for call in calls if is_wanted(getattr(call.func, "id", "")))
    return [text for call in wanted for text in iter_texts(call.args[0])]


def list_hints(nodes):
    values = [node.value for node in nodes if isinstance(node, ast.keyword) and node.arg == "hint"]
    assignments = (node for node in nodes if isinstance(node, ast.Assign))
    values += [node.value for node in assignments if "hint" in ast.unparse(node.targets[0]).lower()]
    return [text for value in values for text in iter_texts(value)]


def show(message, hint=""):
    return describe_error(InvalidInput(message, hint=hint), ErrorReader(True, Labels()))


def find_code(texts):
    return [text for text in texts if CODE.search(re.sub(r'"[^"]*"', "", text))]


def test_no_hint_has_code(nodes):
    hints = list_hints(nodes)
    shown = [show("it failed", hint).hint for hint in hints]
    assert len(find_code(hints)) > 100
    assert find_code(shown) == []
    assert [hint for hint in shown if hint.startswith("pass ")] == []
    assert sum(map(bool, shown)) > len(hints) / 2, "plain advice stays"


def test_no_message_has_code(nodes):
    messages = list_first_arguments(nodes, lambda name: hasattr(errors, name))
    shown = [show(message).message for message in messages]
    assert len(find_code(messages)) > 20
    assert find_code(shown) == []
    assert all(shown)


def test_no_warning_has_code(nodes):
    messages = list_first_arguments(nodes, lambda name: name.endswith("Warning"))
    assert find_code(messages)
    assert (
        find_code(describe_warning(UserWarning(text), ErrorReader(True)) for text in messages) == []
    )


@pytest.mark.parametrize(
    ("message", "shown"),
    [
        ("order.min_out: got 'f(x): 1', expected a number", None),
        ("it was used. It leaks: use grail.Note(); or wait", "it was used. It leaks; or wait"),
        ("got ('1 USD', '2 USD'): too narrow", "too narrow"),
    ],
)
def test_only_the_clauses_with_code_are_omitted(message, shown):
    assert omit_code(message) == (shown or message)


@pytest.mark.parametrize("location", ["pair.py:95", "Cell In[3], line 12"])
def test_a_source_line_is_only_for_the_author_and_not_in_the_message(location):
    error = InvalidInput(f"{location}: too little for a share")
    for is_visitor, source in ((True, ""), (False, location)):
        text = describe_error(error, ErrorReader(is_visitor, Labels()))
        assert (text.message, text.source) == ("too little for a share", source)
