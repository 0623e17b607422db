"""Each figure in docs/reference/limits.md is that of the code.

To add a limit, add one row to the page. Its last cell is a constant, the default of a
dataclass's field, or an expression of these, as a link to the module that has them:

    | classes of guarded coins | 15 | [`MAX_KINDS - 1`](../../sdk/grail/protocol/charms/bundle.py) |
"""

import re
from dataclasses import fields, is_dataclass
from decimal import Decimal
from importlib import import_module
from pathlib import Path

import pytest

PAGE = Path(__file__).resolve().parents[1] / "docs/reference/limits.md"
ROW = re.compile(
    r"\| .+ \| (?P<figure>[\d,.]+)(?P<mega> MB)?[^|]* "
    r"\| \[`(?P<code>[^`]+)`\]\(\.\./\.\./sdk/(?P<module>[\w/]+)\.py\) \|"
)
FIGURES = PAGE.read_text().partition("\n## What does not combine")[0]
ROWS = re.findall(r"^\| (?!what \|).*", FIGURES, re.MULTILINE)


@pytest.mark.parametrize("row", ROWS, ids=lambda row: row.split(" | ")[0][2:50])
def test_a_limit_is_that_of_the_code(row):
    found = ROW.fullmatch(row)
    assert found, "a row is: | what | figure | [`CONSTANT`](../../sdk/grail/module.py) |"
    stated = Decimal(found["figure"].replace(",", "")) * (10**6 if found["mega"] else 1)
    names = vars(import_module(found["module"].replace("/", ".")))
    classes = filter(is_dataclass, names.values())
    defaults = {field.name: field.default for each in classes for field in fields(each)}
    assert stated == eval(found["code"], defaults | names)


def test_the_page_has_its_table():
    assert len(ROWS) > 30
