"""What the SDK takes for an app's own attributes."""

from __future__ import annotations

import pytest

from grail import U64, Owner
from grail.contract.app_class.utxo_classes import INHERITED, get_fields
from grail.contract.pooled_app import Guarded, PooledApp
from grail.errors import InvalidInput


def test_the_inherited_names_are_those_of_PooledApp() -> None:
    """The compiler would take a name that is missing there for a method of the app."""
    missing = {name for name in INHERITED ^ set(dir(PooledApp)) if not name.startswith("__")}
    assert missing == {"_repr_html_"}  # no function; an app's own one stays a part of its code


def test_a_guarded_coin_may_have_a_field_named_start() -> None:
    class Grant(Guarded):
        owner: Owner
        start: U64 = 0

    assert "start" in get_fields(Grant)


@pytest.mark.parametrize("name", ["start", "before"])
def test_a_pools_field_with_the_name_of_a_hook_is_refused(name: str) -> None:
    app = type("Vesting", (PooledApp,), {"__annotations__": {name: U64}})
    with pytest.raises(InvalidInput, match=f"Vesting.{name}: got a field"):
        get_fields(app)
