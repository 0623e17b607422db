"""What the page about maps shows runs."""

from __future__ import annotations

import re
from functools import partial
from pathlib import Path

import pytest

import grail
from grail.contract.maps import declared

ROOT = Path(__file__).resolve().parents[4]


@pytest.mark.docs
@pytest.mark.parametrize("quick", [True, pytest.param(False, marks=pytest.mark.nightly)])
@pytest.mark.parametrize("page", ["docs/how-to/maps-and-events.md"])
def test_python_of_the_page_runs(page, quick, monkeypatch):
    """The pages' own asserts check the results. Quick: small trees, one operator, no proofs."""
    code = "\n".join(re.findall(r"```python\n(.*?)```", (ROOT / page).read_text(), re.DOTALL))
    if quick:
        monkeypatch.setattr(grail, "local", partial(grail.local, 1, 1, proofs=False))
        monkeypatch.setattr(declared, "MAX_DEPTH", 1)
        code = re.sub(r"= (Map|Set)\(\)", r"= \1(capacity=7)", code)
    names = {}
    exec(compile(code, page, "exec", dont_inherit=True), names)
    names["net"].close()
    assert code.count("\nassert ") >= 2
