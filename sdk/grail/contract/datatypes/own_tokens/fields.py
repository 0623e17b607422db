"""The fields that `grail.OwnToken()` gives to an app's class, and to its description."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, ClassVar

from grail.contract.language.field_declaration import FieldDeclaration

MINTER = "OwnTokenMinter"
"""The name of the minters' class. In a description, an app field of this class is an own token."""


class Minted(FieldDeclaration):
    """Marks a field as an own token. The subclass `OwnToken` adds the class of its `minter`."""

    minter: ClassVar[type[Any]]

    def __repr__(self) -> str:
        return "OwnToken()"


def make_supply_field_name(token: str) -> str:
    """Return the name of the field that counts the units of an own token."""
    return f"{token}_supply"


def list_own_token_fields(apps: Mapping[str, str]) -> list[str]:
    """Return the own tokens among the `apps` of a description."""
    return [field for field, class_name in apps.items() if class_name == MINTER]


def make_token_names(app: str | None, fields: list[str]) -> dict[str, str | None]:
    """Return the name of each own token of a named app, such as `CALL.option`."""
    if app is None:
        return dict.fromkeys(fields)
    full_names = {field: f"{app}.{field}" for field in fields}
    token_names: dict[str, str | None] = {}
    for number, (field, name) in enumerate(full_names.items(), 1):
        is_valid = len(name) <= 16 and name.isascii()
        token_names[field] = name if is_valid else f"{app[:12]}.t{number}"
    return token_names
