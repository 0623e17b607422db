"""Reads the fields of a new app, and of the deployed apps that they lead to."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import NamedTuple

from grail.contract.compiled.description import SATS, Description
from grail.contract.datatypes.own_tokens import identity

type FieldPath = tuple[str, ...]
"""App fields, and then a field of the last app, `identity.TOKEN` or "sats". Empty if unknown."""


class DeployedCallee(NamedTuple):
    """A deployed app, with its main UTXO's fields.

    `describe` returns its description if an action of its interfaces may pay `to=` an owner.
    `has_callees` is whether such an action may call further apps.
    """

    fields: Mapping[str, int]
    describe: Callable[[], Description | None]
    has_callees: bool


type CalleeLookup = Callable[[int], DeployedCallee | None]
"""Finds an app by the number of its own token."""


class FieldValues(NamedTuple):
    """The first values of a new app's fields."""

    fields: Mapping[str, int]
    find_callee: CalleeLookup

    def resolve(self, path: FieldPath) -> int | str | None:
        """Return a field's number; a name for what has none yet; or None if it is not known."""
        if not path:
            return None
        if path[-1] == SATS:
            return SATS
        first, *rest = path
        if not (value := self.fields.get(first)):  # the app's own token, or an `OwnToken`
            return None if rest else first
        for name in rest:
            if name != identity.TOKEN:  # an app field stores the app's own token
                if (callee := self.find_callee(value)) is None:
                    return None
                value = callee.fields[name]
        return value

    def find_app(self, path: FieldPath) -> DeployedCallee | None:
        """Return the app in a field, or None if it is not known."""
        token = self.resolve(path)
        return self.find_callee(token) if isinstance(token, int) else None

    def describe_if_paying(self, path: FieldPath) -> Description | None:
        """Return the description of a field's app, if its interfaces may pay `to=` an owner."""
        callee = self.find_app(path)
        return callee.describe() if callee else None
