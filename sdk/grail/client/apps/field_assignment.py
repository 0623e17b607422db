"""Explains `app.fee = 5` and `app.holds(gold)`, which mistake an app's handle for its state."""

from __future__ import annotations

import inspect
import sys
from collections.abc import Callable
from typing import TYPE_CHECKING

from grail.calls.tracebacks import is_internal_frame
from grail.calls.user_warnings import warn
from grail.client.name_clashes import AppWarning
from grail.contract.app_class.utxo_classes import INHERITED
from grail.contract.compiled.description import Description
from grail.contract.datatypes.declarations.methods import is_action, names_of

if TYPE_CHECKING:
    from grail.contract.execution.plain.app import PlainApp


def warn_of_field_assignment(description: Description, name: str) -> None:
    """Warn if an attribute that is being assigned has the name of a field, a list or a map."""
    if has_field(description, name):
        message = (
            f"assigning to {name} on a handle does not change the app {description.name}. "
            f"Call one of its actions; or, in a simulation, write sim.set(app, {name}=..)"
        )
        warn(AppWarning(message))


def warn_of_hidden_token(description: Description, has_shares: Callable[[], bool]) -> None:
    """Warn if the user reads a handle's `token`, and probably means the field of that name."""
    if not has_field(description, "token"):
        return
    reader = sys._getframe(2)  # noqa: SLF001 -- `inspect.stack()` reads source files
    if not is_internal_frame(reader) and not has_shares():
        message = (
            f"app.token is the token of the app's own shares, which {description.name} never "
            "mints. For its field, read app.state.token; for the shares, app.contract.token"
        )
        warn(AppWarning(message))


def make_missing_attribute_error(
    description: Description, name: str, actions: list[str], plain: PlainApp | None
) -> AttributeError:
    """Return the error for a name that a handle lacks, with a hint if its state or class has it."""
    if name in dict(description.main_utxo.fields):
        return AttributeError(f"{name} is a field of the app's pool: read app.state.{name}")
    error = AttributeError(
        f"{description.name} has no {name!r}: it has {', '.join(actions)}. "
        "Its fields and holdings are in app.state"
    )
    if has_field(description, name):
        error.add_note(f"hint: write app.state.{name}")
    elif name == "holds":
        error.add_note("hint: write app.state.holds(token)")
    elif plain is not None and name not in INHERITED:
        method = getattr(plain.rules.app, name, None)
        if is_action(method):
            error.add_note(
                f"hint: {name} became an action after this deploy: deploy the class again"
            )
        elif inspect.isfunction(method) and "tx" in names_of(method):
            error.add_note(
                f"hint: to let wallets call {name}, put @grail.action above it, and deploy again"
            )
    return error


def has_field(description: Description, name: str) -> bool:
    """Whether an app's state has a field, a list or a map of this name."""
    main_utxo = description.main_utxo
    map_names = [shape.name for shape in description.maps]
    return name in dict(main_utxo.fields) or name in main_utxo.lists or name in map_names
