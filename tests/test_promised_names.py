"""Each name that we promise is seen in review."""

import pytest
from promised_names import FILE, Manual, extract_code, find_results, lines, listed, members

import grail
from grail.client.deployed_app import DeployedApp


def test_the_reference_promises_what_the_committed_list_has():
    """If the change is meant, `make names` writes the list again. Else begin the name with `_`."""
    assert lines() == FILE.read_text().splitlines()


def test_the_reference_lists_all_that_the_package_exports():
    found = {(name.rpartition(".")[2], id(each)) for name, each in listed().items()}
    assert [name for name in grail.__all__ if (name, id(getattr(grail, name))) not in found] == []


def test_methods_that_an_app_may_replace_are_members_of_its_handle():
    assert {"history", "metrics"} <= {*members(DeployedApp, set())}


PAGE = """
A Shelf is assigned to each `Aisle`. Read `total`, or:

```python
from grail.shop import scan

class Order: ...

helper = till.open(limit=3)
```

    till.close()
"""


@pytest.fixture
def manual():
    return Manual(extract_code(PAGE))


def test_a_name_is_promised_only_if_the_manual_uses_it(manual):
    for name in ("grail.shop.Aisle", "grail.shop.scan"):
        assert manual.uses_name(name)
    assert not manual.uses_name("grail.Shelf")  # only a word of the text
    assert not manual.uses_name("grail.shop.helper")  # only a variable
    assert not manual.uses_name("grail.shop.Order")  # the page's own class


def test_a_member_is_promised_only_if_the_manual_uses_it(manual):
    for member in ("total", "open", "limit", "close"):
        assert manual.uses_member(member)
    assert not manual.uses_member("assigned")  # only a word of the text
    assert not manual.uses_member("helper")  # only a variable


def test_the_results_of_used_members_are_promised(manual):
    def define(name, **attributes):
        return type(name, (), {"__module__": "grail.shop", **attributes})

    classes = {
        "Till": define("Till", __annotations__={"open": "Drawer | None", "went": "Log"}),
        "Drawer": define("Drawer", __annotations__={"total": "Sum"}),
        "Sum": define("Sum"),
        "Log": define("Log"),
    }
    assert find_results([classes["Till"]], classes, manual) == {"Drawer", "Sum"}
