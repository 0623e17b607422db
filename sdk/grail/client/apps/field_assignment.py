"""Warns of `app.fee = 5`, which sets an attribute of the handle and leaves the app unchanged."""

from __future__ import annotations

from grail.calls.user_warnings import warn
from grail.client.name_clashes import AppWarning
from grail.contract.description import Description


def warn_of_field_assignment(description: Description, name: str) -> None:
    """Warn if an attribute that is being assigned has the name of a field, a list or a map."""
    main_utxo = description.coins[0]
    map_names = [shape.name for shape in description.maps]
    if name in dict(main_utxo.fields) or name in main_utxo.lists or name in map_names:
        message = (
            f"assigning to {name} on a handle does not change the app {description.name}. "
            f"Call one of its actions; or, in a simulation, write sim.set(app, {name}=..)"
        )
        warn(AppWarning(message))
