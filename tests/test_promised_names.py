"""Each name that we promise is seen in review."""

import pytest
from promised_names import FILE, Promises, extract_code, lines, listed, members
from released_surface import drop_unpromised_members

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


RELEASED = {"grail.shop:Till": {"members": {"went": None}}, "grail:Cart": {}}
PAGE = """
A Shelf is assigned to each `Aisle`. Read `total`, or:

```python
helper = till.open(limit=3)
```

    till.close()
"""


@pytest.fixture
def promises():
    return Promises([RELEASED], extract_code(PAGE))


@pytest.mark.parametrize(
    ("module", "name", "is_exported", "promised"),
    [
        ("grail.shop", "Till", True, "grail.shop.Till"),
        ("grail.moved", "Till", False, "grail.moved.Till"),
        ("grail.shop", "Cart", True, "grail.Cart"),
        ("grail.shop", "Shelf", True, "grail.Shelf"),
        ("grail.shop", "Aisle", False, "grail.shop.Aisle"),
        ("grail.shop", "Shelf", False, None),
    ],
)
def test_a_name_is_promised_if_released_exported_or_used(
    promises, module, name, is_exported, promised
):
    assert promises.find_promised_name(module, name, is_exported=is_exported) == promised


def test_a_member_is_promised_if_released_or_used(promises):
    for member in ("went", "total", "open", "limit", "close"):
        assert promises.has_member("Till", member)
    assert not promises.has_member("Till", "assigned")  # only a word of the text
    assert not promises.has_member("Till", "helper")  # only a variable
    assert not promises.has_member("Aisle", "went")


def test_the_record_of_a_release_promises_no_other_member(promises):
    entry = {"members": dict.fromkeys(["__len__", "assigned", "open", "went"])}
    recorded = drop_unpromised_members("grail.shop:Till", entry, promises)
    assert list(recorded["members"]) == ["__len__", "open", "went"]
