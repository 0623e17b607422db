"""What the SDK takes for an app's own attributes."""

from __future__ import annotations

from grail.contract.guarded import PooledApp
from grail.contract.held import INHERITED


def test_the_inherited_names_are_those_of_PooledApp() -> None:
    """The compiler would take a name that is missing there for a method of the app."""
    assert {name for name in INHERITED ^ set(dir(PooledApp)) if not name.startswith("__")} == set()
