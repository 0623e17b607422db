"""A reader who runs our notebooks and pages from top to bottom gets no warning of stale cells.

The cells are only parsed, without values. That gives the most warnings.
"""

import json
import re
from pathlib import Path

from IPython.core.inputtransformer2 import TransformerManager

from grail.contract.reflection.cells.history import CellHistory, CellRun
from grail.contract.reflection.cells.staleness import find_stale_cells
from grail.contract.reflection.cells.statements import parse_cell

ROOT = Path(__file__).resolve().parents[5]


def read_cells(path):
    text = path.read_text(encoding="utf-8")
    if path.suffix == ".md":
        return re.findall(r"```python\n(.*?)```", text, re.DOTALL)
    cells = json.loads(text)["cells"]
    return ["".join(cell["source"]) for cell in cells if cell["cell_type"] == "code"]


def iter_problems(cells, cell_ids=None):
    history = CellHistory()
    classes = set()
    for index, cell in enumerate(cells):
        source = TransformerManager().transform_cell(cell)
        cell_id = cell_ids[index] if cell_ids else f"cell {index}"
        history.add_run(CellRun(index, index + 1, cell_id, source), parse_cell(source))
        classes.update(re.findall(r"(?m)^class (\w+)", source))
        if stale := find_stale_cells(history, classes, by_identity=classes):
            yield stale.problem


def test_no_class_of_a_notebook_or_a_page_becomes_stale():
    assert list(iter_problems(["L = 1", "class A: x = L", "L = 2"], cell_ids="aba"))
    for pattern in ("README.md", "docs/**/*.md", "notebooks/**/*.ipynb"):
        pages = {path: read_cells(path) for path in ROOT.glob(pattern)}
        assert pages
        for path, cells in pages.items():
            if any("class " in cell for cell in cells):
                assert not list(iter_problems(cells)), path
