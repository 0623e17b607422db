"""Rejects an app whose base class is `grail.App` or `grail.Contract`, which are identifiers."""

from __future__ import annotations

from typing import Any

from grail.contract.datatypes.declarations.methods import is_action
from grail.errors import InvalidInput


def forbid_actions_in_subclasses(base: type[Any]) -> None:
    """Make the definition of a subclass of `base` raise `InvalidInput` if it has an action.

    The check is attached from here because the identifiers' module is part of the enclave's
    measured image, which knows nothing of actions.
    """

    def check_subclass(subclass: type[Any], /, **options: object) -> None:
        members = (member for parent in subclass.__mro__ for member in vars(parent).values())
        if any(map(is_action, members)):
            raise InvalidInput(
                f"{subclass.__name__} has actions, but its base grail.{base.__name__} is only an "
                "identifier; expected a subclass of grail.PooledApp",
                hint=f"write class {subclass.__name__}(grail.PooledApp)",
            )
        super(base, subclass).__init_subclass__(**options)

    type.__setattr__(base, "__init_subclass__", classmethod(check_subclass))
