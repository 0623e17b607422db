"""The family of an app: its children, its minters and its fixed callees, at all depths.

An app's money depends on the rules and the keys of its whole family, so checks, uploads and
restores cover all of it. An app behind an interface is no member: a call or a field chooses it.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from enum import StrEnum

from grail.contract.app_class.interfaces.signatures import find_child_classes
from grail.contract.app_class.utxo_classes import MainUtxo, get_app_fields
from grail.contract.compiled.description import Description
from grail.contract.datatypes.own_tokens.fields import MINTER
from grail.protocol.charms.app import Contract
from grail.protocol.charms.state import element
from grail.wallet.ledger import Ledger

DescriptionLookup = Callable[[bytes], Description | None]
"""Returns the description for a vk, or None if it is missing."""


class Role(StrEnum):
    """What a member is to the app above it."""

    APP = "app"
    CHILD = "child"
    MINTER = "minter"
    CALLEE = "callee"


@dataclass(frozen=True)
class FamilyMember:
    """An app of a family.

    - `path`: the fields and the children's class names that lead to it; empty for the app itself.
    - `vk`: None if a field names an app that the ledger does not know.
    - `contract`: None in that case too, and for a child, which stands for all apps of its class.
    - `parent`: the member that names or deploys this one.
    - `index`: its place among the parent's children, or among the fields of the parent's pool.
    """

    role: Role
    path: tuple[str, ...]
    vk: bytes | None
    contract: Contract | None = None
    parent: FamilyMember | None = field(default=None, repr=False)
    index: int = 0

    @property
    def key(self) -> Contract | bytes | None:
        """The identity of the app: its contract if known, otherwise its `vk`."""
        return self.contract or self.vk


def iter_family_members(
    ledger: Ledger, app: Contract, get_description: DescriptionLookup
) -> Iterator[FamilyMember]:
    """Yield a deployed app, and then its family. Each member comes after its parent.

    `get_description` returns the description for a vk. It is asked only after that member was
    yielded, so a loop can fetch each member as it comes. Nothing is yielded below a member that
    stays without a description, and no callee of an app whose pool the ledger lacks. An app that
    two members name is yielded for each of them, but its own family only once.
    """
    queue = [FamilyMember(Role.APP, (), app.vk, app)]
    expanded = set[object]()
    for member in queue:
        yield member
        if member.vk and member.key not in expanded and (description := get_description(member.vk)):
            expanded.add(member.key)
            queue += _iter_direct_members(ledger, member, description)


def _iter_direct_members(
    ledger: Ledger, parent: FamilyMember, description: Description
) -> Iterator[FamilyMember]:
    vks = description.compiled.bundle.children
    for index, ((name, _), child) in enumerate(zip(description.children, vks, strict=True)):
        yield FamilyMember(Role.CHILD, (*parent.path, name), child, None, parent, index)
    if parent.contract is None:  # a child's callees are fields of its factory too
        return
    nft = parent.contract.nft
    for main_utxo in ledger.holders(nft, 0)[:1]:
        for index, (name, type_) in enumerate(description.main_utxo.fields):
            if name in description.apps:
                role = Role.MINTER if description.apps[name] == MINTER else Role.CALLEE
                token = ledger.find_token(element(type_, main_utxo.charms[nft][1 + index]))
                vk, contract = (None, None) if token is None else (token.vk, token.contract)
                yield FamilyMember(role, (*parent.path, name), vk, contract, parent, index)


def list_family_classes(app: type[MainUtxo]) -> list[type[MainUtxo]]:
    """Return an app's class, and then those of its family, each once and after its parent."""
    queue = [app]
    for app_class in queue:
        dependencies = dict.fromkeys(
            (*find_child_classes(app_class), *get_app_fields(app_class).values())
        )
        queue += [other for other in dependencies if other not in queue]
    return queue


def find_member_classes(app: type[MainUtxo], member: FamilyMember) -> list[type[MainUtxo]]:
    """Return the classes that a member should have. Two children may have the same name."""
    if member.parent is None:
        return [app]
    name = member.path[-1]
    parents = find_member_classes(app, member.parent)
    if member.role is Role.CHILD:
        return [
            child
            for parent in parents
            for child in find_child_classes(parent)
            if child.__name__ == name
        ]
    return [get_app_fields(parent)[name] for parent in parents if name in get_app_fields(parent)]
