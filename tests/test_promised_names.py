"""Each name that we promise is seen in review."""

from promised_names import FILE, lines, listed

import grail


def test_the_reference_promises_what_the_committed_list_has():
    """If the change is meant, `make names` writes the list again. Else begin the name with `_`."""
    assert lines() == FILE.read_text().splitlines()


def test_the_reference_lists_all_that_the_package_exports():
    found = {(name.rpartition(".")[2], id(each)) for name, each in listed().items()}
    assert [name for name in grail.__all__ if (name, id(getattr(grail, name))) not in found] == []
