"""The gallery's README lists every app, and the page for Solidity's users runs."""

import re

import pytest
from gallery import FOLDER, NAMES

import grail


def test_the_readme_lists_every_app():
    listed = re.findall(
        r"^\| \[(\w+)\.py\]\(\1\.py\)", (FOLDER / "README.md").read_text(), re.MULTILINE
    )
    assert sorted(listed) == NAMES


@pytest.mark.docs
@pytest.mark.parametrize("capacity", ["capacity=7", pytest.param("", marks=pytest.mark.nightly)])
def test_python_of_the_page_about_solidity_runs(capacity):
    """The page's own asserts check the results. Each name that it has in grail must exist."""
    page = (FOLDER.parents[1] / "docs/explanation/from-solidity.md").read_text()
    [code] = re.findall(r"```python\n(.*?)```", page, re.DOTALL)
    names = {}
    exec(compile(code.replace("Map()", f"Map({capacity})"), "from-solidity.md", "exec"), names)
    with names["net"] as net:
        owners = {"grail": grail, "tx": grail.Call, "wallet": names["alice"], "net": net}
        used = set(re.findall(r"`(?:with )?(grail|tx|wallet|net)\.(\w+)", page))
        assert len(used) > 10
        assert not [each for each in used if not hasattr(owners[each[0]], each[1])]
