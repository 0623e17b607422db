"""The result of `verify_app`: where the keys of an app and its family come from."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from os import PathLike
from typing import Any

from grail.contract.circuits.ceremony.keys import Keys
from grail.display import Cell, Html, Id, Table

Folders = str | PathLike[str] | Sequence[str | PathLike[str]] | None

PUBLIC_SEED_LABEL = "the public seed: anybody can forge proofs"


@dataclass(frozen=True)
class VerifiedMember:
    """An app that has the rules of the class `written_as`. `keys` is None for the public seed's."""

    name: str
    role: str
    written_as: str
    vk: bytes
    keys: Keys | None


@dataclass(frozen=True, repr=False)
class VerifiedApp(Table):
    """An app that has passed `net.verify_app`. `members` has the app, and then its family."""

    _may_omit_rows = False

    members: tuple[VerifiedMember, ...]

    @property
    def ceremonies(self) -> list[Keys]:
        """The ceremonies of all members. Each lists its contributors."""
        return [
            *{member.keys.folder: member.keys for member in self.members if member.keys}.values()
        ]

    def as_dict(self) -> dict[str, Any]:
        """Plain values, ready for JSON."""
        members = [
            vars(member) | {"vk": member.vk.hex(), "keys": member.keys and str(member.keys.folder)}
            for member in self.members
        ]
        return {
            "members": members,
            "ceremonies": [ceremony.as_dict() for ceremony in self.ceremonies],
        }

    def _title(self) -> str:
        return (
            f"{self.members[0].name} has the rules of {self.members[0].written_as}\n"
            "Not checked: the values of its fields and maps, and apps behind an interface."
        )

    def _head(self) -> Sequence[str]:
        return ("app", "role", "class", "vk", "keys")

    def _rows(self) -> Sequence[Sequence[Cell]]:
        return [
            (
                m.name,
                m.role,
                m.written_as,
                Id(m.vk.hex()),
                str(m.keys.folder) if m.keys else PUBLIC_SEED_LABEL,
            )
            for m in self.members
        ]

    def __str__(self) -> str:
        return "\n\n".join([super().__str__(), *map(str, self.ceremonies)])

    def _render_parts(self) -> list[Html]:
        return [
            *super()._render_parts(),
            *(part for ceremony in self.ceremonies for part in ceremony._render_parts()),  # noqa: SLF001 -- both are tables
        ]
